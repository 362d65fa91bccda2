//! At-most-once runs whose TaskTracker has gone silent: their stored bytes, and what retention and a restore do with them.

use expect_test::expect;
use raftsman_domain::{Action, Identity, JobSpec, Millis};

use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{OfflineReason, Reclaim, ReclaimReason, TrackerOffline, TrackerOnline};
use crate::schema::extension::OnlineExtension;
use crate::schema::reply::Push;
use crate::schema::row::FinalState;
use crate::tests::helpers::{group, plain_job};
use crate::{Command, Key, MissedPolicy, Restore};

/// Starts the job at most once, and lets its TaskTracker go silent.
pub(super) fn out_of_contact(mut job: JobSpec) -> (Fixture, Push) {
    let mut it = Fixture::with_tracker();
    let mut extension = OnlineExtension::default();
    extension.traits.continues_at_most_once = true;
    it.run(Command::TrackerOnline(TrackerOnline {
        node_group: group(),
        identity: Identity::new("w").unwrap(),
        incarnation: 7,
        capacity: 1,
        kinds: Vec::new(),
        held_executions: Vec::new(),
        extension,
        labels: None,
    }));
    (job.extension.at_most_once, job.retry.retries_max) = (true, 0);
    it.submit(job);
    let push = it.only_push();
    it.run(Command::TrackerOffline(TrackerOffline { session: it.session(), reason: OfflineReason::Silent }));
    assert!(it.active(push.run).unwrap().is_out_of_contact());
    (it, push)
}

pub(super) fn reclaim(it: &mut Fixture, push: &Push) {
    it.run(Command::Reclaim(Reclaim {
        executions: vec![push.execution],
        reason: ReclaimReason::TrackerSilent,
    }));
}

#[test]
fn golden_bytes_are_unchanged() {
    let bytes_of = |it: &Fixture, key: Key| {
        let (_, row) = it.rows().into_iter().find(|(found, _)| *found == key).unwrap();
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    let (mut it, push) = out_of_contact(plain_job("a"));
    let active = bytes_of(&it, Key::Active(push.run));
    reclaim(&mut it, &push);
    it.complete(&push, Action::ExecuteSuccess);
    assert!(it.ended(push.run).extension.succeeded_late);
    expect![[r#"
        ff08000000e601fc00005000000601390000000000000005747261646505706c61696ec80101fc40420f00fc40420f00000000000003fc00005000fc000030000177fc40420f00000000000100000000
        ff0700000003012201e6010008017400000000000000010100fc40420f00fc40420f000200010101fc000050000177fc40420f00fc40420f0001000000004b746865206f7574636f6d6520697320756e6b6e6f776e3a207468652072756e206973206174206d6f7374206f6e63652c20616e642069747320657865637574696f6e20776173206c6f7374
    "#]].assert_eq(&(active + &bytes_of(&it, Key::History(push.run))));
}

#[test]
fn tasktracker_is_not_purged_while_its_run_is_out_of_contact() {
    let (mut it, push) = out_of_contact(plain_job("a"));
    let has_tracker = |it: &Fixture| it.rows().iter().any(|(key, _)| matches!(key, Key::Tracker(..)));
    it.now = it.now + it.machine.tables().meta().limits.offline_kept + Millis::new(1);
    it.run(Command::Expire);
    assert!(has_tracker(&it));
    reclaim(&mut it, &push);
    it.run(Command::Expire);
    assert!(!has_tracker(&it));
}

#[test]
fn restore_ends_the_run_with_an_unknown_outcome() {
    let (mut it, push) = out_of_contact(plain_job("a"));
    let mut restore = Restore::new(it.now + Millis::from_secs(60), MissedPolicy::Skip);
    while restore.step(&mut it.machine).unwrap() {}
    let row = it.ended(push.run);
    assert_eq!((row.final_state, row.extension.outcome_unknown), (FinalState::Dead, true));
}
