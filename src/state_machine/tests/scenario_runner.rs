//! Runs a scenario: a file in which each line is a log entry, followed by its expected transcript.
//!
//! A scenario runs at the newest feature level. One that contains a `level` command tests an upgrade, and starts at
//! the first level.
//!
//! After every step, the invariants must hold and the entry must survive an encoding round trip. At the end,
//! the log is replayed with other flush patterns and restored.

use expect_test::ExpectFile;

use super::{determinism, restore, transcript};
use crate::Applied;
use crate::fixture::Fixture;
use crate::schema::codec;
use crate::schema::level::{FIRST, NEWEST};

/// Separates a script line from its transcript.
const ARROW: &str = " -> ";
/// The prefix of a line that `show` printed.
const OUTPUT_PREFIX: &str = "    | ";

pub(super) struct Scenario {
    pub(super) fixture: Fixture,
    pub(super) transcript: String,
}

/// Runs a scenario and compares its transcript with the file. `UPDATE_EXPECT=1` rewrites the file instead.
pub(super) fn play(file: &ExpectFile) {
    let script = file.data();
    let is_upgrade = script.lines().any(|line| line.starts_with("at ") && line.contains(" level "));
    let mut scenario = Scenario::run(Fixture::at_level(if is_upgrade { FIRST } else { NEWEST }), &script);
    file.assert_eq(&scenario.transcript);
    determinism::check(&scenario.fixture);
    restore::check(&mut scenario.fixture, "the end of the scenario");
}

impl Scenario {
    /// Runs a script whose transcript is not compared with its file.
    pub(super) fn at_level(level: u32, script: &str) -> Scenario {
        Scenario::run(Fixture::at_level(level).checked_at_the_end(), script)
    }

    fn run(fixture: Fixture, script: &str) -> Scenario {
        let mut scenario = Scenario { fixture, transcript: String::new() };
        script.lines().filter(|line| !line.starts_with(OUTPUT_PREFIX)).for_each(|line| scenario.line(line));
        scenario
    }

    fn line(&mut self, line: &str) {
        let script = line.split(ARROW).next().unwrap_or_default().trim_end();
        if script.is_empty() || script.starts_with('#') {
            self.transcript += &format!("{script}\n");
        } else if let Some(arguments) = script.strip_prefix("show ") {
            self.transcript += &format!("{script}\n");
            let words: Vec<&str> = arguments.split_whitespace().collect();
            for line in transcript::show(&self.fixture.machine, &words) {
                self.transcript += &format!("{OUTPUT_PREFIX}{line}\n");
            }
        } else if let Some((from, to, script)) = parse_repeat(script) {
            (from..=to).for_each(|n| drop(self.step(&script.replace("{n}", &n.to_string()))));
            self.transcript += &format!("repeat {from} {to} {script}\n");
        } else {
            let applied = self.step(script);
            let result = transcript::applied(&self.fixture.machine, &applied);
            self.transcript += &format!("{script}{ARROW}{result}\n");
        }
    }

    fn step(&mut self, script: &str) -> Applied {
        let entry = self.fixture.parse(script);
        assert_eq!(codec::decode_entry(codec::encode_entry(&entry)), Ok(entry.clone()), "{script}");
        self.fixture.apply(entry)
    }
}

/// Parses a line such as `repeat 1 100 at 1000 submit t{n} trade`.
fn parse_repeat(script: &str) -> Option<(u64, u64, &str)> {
    let (from, rest) = script.strip_prefix("repeat ")?.split_once(' ')?;
    let (to, script) = rest.split_once(' ')?;
    Some((from.parse().ok()?, to.parse().ok()?, script))
}
