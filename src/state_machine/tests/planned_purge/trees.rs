//! Tests that the rows of a workflow are removed with its root run on every path, and the labels of a TaskTracker
//! with the TaskTracker.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobSpec, Labels, Millis, Step, Workflow};

use super::Cluster;
use crate::fixture::Fixture;
use crate::schema::command::{RequestKey, Submit, TrackerOnline};
use crate::schema::key::tag;
use crate::schema::level::NEWEST;
use crate::schema::row::Row;
use crate::{Command, Effect, Key};

/// Counts the rows of a table.
fn count(replica: &Fixture, table: u8) -> usize {
    let rows = replica.machine.tables().scan(Bound::Excluded(&Key::Meta), &Key::end());
    rows.map(Result::unwrap).filter(|(key, _)| key.tag() == table).count()
}

/// Runs workflows to their end. Their steps execute nothing, so they need no TaskTracker.
fn run_workflows(cluster: &mut Cluster, name: &str, workflows: usize, steps: usize) {
    let steps = (0..steps).map(|n| Step::new(format!("s{n}").parse().unwrap())).collect();
    let workflow = Arc::new(Workflow { steps, ..Workflow::default() });
    let job = |n: usize| {
        let task = format!("{name}{n:03}").parse().unwrap();
        let mut spec = JobSpec::new("trade".parse().unwrap(), task, "workflow".parse().unwrap());
        spec.extension.workflow = Some(Arc::clone(&workflow));
        Arc::new(spec)
    };
    let jobs = (0..workflows).map(job).collect();
    let submit = Command::Submit(Submit::new(RequestKey::None, jobs));
    for replica in [&mut cluster.leader, &mut cluster.verifier, &mut cluster.baseline] {
        replica.run(submit.clone());
    }
    let has_ended = (0..100).any(|_| {
        cluster.play("tick");
        count(&cluster.leader, tag::ACTIVE) == 0
    });
    assert!(has_ended, "the workflows did not end");
}

/// Asserts that exactly this many trees remain, and that a retained run owns each of them.
fn assert_trees(replica: &Fixture, expected: usize) {
    let (mut runs, mut owned, mut stored) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for row in replica.rows() {
        match row {
            (Key::History(run), _) => _ = runs.insert(run),
            (Key::TreeOwner(run), Row::TreeOwner(id)) => {
                assert!(runs.contains(&run), "the purged run {run} still owns a tree");
                owned.insert(id.tree);
            }
            (Key::UnusedTree(tree), _) => panic!("{tree:?} was not removed"),
            (Key::Tree(tree, _), _) => _ = stored.insert(tree),
            _ => {}
        }
    }
    assert_eq!(stored, owned);
    let counted = replica.machine.tables().meta().extension.owned_trees;
    assert_eq!((owned.len(), counted), (expected, expected as u64));
}

#[test]
fn individual_range_and_planned_purges_remove_the_trees_of_their_runs() {
    let mut cluster = Cluster::at_level(NEWEST);
    run_workflows(&mut cluster, "small", 6, 1);
    run_workflows(&mut cluster, "large", 1, 40);
    run_workflows(&mut cluster, "kept", 1, 1);
    // Jobs with log lines are purged individually. Job 2.1 between them is too short a range for a range delete.
    cluster.play("complete 1.1 success of=2.0/0 , 1.1 success of=2.2/0");
    assert_eq!(count(&cluster.leader, tag::JOB_LOG), 2);
    assert_trees(&cluster.leader, 8);
    cluster.play("limits runs=2");
    let plan = cluster.search();
    assert!(matches!(&plan.jobs[..], [alone, rest] if alone.jobs == 1 && rest.jobs > 40), "{plan:?}");
    assert!(cluster.apply_plan(plan));
    for replica in [&cluster.leader, &cluster.verifier, &cluster.baseline] {
        assert_trees(replica, 1);
        assert_eq!((count(replica, tag::JOB), count(replica, tag::TASK_KEY)), (2, 1));
    }
    cluster.assert_matches_baseline("workflows");
    let buffer = cluster.leader.machine.seal().unwrap();
    let tree_ranges = buffer.deleted_ranges().filter(|(from, _)| from[0] == tag::TREE).count();
    assert_eq!(tree_ranges, 1, "only the large tree takes a range delete");
}

#[test]
fn deleting_a_workflow_removes_its_tree() {
    let mut cluster = Cluster::at_level(NEWEST);
    run_workflows(&mut cluster, "t", 2, 1);
    cluster.play("delete 2.0");
    cluster.assert_matches_baseline("a deleted workflow");
    assert_trees(&cluster.verifier, 1);
}

#[test]
fn one_expire_removes_a_bounded_number_of_trees() {
    let mut cluster = Cluster::at_level(NEWEST);
    run_workflows(&mut cluster, "t", 40, 9);
    run_workflows(&mut cluster, "kept", 1, 1);
    cluster.play("limits runs=2");
    let replica = &mut cluster.verifier;
    assert!(replica.play("expire").effects.contains(&Effect::MoreToExpire));
    assert!((1..40).contains(&count(replica, tag::UNUSED_TREE)));
    replica.flush();
    assert!(!replica.play("expire").effects.contains(&Effect::MoreToExpire));
    assert_trees(replica, 1);
}

#[test]
fn labels_survive_a_restart_and_expire_with_their_tasktracker() {
    let mut replica = Fixture::new();
    let Command::TrackerOnline(online) = replica.parse("at 1 online w1 trade 1").commands.remove(0).command
    else {
        panic!("the line registers a TaskTracker");
    };
    let (group, identity) = (online.node_group.clone(), online.identity.clone());
    let labels = Labels::from([("zone".to_owned(), "eu".to_owned())]);
    replica.run(Command::TrackerOnline(TrackerOnline { labels: Some(labels.clone()), ..online }));
    replica.reopen();
    assert_eq!(replica.machine.tables().indexes().tracker_labels(&group, &identity), Some(&labels));
    replica.play("offline w1 left");
    replica.now = replica.now + replica.machine.tables().meta().limits.offline_kept + Millis::from_secs(1);
    replica.run(Command::Expire);
    assert_eq!((count(&replica, tag::TRACKER), count(&replica, tag::TRACKER_LABELS)), (0, 0));
}
