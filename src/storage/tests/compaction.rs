//! Tests that a requested compaction frees deleted rows without needing more space than the disk has.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use raftsman_domain::JobId;
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{Key, WriteBuffer};

use super::{options, runtime};
use crate::{FlushPolicy, Store};

const MIB: u64 = 1 << 20;
const FILES: u64 = 40;
const FILE_MIB: u64 = 4;
const ROWS_PER_FILE: u64 = 16;

fn job(number: u64) -> Key {
    Key::Job(JobId::from_u64(number))
}

/// Returns the size of the files in the subdirectories of `dir`, counting hard links once.
fn used_bytes(dir: &Path) -> u64 {
    let entries = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten();
    let files = entries(dir).flat_map(|entry| entries(&entry.path())).filter_map(|file| file.metadata().ok());
    files.map(|file| (file.ino(), file.len())).collect::<BTreeMap<_, _>>().values().sum()
}

#[test]
fn compaction_frees_a_nearly_full_disk_in_steps() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), options(FlushPolicy::default())).unwrap();
    let (state, base) = (&store.state, store.state.engine());
    let mut noise = vec![0; (FILE_MIB * MIB / ROWS_PER_FILE) as usize];
    fastrand::fill(&mut noise);
    for file in 0..FILES {
        let numbers = file * ROWS_PER_FILE..(file + 1) * ROWS_PER_FILE;
        let rows = numbers.map(|number| (job(number), Some(Row::RaftMeta(noise.clone().into()))));
        base.write_durably(&WriteBuffer::from_changes(file, rows)).unwrap();
    }
    runtime()
        .block_on(async { state.state_machine().get_snapshot_builder().await.build_snapshot().await })
        .unwrap();
    let every_other = |first| (first..FILES * ROWS_PER_FILE).step_by(2).map(job);
    base.write(&WriteBuffer::from_changes(FILES, every_other(0).map(|key| (key, None)))).unwrap();
    let used = || used_bytes(&store.data_dir.state_dir());

    assert!(!state.compact(&|| Ok(MIB), &|| false).unwrap(), "a full disk must not be written");
    assert!(!state.compact(&|| Ok(u64::MAX), &|| true).unwrap(), "the compaction was cancelled");
    assert_eq!(used() / MIB, FILES * FILE_MIB);

    // Besides the reserve of 16 MiB, the disk has room for only 70 of the remaining 80 MiB.
    let disk_bytes = used() + (16 + 70) * MIB;
    let readings = RefCell::new(Vec::new());
    let free_bytes = || {
        let free_bytes = disk_bytes - used();
        assert!(free_bytes >= 15 * MIB, "only {free_bytes} bytes are left for the log");
        readings.borrow_mut().push(free_bytes);
        Ok(free_bytes)
    };
    state.compact(&free_bytes, &|| false).unwrap();
    // No step fits into 66 MiB, so only an automatic compaction could consume space then.
    for pair in readings.take().windows(2).filter(|pair| pair[0] < 66 * MIB) {
        assert!(pair[1] + MIB / 2 > pair[0], "the free space fell between two steps: {pair:?}");
    }
    // RocksDB deletes files in the background, so their space can arrive too late for one call.
    raftsman_test_kit::wait::until("the compaction", || state.compact(&free_bytes, &|| false).unwrap());
    raftsman_test_kit::wait::until("the space to return", || used() / MIB == FILES * FILE_MIB / 2);
    let rows = base.scan(&job(0).to_bytes(), &job(FILES * ROWS_PER_FILE).to_bytes(), usize::MAX).unwrap();
    assert!(rows.into_iter().map(|(key, _)| key).eq(every_other(1).map(|key| key.to_bytes())));
}
