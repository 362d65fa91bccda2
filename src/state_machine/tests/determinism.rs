//! Tests that the same log produces the same state on every replay, with any flush pattern, and in the next
//! release.

use std::sync::Arc;

use expect_test::expect;

use super::memory_base::MemoryBase;
use super::scenario_runner;
use super::scenarios::SCRIPTS;
use crate::{Applied, Command, EmptyBaseStore, LogEntry, StateMachine};

type Log = Vec<(u64, LogEntry)>;

fn apply_all(
    log: &Log,
    mut after_each: impl FnMut(&mut StateMachine, u64),
    base: Arc<MemoryBase>,
) -> (u64, Vec<Applied>) {
    let mut machine = StateMachine::open(base).unwrap();
    let mut all = Vec::new();
    for (index, entry) in log {
        all.push(machine.apply(*index, entry).unwrap());
        after_each(&mut machine, *index);
    }
    (machine.digest(), all)
}

#[test]
fn same_log_gives_the_same_results_with_any_flush_pattern() {
    for (name, script) in SCRIPTS {
        let log = scenario_runner::log_of(script);
        let never = apply_all(&log, |_, _| {}, Arc::default());
        let again = apply_all(&log, |_, _| {}, Arc::default());
        let sealed = apply_all(
            &log,
            |machine, index| {
                if index % 3 == 0 {
                    drop(machine.seal())
                }
            },
            Arc::default(),
        );
        let base = Arc::new(MemoryBase::default());
        let flush = |machine: &mut StateMachine, index: u64| {
            if index.is_multiple_of(2)
                && let Some(buffer) = machine.seal()
            {
                base.write(&buffer);
                machine.flushed(&buffer);
            }
        };
        let flushed = apply_all(&log, flush, Arc::clone(&base));
        assert_eq!(never, again, "{name}: a second replay differs");
        assert_eq!(never, sealed, "{name}: sealing write buffers changes the result");
        assert_eq!(never, flushed, "{name}: flushing to the base store changes the result");
    }
}

/// An old log must have the same result in a new release, or replicas diverge during a rolling upgrade. If
/// this digest changes, the change to `apply` must be gated by a feature level.
#[test]
fn digest_of_all_scenarios_is_unchanged() {
    let raises =
        |(_, entry): &(u64, LogEntry)| entry.commands.iter().any(|it| matches!(it, Command::RaiseLevel(_)));
    let logs = SCRIPTS.iter().map(|(_, script)| scenario_runner::log_of(script));
    let of_level_1 = logs.filter(|log| !log.iter().any(raises));
    let digests = of_level_1.map(|log| apply_all(&log, |_, _| {}, Arc::default()).0);
    expect!["44ba25a17cf7aebb"]
        .assert_eq(&format!("{:016x}", digests.fold(0, |all: u64, digest| all.rotate_left(1) ^ digest)));
}

#[test]
fn every_write_and_every_changed_limit_is_in_the_digest() {
    let digest = |script: &str| apply_all(&scenario_runner::log_of(script), |_, _| {}, Arc::default()).0;
    let (one, other) = (digest("at 1 submit t1 trade"), digest("at 1 submit t1 trade payload=x"));
    assert_ne!(one, other, "the payload must affect the digest");
    assert_ne!(digest("at 1 limits runs=1"), digest("at 1 limits runs=2"), "a limit must affect the digest");
    assert_ne!(
        digest("at 1 submit t1 trade"),
        digest("at 2 submit t1 trade"),
        "the time must affect the digest"
    );
    assert_eq!(
        digest("at 1 tick"),
        StateMachine::open(Arc::new(EmptyBaseStore)).unwrap().digest(),
        "an idle tick must not affect the digest"
    );
}
