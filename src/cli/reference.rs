//! Generates `docs/reference/cli.md` from the command definitions, and tests that it is up to date.

use std::fmt::Write as _;

use clap::Command;

use super::EXIT_CODES_HELP;

fn page() -> String {
    let mut page = String::from(
        "# Command-line reference\n\n\
         <!-- made from src/cli: UPDATE_EXPECT=1 cargo test --lib reference -->\n\n\
         Data goes to stdout and everything else to stderr. The format does not depend on the terminal: `-o table`\n\
         is human-readable, `-o json` and `-o jsonl` are for programs, and `-o id` is for xargs. `RAFTSMAN_ADDR` sets the\n\
         JobTracker addresses.\n\n\
         Write a duration as `90s`, `1h30m`, `5 min` or `2w`, and a time as `2031-04-05T06:07:08Z` or with another offset. A time\n\
         without an offset is read in the zone of `--tz`, or by default in the local zone, and the result is printed to stderr.\n\
         States, types and queues are case-insensitive, so you can pass them as they are printed.\n\n\
         A value may start with a dash. If it looks like a flag of the command, use an equals sign: `--payload=--wait`.\n\
         An empty selector, such as `-g ''`, is an error. A flag that has no effect causes a warning but does not change the\n\
         exit code.\n\n\
         In JSON output, `payload` and `result` are embedded as JSON if they are valid JSON, and as strings otherwise. If a typical\n\
         parser could not recover the exact bytes (a 28-digit number, whitespace, invalid UTF-8), `payload_base64` or\n\
         `result_base64` contains them. `--raw` writes only the bytes.\n\n",
    );
    writeln!(page, "```text\n{EXIT_CODES_HELP}\n```").expect("writing to a String cannot fail");
    let mut command = super::command();
    command.build();
    describe(&mut page, &command, "");
    page
}

fn describe(page: &mut String, command: &Command, parent: &str) {
    let path = format!("{parent} {}", command.get_name()).trim().to_owned();
    // Global flags are documented once, under the top-level command.
    let is_inherited =
        |arg: &clap::Arg| !parent.is_empty() && (arg.is_global_set() || arg.get_id() == "help");
    let once = command.clone().mut_args(|arg| if is_inherited(&arg) { arg.hide(true) } else { arg });
    // A fixed width, so that the page does not depend on a terminal.
    let help = once.term_width(100).render_long_help().to_string();
    let help: String = help.lines().map(|line| format!("{}\n", line.trim_end())).collect();
    write!(page, "\n## {path}\n\n```text\n{}\n```\n", help.trim()).expect("writing to a String cannot fail");
    // Hidden commands exist only in test builds and are not documented.
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        describe(page, inner, &path);
    }
}

#[test]
fn cli_reference_is_up_to_date() {
    expect_test::expect_file!["../../docs/reference/cli.md"].assert_eq(&page());
}
