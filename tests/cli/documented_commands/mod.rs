//! Runs every documented command: the examples in each subcommand's `--help`, and the shell blocks of the
//! README and the manual.
//!
//! Commands run in order and as written, except that ports, paths and ids are replaced. Each one must succeed
//! and print the output that its page shows. Commands and paths in running text only have to exist.

mod examples;
mod first_screen;
mod inline;
mod on_call;
mod pages;
mod rules;
mod sandbox;
mod sites;
mod three_nodes;
mod walkthrough;

use sandbox::Sandbox;

#[test]
#[ignore = "slow"]
fn help_examples_run_as_written() {
    let mut sandbox = Sandbox::start();
    let mut failures = Vec::new();
    for (subcommand, lines) in examples::all() {
        assert!(!lines.is_empty(), "raftsman {subcommand} has no `Example:` in its help");
        failures.extend(lines.iter().filter_map(|line| sandbox.run(line).err()));
    }
    assert!(failures.is_empty(), "{} examples failed:\n\n{}", failures.len(), failures.join("\n\n"));
}

#[test]
#[ignore = "slow"]
fn manual_commands_run_and_print_the_documented_output() {
    let mut sandbox = Sandbox::start();
    let mut failures = Vec::new();
    for command in pages::commands() {
        let result = sandbox.run(&command.text).and_then(|output| pages::compare(&command, &output));
        failures.extend(result.err().map(|problem| format!("{}: {problem}", command.page)));
    }
    assert!(failures.is_empty(), "{} commands failed:\n\n{}", failures.len(), failures.join("\n\n"));
}

#[test]
fn tutorial_and_other_walkthroughs_run_from_start_to_end() {
    let walkthroughs = pages::walkthroughs();
    for page in ["docs/getting-started/tutorial.md", "docs/getting-started/python.md"] {
        let is_walkthrough = walkthroughs.iter().flatten().any(|step| step.page == page);
        assert!(is_walkthrough, "{page} must contain the line `{}`", pages::DEV_IN_BACKGROUND);
    }
    let failures: Vec<String> =
        walkthroughs.iter().filter_map(|steps| walkthrough::run(steps).err()).collect();
    assert!(failures.is_empty(), "{} walkthroughs failed:\n\n{}", failures.len(), failures.join("\n\n"));
}

/// Runs the README's block for three hosts, with a local process and a pair of ports in place of each host.
#[test]
fn readme_commands_form_a_three_node_cluster() {
    let lines = pages::three_node_commands();
    let [start, rest @ ..] = lines.as_slice() else { panic!("the README's three-node block is empty") };
    let status = three_nodes::run(start, rest);
    assert!((1..=3).all(|number| status.contains(&format!("\nn{number} "))), "{status}");
}
