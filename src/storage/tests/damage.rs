//! Tests that startup distinguishes a torn tail from damage to synced data, and rebuilds from local files
//! where it can.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use tempfile::TempDir;

use super::super::data_dir::DiskMonitor;
use super::super::engine::{Change, FileCheck};
use super::super::types::{Vote, log_id};
use super::super::{DataDir, LogStore, Repair, StateOptions, Store, damage, files};
use super::{CallbackRecorder, EAGER, append_durably, apply, entry, index, options, rocks, runtime};

const ENTRIES: u64 = 40;

/// Creates a cluster member that has voted in term 1 and synced [`ENTRIES`] entries, one at a time.
async fn member() -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let mut store = start(dir.path());
    store.data_dir.join_cluster("trade").unwrap();
    store.log.save_vote(&Vote::new(1, 1)).await.unwrap();
    for at in 0..ENTRIES {
        append_durably(&mut store.log, vec![entry(at)]).await;
    }
    (dir, store)
}

/// Like [`member`], with a snapshot of all entries and the first half of the log purged.
async fn member_with_snapshot() -> (TempDir, Store) {
    let (dir, mut store) = member().await;
    apply(&store.state, (0..ENTRIES).map(entry)).await.unwrap();
    store.state.state_machine().get_snapshot_builder().await.build_snapshot().await.unwrap();
    // A pending background compaction would replace the files that the database shares with the snapshot.
    assert!(store.state.compact(&|| Ok(u64::MAX), &|| false).unwrap());
    store.log.purge(log_id(1, ENTRIES / 2)).await.unwrap();
    (dir, store)
}

fn start(dir: &Path) -> Store {
    Store::open_or_repair(dir, options(EAGER)).unwrap()
}

fn repair_after_start(dir: &Path) -> Option<Repair> {
    start(dir).data_dir.repair()
}

/// Returns the last path in `dir` whose name contains `part`.
fn find(dir: &Path, part: &str) -> PathBuf {
    dir.join(files::names(dir).unwrap().into_iter().rfind(|name| name.contains(part)).unwrap())
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn flip_early_bit(path: &Path) {
    change(path, |bytes| {
        let at = bytes.len() / 4;
        bytes[at] ^= 1;
    });
}

#[test]
fn lost_synced_entries_need_a_repair_that_survives_restarts() {
    let damages: [fn(&Path); 6] = [
        |log| flip_early_bit(&find(log, ".log")),
        |log| change(&find(log, ".log"), |bytes| bytes.truncate(bytes.len() - 1)),
        |log| fs::remove_file(find(log, ".log")).unwrap(),
        |log| fs::remove_file(find(log, "MANIFEST")).unwrap(),
        |log| fs::remove_dir_all(log).unwrap(),
        // The type of the second record becomes one on which RocksDB would hang.
        |log| {
            change(&find(log, ".log"), |bytes| {
                let second = 7 + usize::from(bytes[4]);
                bytes[second + 6] = 5;
            });
        },
    ];
    for (number, damage) in damages.into_iter().enumerate() {
        let (dir, store) = runtime().block_on(member());
        drop(store);
        damage(&dir.path().join("log"));
        for _ in 0..2 {
            assert_eq!(repair_after_start(dir.path()).map(|repair| repair.term), Some(Some(1)), "{number}");
        }
        let node: serde_json::Value =
            serde_json::from_slice(&fs::read(dir.path().join("node.json")).unwrap()).unwrap();
        assert_eq!(node["format"], 1_001, "older releases must reject the directory");
        start(dir.path()).data_dir.finish_repair().unwrap();
        assert!(repair_after_start(dir.path()).is_none() && !dir.path().join("damaged").exists());
    }
}

#[test]
fn a_lost_vote_needs_a_repair_that_knows_its_term() {
    let (dir, mut store) = runtime().block_on(member());
    runtime().block_on(store.log.save_vote(&Vote::new(7, 2))).unwrap();
    drop(store);
    change(&find(&dir.path().join("log"), ".log"), |bytes| bytes.truncate(bytes.len() - 1));
    let repair = repair_after_start(dir.path()).unwrap();
    assert!(repair.term == Some(7) && repair.reason.contains("lost its vote"), "{repair:?}");
}

#[test]
fn a_torn_last_write_needs_no_repair() {
    let (dir, mut store) = runtime().block_on(member());
    // The power fails during the next write, so the record is not raised.
    let record = fs::read(dir.path().join("synced")).unwrap();
    runtime().block_on(append_durably(&mut store.log, vec![entry(ENTRIES)]));
    drop(store);
    fs::write(dir.path().join("synced"), record).unwrap();
    change(&find(&dir.path().join("log"), ".log"), |bytes| bytes.truncate(bytes.len() - 3));
    let store = start(dir.path());
    assert_eq!((store.data_dir.damage_found(), index(store.log.last_log_id())), (vec![], Some(ENTRIES - 1)));
}

#[test]
fn a_truncation_by_a_leader_needs_no_repair() {
    let (dir, mut store) = runtime().block_on(member());
    runtime().block_on(store.log.truncate_after(Some(log_id(1, 9)))).unwrap();
    drop(store);
    let store = start(dir.path());
    assert_eq!((store.data_dir.damage_found(), index(store.log.last_log_id())), (vec![], Some(9)));
}

#[test]
fn an_older_release_may_truncate_the_log_in_a_later_term_only() {
    for (term, is_damage) in [(2, false), (1, true)] {
        let (dir, store) = runtime().block_on(member());
        drop(store);
        // As an older release opens the log: it empties this mark, and keeps no sync record.
        let engine = rocks().open_log(&dir.path().join("log")).unwrap();
        engine.write(&[Change::Put(b"mo", b"")]).unwrap();
        let mut log = LogStore::open_on(engine, Arc::default(), options(EAGER).on_fatal).unwrap();
        runtime().block_on(log.save_vote(&Vote::new(term, 1))).unwrap();
        runtime().block_on(log.truncate_after(Some(log_id(1, 9)))).unwrap();
        drop(log);
        assert_eq!(repair_after_start(dir.path()).is_some(), is_damage, "term {term}");
    }
}

#[test]
fn a_damaged_state_or_snapshot_is_rebuilt_from_the_other() {
    let damages: [fn(&Path); 5] = [
        |state| fs::remove_file(find(&find(state, "db-"), ".sst")).unwrap(),
        |state| flip_early_bit(&find(&find(state, "db-"), "MANIFEST")),
        |state| fs::write(state.join("CURRENT"), "db-9\n").unwrap(),
        |state| fs::write(state.join("DAMAGED"), "found by a compaction").unwrap(),
        |state| flip_early_bit(&find(&find(state, "snap-"), "MANIFEST")),
    ];
    for (number, damage) in damages.into_iter().enumerate() {
        let (dir, store) = runtime().block_on(member_with_snapshot());
        let digest = store.state.machine().read().digest();
        drop(store);
        damage(&dir.path().join("state"));
        let store = start(dir.path());
        assert_eq!((store.data_dir.repair(), store.data_dir.damage_found().len()), (None, 1), "{number}");
        assert_eq!(store.state.machine().read().digest(), digest, "{number}");
        drop(store);
        assert_eq!(start(dir.path()).data_dir.damage_found(), [""; 0], "{number}");
    }
}

#[test]
fn a_damaged_table_that_state_and_snapshot_share_needs_a_repair() {
    let (dir, store) = runtime().block_on(member_with_snapshot());
    drop(store);
    // Damage every table, because the newest file may be the unused output of an interrupted compaction.
    // A completed compaction leaves the snapshot with tables of its own. Shared tables have the same name.
    let mut tables = BTreeMap::new();
    for database in ["db-", "snap-"].map(|name| find(&dir.path().join("state"), name)) {
        let names = files::names(&database).unwrap().into_iter().filter(|name| name.ends_with(".sst"));
        tables.extend(names.map(|name| (name.clone(), database.join(name))));
    }
    for path in tables.into_values() {
        if fs::metadata(&path).unwrap().len() > 0 {
            flip_early_bit(&path);
        }
    }
    assert!(repair_after_start(dir.path()).is_some());
}

#[test]
fn damage_found_at_runtime_stops_node() {
    let (dir, store) = runtime().block_on(member_with_snapshot());
    drop(store);
    let fatal = CallbackRecorder::default();
    let store =
        Store::open(dir.path(), StateOptions { on_fatal: fatal.on_fatal(), ..options(EAGER) }).unwrap();
    // A table starts with its rows, which are not read when the database opens.
    change(&find(&find(&dir.path().join("state"), "db-"), ".sst"), |bytes| bytes[0] ^= 1);
    let sent: Result<Vec<_>, _> = store.state.current_snapshot().unwrap().reader().unwrap().collect();
    assert!(sent.is_err() && fatal.all()[0].contains("is damaged"), "{:?}", fatal.all());

    drop(store);

    // Open a separate database, because cached blocks would hide the damage.
    let base = rocks().open_state(&find(&dir.path().join("state"), "db-")).unwrap();
    assert!(base.check_reads().is_ok());
    assert!(damage::read_all(&*Arc::clone(&base).as_base()).is_err());
    let why = base.check_reads().unwrap_err().to_string();
    damage::with_damage_marker(&dir.path().join("state"), &fatal.on_fatal())(&why);
    assert!(dir.path().join("state/DAMAGED").exists(), "{why}");
}

#[test]
fn a_damaged_node_file_is_restored_and_a_wiped_directory_is_a_new_node() {
    let (dir, store) = runtime().block_on(member());
    let (id, path) = (store.data_dir.node_id(), dir.path().join("node.json"));
    drop(store);
    let intact = fs::read_to_string(&path).unwrap();
    for damaged in [Some(intact.replace("trade", "trace")), Some(String::new()), None] {
        damaged.map_or_else(|| fs::remove_file(&path), |text| fs::write(&path, text)).unwrap();
        let opened = DataDir::open(dir.path()).unwrap();
        assert_eq!((opened.node_id(), opened.damage_found().len()), (id, 1));
        assert_eq!(fs::read_to_string(&path).unwrap(), intact);
    }
    fs::remove_file(&path).unwrap();
    ["log", "state"].iter().for_each(|name| fs::remove_dir_all(dir.path().join(name)).unwrap());
    let store = start(dir.path());
    assert!(store.data_dir.node_id() != id && store.data_dir.damage_found().is_empty());
}

/// Looks for deleted files. Returns whether any were found, and whether any are still missing.
fn check_files(store: &Store) -> (bool, bool) {
    let monitor = DiskMonitor::new(&store.data_dir, &store.log, &store.state);
    monitor.check_files(&|| false).unwrap();
    (monitor.found_damage(), monitor.has_missing_files())
}

#[test]
fn a_file_that_is_put_back_needs_no_repair() {
    let (dir, store) = runtime().block_on(member());
    let monitor = DiskMonitor::new(&store.data_dir, &store.log, &store.state);
    let (current, moved) = (dir.path().join("log/CURRENT"), dir.path().join("moved"));
    for (from, to, is_missing) in [(&current, &moved, true), (&moved, &current, false)] {
        fs::rename(from, to).unwrap();
        monitor.check_files(&|| false).unwrap();
        assert_eq!(monitor.has_missing_files(), is_missing);
    }
    drop((monitor, store));
    assert!(start(dir.path()).data_dir.damage_found().is_empty());
}

#[test]
fn a_deleted_wal_or_node_file_is_replaced_without_losing_entries() {
    let (dir, mut store) = runtime().block_on(member());
    let (log, state) = (dir.path().join("log"), find(&dir.path().join("state"), "db-"));
    for file in [find(&log, ".log"), find(&state, ".log"), dir.path().join("node.json")] {
        fs::remove_file(&file).unwrap();
        assert_eq!(check_files(&store), (true, false), "{file:?}");
        assert_eq!(check_files(&store), (false, false), "{file:?}");
    }
    runtime().block_on(append_durably(&mut store.log, vec![entry(ENTRIES)]));
    drop(store);
    let store = start(dir.path());
    assert_eq!((store.data_dir.damage_found(), index(store.log.last_log_id())), (vec![], Some(ENTRIES)));
}

#[test]
fn any_other_deleted_file_is_reported_and_then_repaired_at_startup() {
    let damages: [fn(&Path); 5] = [
        |dir| fs::remove_file(find(&dir.join("log"), ".blob")).unwrap(),
        |dir| fs::remove_file(find(&dir.join("log"), ".sst")).unwrap(),
        |dir| fs::remove_file(find(&dir.join("log"), "MANIFEST")).unwrap(),
        |dir| fs::remove_file(find(&dir.join("state"), "db-").join("CURRENT")).unwrap(),
        |dir| fs::remove_dir_all(dir.join("state")).unwrap(),
    ];
    for (number, damage) in damages.into_iter().enumerate() {
        let (dir, store) = runtime().block_on(member());
        // A restart moves the entries from the WAL to SST and blob files.
        drop(store);
        let store = start(dir.path());
        damage(dir.path());
        assert_eq!(check_files(&store), (true, true), "{number}");
        drop(store);
        // RocksDB writes a missing manifest again when it closes, so nothing is lost.
        let (store, is_manifest) = (start(dir.path()), number == 2);
        assert_eq!(store.data_dir.damage_found().len(), usize::from(!is_manifest), "{number}");
        if is_manifest {
            assert_eq!(index(store.log.last_log_id()), Some(ENTRIES - 1));
        }
    }
}

#[test]
fn files_that_rocksdb_deletes_itself_are_not_damage() {
    let dir = tempfile::tempdir().unwrap();
    let log = rocks().open_log(dir.path()).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for key in 1..40 {
                log.write(&[Change::Put(&[b'e', key], &[0; 1_000]), Change::Delete(&[b'e', key - 1])])
                    .unwrap();
                log.free_range(b"e", &[b'e', key - 1]);
                log.compact_freed_range();
            }
        });
        while !writer.is_finished() {
            assert_eq!(log.check_files().unwrap(), FileCheck::Complete);
        }
    });
}

#[test]
fn a_repair_keeps_linked_directories_and_unrelated_files_on_their_disk() {
    let ((dir, store), disk) = (runtime().block_on(member()), tempfile::tempdir().unwrap());
    drop(store);
    let (log, state) = (dir.path().join("log"), dir.path().join("state"));
    for (link, target) in [(&log, disk.path().join("log")), (&state, disk.path().join("state"))] {
        fs::rename(link, disk.path().join("unmounted")).unwrap();
        std::os::unix::fs::symlink(&target, link).unwrap();
        let error = Store::open_or_repair(dir.path(), options(EAGER)).unwrap_err().to_string();
        assert!(error.contains("mount its disk"), "{error}");
        fs::rename(disk.path().join("unmounted"), &target).unwrap();
        fs::write(target.join("notes.log"), "unrelated").unwrap();
    }
    assert_eq!(repair_after_start(dir.path()), None);
    fs::remove_file(log.join("CURRENT")).unwrap();
    // The second start finds the files of an interrupted repair.
    for _ in 0..2 {
        let store = start(dir.path());
        assert_eq!(store.log.last_log_id(), None);
        assert_eq!(store.data_dir.damaged_files(), (log.join("damaged-files"), state.join("damaged-files")));
        assert!(find(&log.join("damaged-files"), ".blob").exists());
    }
    start(dir.path()).data_dir.finish_repair().unwrap();
    for link in [log, state] {
        assert!(link.is_symlink() && link.join("notes.log").exists() && !link.join("damaged-files").exists());
    }
}
