//! Extracts the `Examples:` section from the help of each subcommand.

use clap::Command;

/// Returns each runnable subcommand with its examples, in the order of the help.
pub(super) fn all() -> Vec<(String, Vec<String>)> {
    let mut found = Vec::new();
    walk(&raftsman::cli::command(), "", &mut found);
    assert!(found.len() > 40, "only {} subcommands were found", found.len());
    found
}

fn walk(command: &Command, path: &str, found: &mut Vec<(String, Vec<String>)>) {
    // Hidden subcommands, such as those of test builds, are not documented.
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        let path = format!("{path} {}", subcommand.get_name()).trim().to_owned();
        if subcommand.has_subcommands() {
            walk(subcommand, &path, found);
        } else {
            found.push((path, examples_of(subcommand)));
        }
    }
}

fn examples_of(command: &Command) -> Vec<String> {
    let help = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let after = help.lines().skip_while(|line| !matches!(line.trim(), "Example:" | "Examples:")).skip(1);
    after.take_while(|line| line.starts_with("  ")).map(|line| line.trim().to_owned()).collect()
}
