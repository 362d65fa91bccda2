//! Runs the differential test at the level of the batch purge, and replays its logs under a size limit.

use std::sync::Arc;

use super::{Rng, STEPS, Simulation, rows, run_seeds};
use crate::schema::command::{Command, LogEntry};
use crate::schema::level::BATCH_PURGE;
use crate::tests::memory_base::MemoryBase;
use crate::{EmptyBaseStore, StateMachine};

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_batch_purges() {
    run_seeds(|_| BATCH_PURGE, &[("range deletes", 20), ("purge plan used", 5)]);
}

/// The model does not know sizes, so this test relies on the invariants and on the limit itself.
#[test]
#[ignore = "slow"]
fn cleanup_enforces_the_size_limit_identically_on_all_replicas() {
    const BYTES_MAX: u64 = 2_000;
    let mut exceeded = 0;
    for seed in 0..4 {
        let (mut simulation, mut rng) = (Simulation::new(seed, BATCH_PURGE), Rng(seed));
        (0..STEPS).for_each(|_| simulation.step());
        let base = Arc::new(MemoryBase::default());
        let mut memory = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
        let mut disk = StateMachine::open(Arc::clone(&base) as _).unwrap();
        for (index, LogEntry { at, mut commands }) in simulation.log {
            for command in &mut commands {
                if let Command::SetLimits(set) = command {
                    set.limits.extension.finished_bytes_max = BYTES_MAX;
                }
            }
            let (ends_with_cleanup, entry) =
                (commands.last() == Some(&Command::Expire), LogEntry { at, commands });
            exceeded += u32::from(ends_with_cleanup && memory.tables().excess_history_bytes() > 0);
            assert_eq!(memory.apply(index, &entry).unwrap(), disk.apply(index, &entry).unwrap());
            assert_eq!(memory.digest(), disk.digest(), "seed {seed}, after {entry:?}");
            if ends_with_cleanup {
                assert_eq!(memory.tables().excess_history_bytes(), 0, "seed {seed}, after {entry:?}");
                assert!(memory.check().unwrap().is_empty(), "seed {seed}: {:?}", memory.check());
            }
            if let Some(buffer) = rng.one_in(8).then(|| disk.seal()).flatten() {
                base.write(&buffer);
                disk = StateMachine::open(Arc::clone(&base) as _).unwrap();
            }
        }
        assert_eq!(rows(&memory), rows(&disk));
    }
    assert!(exceeded >= 10, "the limit was exceeded before only {exceeded} cleanups");
}
