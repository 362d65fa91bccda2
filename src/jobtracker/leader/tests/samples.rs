//! Tests how the TaskTrackers' samples are gathered into log entries.

use raftsman_domain::Timestamp;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::stats::TrackerStats;

use super::Term;
use crate::session_messages::{FromTracker, Sample, ToTracker};

fn send_sample(term: &mut Term, stream: u64, number: u64) {
    let sample = Sample { number, minute: Timestamp::ZERO, stats: TrackerStats::default() };
    term.receive(stream, FromTracker::Samples(vec![sample]));
}

/// Commits entries at a second of the first minute, and returns the number of samples in each entry that has any.
fn commit_at(term: &mut Term, second: u64) -> Vec<usize> {
    term.at = Timestamp::from_millis(second * 1_000);
    let samples =
        |command: &Command| if let Command::Stats(stats) = command { stats.trackers.len() } else { 0 };
    let entries = std::iter::from_fn(|| term.commit_entry());
    entries.map(|commands| commands.iter().map(samples).sum::<usize>()).filter(|count| *count > 0).collect()
}

#[test]
fn samples_of_the_start_of_a_minute_share_one_entry() {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    for second in 1..=12 {
        send_sample(&mut term, stream, second);
        assert_eq!(commit_at(&mut term, second), [0; 0]);
    }
    let mut acknowledged = || {
        let messages = std::iter::from_fn(|| inbox.try_recv().ok());
        messages.filter(|message| matches!(message, ToTracker::SamplesAck(_))).count()
    };
    assert_eq!(acknowledged(), 0, "the TaskTracker keeps what a new leader would lack");
    assert_eq!(commit_at(&mut term, 20), [12]);
    assert_eq!(acknowledged(), 12);

    send_sample(&mut term, stream, 13);
    assert_eq!(commit_at(&mut term, 21), [1], "a late sample does not wait for the next minute");
}

#[test]
fn last_sample_of_a_leaving_tasktracker_is_not_held() {
    let mut term = Term::begin();
    let (stream, _inbox) = term.hello(&[]);
    term.commit();
    send_sample(&mut term, stream, 1);
    term.receive(stream, FromTracker::Left { highest_started: None });
    assert_eq!(commit_at(&mut term, 2), [1]);
}

#[test]
fn held_samples_are_limited() {
    let mut term = Term::begin();
    let (stream, _inbox) = term.hello(&[]);
    term.commit();
    (1..=1_030).for_each(|number| send_sample(&mut term, stream, number));
    assert_eq!(commit_at(&mut term, 2), [1_024]);
}
