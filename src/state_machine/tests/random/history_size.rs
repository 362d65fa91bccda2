//! Replays logs of the differential test under a size limit.

use super::{Mix, Rng, STEPS, Setup, Simulation};
use crate::Envelope;
use crate::fixture::Fixture;
use crate::schema::command::{Command, LogEntry};

/// The model does not know sizes, so this test relies on the invariants and on the limit itself.
#[test]
#[ignore = "slow"]
fn cleanup_enforces_the_size_limit_identically_on_all_replicas() {
    const BYTES_MAX: u64 = 2_000;
    let mut exceeded = 0;
    for seed in 0..4 {
        let (mut simulation, mut rng) = (Simulation::new(seed, Setup::newest(Mix::JobSets)), Rng(seed));
        (0..STEPS).for_each(|_| simulation.step());
        let (mut memory, mut disk) = (Fixture::for_replay(), Fixture::for_replay());
        for (index, LogEntry { at, mut commands }) in simulation.memory.log.clone() {
            for Envelope { command, .. } in &mut commands {
                if let Command::SetLimits(set) = command {
                    set.limits.extension.finished_bytes_max = BYTES_MAX;
                }
            }
            let (ends_with_cleanup, entry) =
                (commands.last() == Some(&Command::Expire.into()), LogEntry { at, commands });
            exceeded += u32::from(ends_with_cleanup && memory.machine.tables().excess_history_bytes() > 0);
            assert_eq!(memory.apply_at(index, entry.clone()), disk.apply_at(index, entry.clone()));
            assert_eq!(memory.machine.digest(), disk.machine.digest(), "seed {seed}, after {entry:?}");
            if ends_with_cleanup {
                assert_eq!(memory.machine.tables().excess_history_bytes(), 0, "seed {seed}, after {entry:?}");
                memory.check();
            }
            if rng.one_in(8) {
                disk.reopen();
            }
        }
        assert_eq!(memory.rows(), disk.rows());
    }
    assert!(exceeded >= 10, "the limit was exceeded before only {exceeded} cleanups");
}
