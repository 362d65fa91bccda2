//! Runs a scenario: a file in which each line is a log entry, followed by its expected transcript.
//!
//! After every step, the invariants must hold and the entry must survive an encoding round trip. At the end,
//! the log is replayed on a state machine that is flushed and reopened after each entry, and must produce the
//! same digest.

use std::sync::Arc;

use expect_test::ExpectFile;

use super::memory_base::MemoryBase;
use super::script::{self, Names};
use super::transcript;
use crate::schema::codec;
use crate::schema::command::LogEntry;
use crate::{Applied, EmptyBaseStore, StateMachine};

/// Separates a script line from its transcript.
const ARROW: &str = " -> ";
/// The prefix of a line that `show` printed.
const OUTPUT_PREFIX: &str = "    | ";

struct Scenario {
    machine: StateMachine,
    names: Names,
    log: Vec<(u64, LogEntry)>,
    transcript: String,
}

/// Runs a scenario and compares its transcript with the file. `UPDATE_EXPECT=1` rewrites the file instead.
pub(super) fn play(file: &ExpectFile, script: &str) {
    let scenario = run_script(script);
    scenario.replay_with_reopening();
    file.assert_eq(&scenario.transcript);
}

/// Returns the log entries of a script.
pub(super) fn log_of(script: &str) -> Vec<(u64, LogEntry)> {
    run_script(script).log
}

fn run_script(script: &str) -> Scenario {
    let machine = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
    let mut scenario =
        Scenario { machine, names: Names::default(), log: Vec::new(), transcript: String::new() };
    script.lines().filter(|line| !line.starts_with(OUTPUT_PREFIX)).for_each(|line| scenario.line(line));
    scenario
}

impl Scenario {
    fn line(&mut self, line: &str) {
        let script = line.split(ARROW).next().unwrap_or_default().trim_end();
        if script.is_empty() || script.starts_with('#') {
            self.transcript += &format!("{script}\n");
        } else if let Some(arguments) = script.strip_prefix("show ") {
            self.transcript += &format!("{script}\n");
            let words: Vec<&str> = arguments.split_whitespace().collect();
            for line in transcript::show(&self.machine, &words) {
                self.transcript += &format!("{OUTPUT_PREFIX}{line}\n");
            }
        } else if let Some((from, to, script)) = parse_repeat(script) {
            (from..=to).for_each(|n| drop(self.step(&script.replace("{n}", &n.to_string()))));
            self.transcript += &format!("repeat {from} {to} {script}\n");
        } else {
            let applied = self.step(script);
            let result = transcript::applied(&self.machine, &applied);
            self.transcript += &format!("{script}{ARROW}{result}\n");
        }
    }

    fn step(&mut self, script: &str) -> Applied {
        let entry = script::entry(script, &self.names, self.machine.tables().meta().limits);
        assert_eq!(codec::decode_entry(codec::encode_entry(&entry)), Ok(entry.clone()), "{script}");
        let index = self.machine.applied_index() + 1;
        let applied = self.machine.apply(index, &entry).unwrap();
        let violations: Vec<String> = self.machine.check().unwrap().iter().map(ToString::to_string).collect();
        assert!(violations.is_empty(), "after {script:?}: {violations:#?}\n{}", self.transcript);
        self.names.remember(&entry, &applied);
        self.log.push((index, entry));
        applied
    }

    fn replay_with_reopening(&self) {
        let base = Arc::new(MemoryBase::default());
        let mut machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
        for (index, entry) in &self.log {
            machine.apply(*index, entry).unwrap();
            if let Some(buffer) = machine.seal() {
                base.write(&buffer);
                let meta = *machine.tables().meta();
                machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
                assert_eq!(
                    *machine.tables().meta(),
                    meta,
                    "the reopened meta row must equal the one that was written"
                );
            }
        }
        let violations: Vec<String> = machine.check().unwrap().iter().map(ToString::to_string).collect();
        assert!(violations.is_empty(), "opened from disk: {violations:#?}");
        assert_eq!(
            machine.digest(),
            self.machine.digest(),
            "flushing and reopening must not change the digest"
        );
    }
}

/// Parses a line such as `repeat 1 100 at 1000 submit t{n} trade`.
fn parse_repeat(script: &str) -> Option<(u64, u64, &str)> {
    let (from, rest) = script.strip_prefix("repeat ")?.split_once(' ')?;
    let (to, script) = rest.split_once(' ')?;
    Some((from.parse().ok()?, to.parse().ok()?, script))
}
