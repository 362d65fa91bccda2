//! Golden bytes of the formats that feature level 7 added for retries, dismissals and replacements.

use std::fmt::Write as _;

use expect_test::expect_file;

use super::released_scenarios::released_script;
use crate::fixture::Fixture;
use crate::schema::codec::{decode_command, decode_row, encode_command, encode_reply, encode_row};
use crate::schema::level::EXTENSIONS;
use crate::tests::scenario_runner::Scenario;

const SCENARIOS: [&str; 4] = ["dead_queue", "dead_run_retention", "queued_retries", "unchanged_replace"];
/// Each entry is a fragment of `Debug` output that identifies a field or variant that must have a sample.
const SHAPES: [&str; 17] = [
    "Dismiss(Dismiss { request: None, run: Id",
    "run: LastDead",
    "target: Unresolved",
    "actor: Some",
    "dead_runs_max",
    "Unchanged(",
    "Operation(Dismissed",
    "AlreadyRetried",
    "AlreadyDismissed",
    "NotDead",
    "resolves",
    "planned: Some(Timestamp(1000)), retried_by",
    "dismissed: true",
    "retry_withdrawn",
    "operation: Dismissed",
    "}, Replaced(",
    "DeadRun(",
];

/// A line that has been released must never change.
#[test]
fn the_first_sample_of_each_shape_has_its_released_bytes() {
    let mut samples: Vec<(String, Vec<u8>)> = Vec::new();
    for name in SCENARIOS {
        let mut it = Fixture::for_replay();
        for (index, entry) in
            Scenario::at_level(EXTENSIONS, &released_script(name, EXTENSIONS)).fixture.log.clone()
        {
            let replies = it.apply_at(index, entry.clone()).replies;
            for command in entry.commands.into_iter().filter(|command| command.level() == EXTENSIONS) {
                assert_eq!(decode_command(encode_command(&command)).as_ref(), Ok(&command));
                samples.push((format!("{command:?}"), encode_command(&command).into()));
            }
            samples.extend(replies.iter().map(|reply| (format!("{reply:?}"), encode_reply(reply).into())));
            for (key, row) in it.rows() {
                assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
                samples
                    .push((format!("{key:?} {row:?}"), [key.to_bytes(), encode_row(&row).into()].concat()));
            }
        }
    }
    let mut text = String::new();
    for shape in SHAPES {
        let (_, bytes) = samples.iter().find(|(shown, _)| shown.contains(shape)).expect(shape);
        writeln!(text, "{shape}").unwrap();
        text += "    ";
        bytes.iter().for_each(|byte| write!(text, "{byte:02x}").unwrap());
        text += "\n";
    }
    expect_file!["../../testdata/golden_retries.txt"].assert_eq(&text);
}
