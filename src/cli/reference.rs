//! `docs/reference/cli.md`, made from the commands themselves.

use std::fmt::Write as _;

use clap::{Command, CommandFactory};

use super::{ABOUT_EXIT_CODES, Cli};

fn page() -> String {
    let mut page = String::from(
        "# The command line\n\n\
         <!-- made from src/cli: UPDATE_EXPECT=1 cargo test --features server cli -->\n\n\
         Data goes to stdout, everything else to stderr; the format never depends on the terminal. `-o table`\n\
         is for people, `-o json` and `-o jsonl` for programs, `-o id` for xargs. RAFTSMAN_ADDR says which\n\
         JobTrackers to ask.\n\n\
         A span is `90s`, `1h30m`, `5 min` or `2w`. A time is `2031-04-05T06:07:08Z`, or has another offset; one without is in the\n\
         zone of `--tz`, or by default in that of this machine, and stderr says what was understood. States, types and queues are\n\
         taken in any case, as they are printed.\n\n\
         A value may start with a dash. One that looks like a flag of the command needs an equals sign: `--payload=--wait`.\n\
         An empty selector, such as `-g ''`, is an error. A flag without effect causes a warning and leaves the exit code alone.\n\n\
         In JSON, `payload` and `result` are the JSON that they are, else their text. Where a usual reader would not get the same\n\
         bytes back from that (a number of 28 digits, blanks, no UTF-8), `payload_base64` or `result_base64` has them. `--raw`\n\
         writes the bytes alone.\n\n",
    );
    writeln!(page, "```text\n{ABOUT_EXIT_CODES}\n```").expect("a String takes everything");
    let mut command = Cli::command();
    command.build();
    describe(&mut page, &command, "");
    page
}

fn describe(page: &mut String, command: &Command, above: &str) {
    let path = format!("{above} {}", command.get_name()).trim().to_owned();
    // What every command takes is told once, at the top.
    let told_above = |arg: &clap::Arg| !above.is_empty() && (arg.is_global_set() || arg.get_id() == "help");
    let once = command.clone().mut_args(|arg| if told_above(&arg) { arg.hide(true) } else { arg });
    // A fixed width, so that the page does not depend on a terminal.
    let help = once.term_width(100).render_long_help().to_string();
    let help: String = help.lines().map(|line| format!("{}\n", line.trim_end())).collect();
    write!(page, "\n## {path}\n\n```text\n{}\n```\n", help.trim()).expect("a String takes everything");
    // What only builds for tests have is not told.
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        describe(page, inner, &path);
    }
}

#[test]
fn the_page_of_the_command_line_is_fresh() {
    expect_test::expect_file!["../../docs/reference/cli.md"].assert_eq(&page());
}
