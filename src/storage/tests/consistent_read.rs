//! Tests point-in-time reads that run concurrently with writes.

use std::ops::Bound;
use std::sync::{Arc, mpsc};

use raftsman_state_machine::{Key, Rows};

use super::super::log::FlushedIndex;
use super::super::state::{DurableIndex, StateStore};
use super::{EAGER, apply, entry, options, rocks};

fn all(rows: &Rows<'_>) -> Vec<String> {
    let rows = rows.scan(Bound::Included(&Key::RaftMeta(0)), &Key::end());
    rows.map(|row| format!("{:?}", row.unwrap())).collect()
}

#[test]
fn reader_sees_consistent_view_without_blocking_writes() {
    let dir = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let log = Arc::new(FlushedIndex::everything());
        let durable = Arc::new(DurableIndex::default());
        let state = StateStore::open(dir.path(), rocks(), log, durable, options(EAGER)).unwrap();
        apply(&state, (0..300).map(entry)).await.unwrap();
        let ((begins, begun), (writes, written)) = (mpsc::channel(), mpsc::channel());
        let reader = state.clone();
        let reading = tokio::spawn(async move {
            let read = move |rows: &Rows<'_>, digest| {
                let before = all(rows);
                begins.send(()).unwrap();
                written.recv().unwrap();
                assert!(before.len() > 300 && all(rows) == before, "a point-in-time view must not change");
                (rows.meta().applied, rows.meta().digest == digest)
            };
            reader.read_rows(|machine| machine.digest(), read).await
        });
        tokio::task::spawn_blocking(move || begun.recv().unwrap()).await.unwrap();
        // Many write buffers are flushed while the reader holds its view.
        apply(&state, (300..1500).map(entry)).await.unwrap();
        state.flush().await.unwrap();
        assert_eq!(state.durable_index(), Some(1499));
        writes.send(()).unwrap();
        assert_eq!(reading.await.unwrap(), (299, true));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn read_for_a_job_does_not_wait_for_large_reads() {
    let dir = tempfile::tempdir().unwrap();
    let (log, durable) = (Arc::new(FlushedIndex::everything()), Arc::new(DurableIndex::default()));
    let state = StateStore::open(dir.path(), rocks(), log, durable, options(EAGER)).unwrap();
    apply(&state, (0..3).map(entry)).await.unwrap();
    // These are more reads than any host has permits for. Each lasts until its sender is dropped.
    let (began, mut beginnings) = tokio::sync::mpsc::unbounded_channel();
    let (senders, large_reads): (Vec<_>, Vec<_>) = (0..20)
        .map(|_| {
            let (state, began, (sender, dropped)) = (state.clone(), began.clone(), mpsc::channel::<()>());
            let read = move |_: &Rows<'_>, ()| {
                began.send(()).unwrap();
                dropped.recv().unwrap_err();
            };
            (sender, tokio::spawn(async move { state.read_rows(|_| (), read).await }))
        })
        .unzip();
    beginnings.recv().await.unwrap();
    let reader = state.clone();
    let job_read =
        tokio::spawn(async move { reader.read_rows_for_job(|_| (), |rows, ()| rows.meta().applied).await });
    raftsman_test_kit::wait::until_async("the job's read has finished", async || job_read.is_finished())
        .await;
    drop(senders);
    assert_eq!(job_read.await.unwrap(), 2);
    for read in large_reads {
        read.await.unwrap();
    }
}
