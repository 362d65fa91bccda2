//! Tests that revisions, run summaries and pruned set members are removed with their job on every path, and that a
//! restore keeps them.

use raftsman_domain::Timestamp;

use super::{Cluster, ascending};
use crate::fixture::Fixture;
use crate::schema::command::RequestKey;
use crate::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use crate::schema::level::NEWEST;
use crate::schema::row::Row;
use crate::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};
use crate::{Command, Key, MissedPolicy, Reply, Restore};

/// Returns the rows of the tables that feature level 8 added.
fn details(replica: &Fixture) -> Vec<(Key, Row)> {
    let first = Key::set_members().0;
    replica.rows().into_iter().filter(|(key, _)| *key >= first).collect()
}

fn detail_keys(replica: &Fixture) -> Vec<String> {
    details(replica).iter().map(|(key, _)| format!("{key:?}")).collect()
}

/// Returns a replica with two periodic jobs of a set that have run, were updated and have ended. Job 3.0 is still a member,
/// and job 3.1 was pruned.
fn with_ended_members() -> Fixture {
    let mut replica = Fixture::new();
    replica.play("at 1000 tick");
    replica.play("online w1 trade 9");
    let entry = replica.parse("at 1000 submit kept trade every=60000 , pruned trade every=60000");
    let Command::Submit(submit) = &entry.commands[0].command else { panic!("{entry:?}") };
    let definition = |spec| JobDefinition::new(spec, Vec::new());
    let jobs = ApplyJobs {
        request: RequestKey::None,
        set: "billing".parse().unwrap(),
        take_over: false,
        reason: String::new(),
        jobs: submit.jobs.iter().cloned().map(definition).collect(),
    };
    replica.run(Command::ApplyJobs(jobs));
    let replies = replica.play("at 1000 tick + dispatch w1 9").replies;
    let Reply::Dispatched(dispatched) = &replies[1] else { panic!("{replies:?}") };
    for push in &dispatched.pushes {
        replica.play(&format!("at 1001 complete {} success of={}", push.execution, push.run));
    }
    replica.play("at 1002 update 3.0 priority=5 + update 3.1 priority=5 + cancel 3.0");
    let prune = PruneJobs {
        request: RequestKey::None,
        set: "billing".parse().unwrap(),
        reason: String::new(),
        tasks: vec![("trade".parse().unwrap(), "pruned".parse().unwrap())],
    };
    replica.run(Command::PruneJobs(prune));
    let expected = [
        "SetMember(trade, kept)",
        "SetMember(trade, pruned)",
        "Revision(3.0, 2)",
        "Revision(3.1, 2)",
        "RunSummary(3.0)",
        "RunSummary(3.1)",
    ];
    assert_eq!(detail_keys(&replica), expected);
    replica
}

#[test]
fn purging_or_deleting_jobs_leaves_only_the_members_of_sets() {
    for removal in ["at 9000 limits kept=1", "at 9000 delete 3.0 + delete 3.1"] {
        let mut replica = with_ended_members();
        replica.flush();
        replica.play(removal);
        replica.play("at 9001 expire + expire");
        assert!(!replica.rows().iter().any(|(key, _)| matches!(key, Key::Job(_))), "{removal}");
        assert_eq!(detail_keys(&replica), ["SetMember(trade, kept)"], "{removal}");
    }
}

#[test]
fn range_deletes_and_planned_purges_remove_the_revisions_of_a_job_between_simple_jobs() {
    const JOBS: usize = 40;
    let mut cluster = Cluster::at_level(NEWEST);
    cluster.play("limits runs=2");
    cluster.play(&format!("online w1 trade {JOBS}"));
    let jobs: Vec<String> = (0..JOBS).map(|n| format!("{} trade", ascending(n))).collect();
    cluster.play(&format!("submit {}", jobs.join(" , ")));
    cluster.play("update 4.10 priority=5");
    cluster.play(&format!("dispatch w1 {JOBS}"));
    (0..JOBS).for_each(|n| cluster.play(&format!("complete 6.{n} success")));
    assert_eq!(detail_keys(&cluster.leader), ["Revision(4.10, 2)"]);
    let plan = cluster.search();
    let _ = cluster.verifier.base.take_lookups();
    assert!(cluster.apply_plan(plan));
    cluster.assert_matches_baseline("a job with a revision");
    assert_eq!(details(&cluster.leader), []);
    let is_detail = |key: &Key| *key >= Key::set_members().0;
    let lookups: Vec<Key> = cluster.verifier.base.take_lookups().into_iter().filter(is_detail).collect();
    let is_of_updated_job = |key: &Key| ["4.10", "t010"].iter().any(|name| format!("{key:?}").contains(name));
    assert!(lookups.iter().all(is_of_updated_job), "simple jobs need no further reads: {lookups:?}");
}

#[test]
fn restore_keeps_sets_revisions_summaries_and_targets() {
    let mut replica = with_ended_members();
    let target = TargetRow {
        format: TargetFormat::Webhook,
        url: WriteOnly::new("https://ops.example/hook".into()),
        secret: WriteOnly::new("signing key".into()),
        recipients: Vec::new(),
        route: TargetRoute::default(),
    };
    let set = SetTarget { name: "ops".parse().unwrap(), target: Some(Box::new(target.clone())) };
    replica.run(Command::SetTarget(set));
    let before = details(&replica);
    replica.reopen();
    let mut restore = Restore::new(Timestamp::from_millis(9000), MissedPolicy::Skip);
    while restore.step(&mut replica.machine).unwrap() {}
    replica.check();
    assert_eq!(details(&replica), before);
    assert_eq!(replica.machine.tables().targets().unwrap(), [("ops".parse().unwrap(), target)]);
}
