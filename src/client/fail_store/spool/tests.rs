//! Tests of the spool, including a comparison with an in-memory model under random events and restarts.

use super::*;

const JOBS_MAX: usize = 1000;
const MIB: usize = 1 << 20;

fn job(task_id: impl Into<String>) -> pb::Job {
    pb::Job { task_id: task_id.into(), kind: "k".into(), ..Default::default() }
}

fn key(sequence: u64) -> pb::Idempotency {
    pb::Idempotency { client_id: "7.0".into(), sequence, request_id: String::new() }
}

fn open(directory: &Path) -> Spool {
    Spool::open(directory, JOBS_MAX, MIB).expect("the spool opens")
}

fn at(ms: u64) -> Timestamp {
    Timestamp::from_millis(ms)
}

fn task_ids(batch: &PendingBatch) -> Vec<&str> {
    batch.jobs.iter().map(|job| job.task_id.as_str()).collect()
}

#[test]
fn attempted_submission_keeps_its_key_and_others_are_batched_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    spool.save(vec![job("a"), job("b")], None, at(1)).unwrap();
    spool.save(vec![job("c")], None, at(2)).unwrap();
    spool.save(vec![job("d"), job("e")], Some(key(9)), at(3)).unwrap();
    spool.save(vec![job("f")], None, at(4)).unwrap();
    assert_eq!((spool.stats().waiting_jobs, spool.stats().oldest_saved_at), (6, Some(at(1))));
    let mut batches = Vec::new();
    while let Some(batch) = spool.oldest_batch().unwrap() {
        batches.push(format!(
            "{} {:?}",
            task_ids(&batch).join(""),
            batch.key.as_ref().map(|key| key.sequence)
        ));
        spool.settle(&batch, &BTreeMap::new(), false, at(5)).unwrap();
    }
    assert_eq!(batches, ["abc None", "de Some(9)", "f None"]);
    assert_eq!((spool.stats().waiting_jobs, spool.stats().bytes), (0, 0));
}

#[test]
fn marked_batch_is_unchanged_by_new_submissions_and_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    spool.save(vec![job("a")], None, at(1)).unwrap();
    spool.save(vec![job("b")], None, at(1)).unwrap();
    let mut batch = spool.oldest_batch().unwrap().expect("two jobs are waiting");
    spool.mark(&mut batch, key(3)).unwrap();
    assert!(batch.never_applied && batch.key == Some(key(3)));
    spool.save(vec![job("c")], None, at(1)).unwrap();
    assert!(spool.oldest_batch().unwrap().unwrap().never_applied, "the batch has not been sent");
    drop(spool);
    let mut spool = open(directory.path());
    let batch = spool.oldest_batch().unwrap().expect("the jobs are still waiting");
    assert_eq!((task_ids(&batch), batch.key.clone()), (vec!["a", "b"], Some(key(3))));
    assert!(!batch.never_applied, "the batch may have been sent before the restart");
    spool.settle(&batch, &BTreeMap::new(), false, at(5)).unwrap();
    let batch = spool.oldest_batch().unwrap().expect("one job is waiting");
    assert_eq!((task_ids(&batch), batch.key.clone()), (vec!["c"], None));
}

#[test]
fn unapplied_key_can_be_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    spool.save(vec![job("a")], None, at(1)).unwrap();
    let mut batch = spool.oldest_batch().unwrap().unwrap();
    spool.mark(&mut batch, key(3)).unwrap();
    spool.save(vec![job("b")], None, at(1)).unwrap();
    spool.unmark().unwrap();
    drop(spool);
    let spool = open(directory.path());
    let batch = spool.oldest_batch().unwrap().unwrap();
    assert_eq!((task_ids(&batch), batch.key.clone()), (vec!["a", "b"], None));
}

#[test]
fn submissions_with_the_same_task_id_are_all_saved() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    for node_group in ["trade", "mail", "trade"] {
        spool.save(vec![pb::Job { node_group: node_group.into(), ..job("same") }], None, at(1)).unwrap();
    }
    drop(spool);
    let groups: Vec<String> = open(directory.path())
        .oldest_batch()
        .unwrap()
        .unwrap()
        .jobs
        .into_iter()
        .map(|job| job.node_group)
        .collect();
    assert_eq!(groups, ["trade", "mail", "trade"], "submissions are not keyed by task id");
}

#[test]
fn rejected_job_is_a_dead_letter_until_discarded_or_resent() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    spool.save(vec![job("a")], None, at(1)).unwrap();
    spool.save(vec![job("b"), job("c"), job("d")], None, at(2)).unwrap();
    let batch = spool.oldest_batch().unwrap().unwrap();
    let rpc_error = RpcError::not_applied(raftsman_protocol::Reason::InvalidArgument, "x".repeat(1000));
    let rejected = [(1, rpc_error.clone()), (3, rpc_error)].into();
    let letters = spool.settle(&batch, &rejected, false, at(9)).unwrap();
    let ids = |letters: &[DeadLetter]| letters.iter().map(DeadLetter::id).collect::<Vec<_>>();
    assert_eq!(ids(&letters), ["1.0", "1.2"]);
    assert_eq!((letters[0].job.task_id.as_str(), letters[1].job.task_id.as_str()), ("b", "d"));
    assert_eq!((letters[0].saved_at, letters[0].died_at), (at(2), at(9)));
    assert_eq!((letters[0].message.len(), letters[0].maybe_done), (MESSAGE_BYTES_MAX, false));
    drop(spool);
    let mut spool = open(directory.path());
    assert_eq!((spool.stats().dead_letters, spool.oldest_batch().unwrap().is_none()), (2, true));
    let letters = spool.dead_letters().unwrap();
    assert!(spool.discard(&letters[0]).unwrap() && !spool.discard(&letters[0]).unwrap());
    assert!(spool.resend(&letters[1], at(10)).unwrap() && !spool.resend(&letters[1], at(10)).unwrap());
    assert_eq!((spool.stats().dead_letters, spool.stats().waiting_jobs), (0, 1));
    let batch = spool.oldest_batch().unwrap().unwrap();
    assert_eq!((task_ids(&batch), batch.key.clone()), (vec!["d"], None));
    assert!(batch.submissions[0].0 > 1, "submission numbers are not reused");
}

#[test]
fn job_and_byte_limits_include_dead_letters() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(directory.path(), 3, 200).unwrap();
    spool.save(vec![job("a"), job("b")], None, at(1)).unwrap();
    let full =
        spool.save(vec![job("c"), job("d")], None, at(1)).expect_err("four jobs exceed the limit of three");
    assert!(matches!(full, SpoolError::Full { jobs: 2, jobs_max: 3, .. }), "{full}");
    let large = pb::Job { payload: vec![0; 300].into(), ..job("c") };
    assert!(matches!(spool.save(vec![large], None, at(1)), Err(SpoolError::Full { bytes_max: 200, .. })));
    let batch = spool.oldest_batch().unwrap().unwrap();
    let rpc_error = RpcError::not_applied(raftsman_protocol::Reason::InvalidArgument, "no");
    spool.settle(&batch, &[(0, rpc_error.clone()), (1, rpc_error)].into(), false, at(2)).unwrap();
    assert!(matches!(spool.save(vec![job("c"), job("d")], None, at(1)), Err(SpoolError::Full { .. })));
    spool.save(vec![job("c")], None, at(1)).unwrap();
    assert_eq!(task_ids(&spool.oldest_batch().unwrap().unwrap()), ["c"]);
}

#[test]
fn contents_are_readable_while_the_store_is_open() {
    let directory = tempfile::tempdir().unwrap();
    let mut spool = open(directory.path());
    spool.save(vec![job("z")], None, at(1)).unwrap();
    let batch = spool.oldest_batch().unwrap().unwrap();
    let rpc_error = RpcError::not_applied(raftsman_protocol::Reason::JobExists, "it lives");
    spool.settle(&batch, &[(0, rpc_error)].into(), true, at(2)).unwrap();
    spool.save(vec![job("a")], None, at(3)).unwrap();
    let mut batch = spool.oldest_batch().unwrap().unwrap();
    spool.mark(&mut batch, key(1)).unwrap();
    spool.save(vec![job("b"), job("c")], None, at(4)).unwrap();
    let (waiting, letters) = read_contents(directory.path()).expect("an open store can be read");
    let waiting: Vec<_> = waiting.iter().map(|one| (one.id(), one.job.task_id.clone(), one.tried)).collect();
    let expected = [("1.0", "a", true), ("2.0", "b", false), ("2.1", "c", false)];
    assert_eq!(waiting, expected.map(|(id, task, tried)| (id.to_owned(), task.to_owned(), tried)));
    assert_eq!((letters[0].reason.as_str(), letters[0].maybe_done), ("JOB_EXISTS", true));
    assert!(read_contents(&directory.path().join("none")).is_err());
}

/// A model of the cluster that applies each idempotency key once.
#[derive(Default)]
struct ModelCluster {
    done: Vec<String>,
    requests: BTreeMap<u64, Vec<String>>,
}

impl ModelCluster {
    fn submit(&mut self, sequence: u64, jobs: Vec<String>) {
        match self.requests.get(&sequence) {
            Some(first) => assert_eq!(*first, jobs, "a key must always carry the same request"),
            None => {
                self.done.extend(jobs.clone());
                self.requests.insert(sequence, jobs);
            }
        }
    }
}

#[test]
fn jobs_are_applied_once_and_in_order_under_random_events_and_restarts() {
    let (mut restarts, mut repeated, mut torn, mut given_up) = (0, 0, 0, 0);
    for seed in 0..12_u64 {
        let mut random = fastrand::Rng::with_seed(seed);
        let directory = tempfile::tempdir().unwrap();
        let mut spool = open(directory.path());
        let (mut cluster, mut sequences) = (ModelCluster::default(), 0..);
        let mut submitted = Vec::new();
        let mut sequence = || sequences.next().expect("the range is unbounded");
        for n in 0..120 {
            match random.u8(0..10) {
                0..=3 => {
                    let jobs: Vec<String> = (0..random.usize(1..4)).map(|m| format!("{n}.{m}")).collect();
                    // Some submissions had an attempt whose response was lost. That is possible only while no
                    // older job is waiting.
                    let tried = (spool.waiting_jobs == 0 && random.bool()).then(&mut sequence);
                    if let Some(sequence) = tried.filter(|_| random.bool()) {
                        cluster.submit(sequence, jobs.clone());
                    }
                    submitted.extend(jobs.clone());
                    spool.save(jobs.into_iter().map(job).collect(), tried.map(key), at(n)).unwrap();
                }
                4..=7 => {
                    let Some(mut batch) = spool.oldest_batch().unwrap() else { continue };
                    if batch.key.is_none() {
                        spool.mark(&mut batch, key(sequence())).unwrap();
                    }
                    if batch.never_applied && spool.marked.is_some() && random.u8(0..4) == 0 {
                        spool.unmark().unwrap();
                        given_up += 1;
                        continue;
                    }
                    if random.bool() {
                        let key = batch.key.as_ref().unwrap().sequence;
                        repeated += usize::from(cluster.requests.contains_key(&key));
                        cluster.submit(key, task_ids(&batch).into_iter().map(str::to_owned).collect());
                    } else {
                        spool.set_outcome_unknown();
                        continue;
                    }
                    match random.bool() {
                        true => drop(spool.settle(&batch, &BTreeMap::new(), false, at(n)).unwrap()),
                        false => spool.set_outcome_unknown(),
                    }
                }
                8 => {
                    drop(spool);
                    spool = open(directory.path());
                    restarts += 1;
                }
                _ => {
                    // Simulate a crash during a write, which leaves a torn record that was never confirmed.
                    drop(spool);
                    let path = directory.path().join("failstore.log");
                    let mut bytes = std::fs::read(&path).unwrap();
                    bytes.extend(std::iter::repeat_with(|| random.u8(..)).take(9));
                    std::fs::write(&path, bytes).unwrap();
                    spool = open(directory.path());
                    torn += 1;
                }
            }
        }
        while let Some(mut batch) = spool.oldest_batch().unwrap() {
            if batch.key.is_none() {
                spool.mark(&mut batch, key(sequence())).unwrap();
            }
            let jobs = task_ids(&batch).into_iter().map(str::to_owned).collect();
            cluster.submit(batch.key.as_ref().unwrap().sequence, jobs);
            spool.settle(&batch, &BTreeMap::new(), false, at(0)).unwrap();
        }
        assert_eq!(cluster.done, submitted, "seed {seed}");
        assert_eq!((spool.stats().waiting_jobs, spool.stats().bytes), (0, 0), "seed {seed}");
    }
    assert!(
        restarts > 80 && repeated > 20 && torn > 80 && given_up > 15,
        "{restarts} {repeated} {torn} {given_up}"
    );
}
