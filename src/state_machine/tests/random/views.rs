//! Formats the state machine and the reference model as text in the same layout, so that the two can be
//! compared line by line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Bound;

use raftsman_domain::{JobId, SessionId};

use crate::schema::pause::ClusterPause;
use crate::schema::row::{ActiveState, FeedbackState, NodeEvent, Recurrence, Row};
use crate::tests::alarm_model;
use crate::tests::model::pauses::Pauses;
use crate::tests::model::{Model, State, Upcoming};
use crate::{Key, StateMachine};
use raftsman_domain::Timestamp;

/// Returns the lines that occur in only one of the two texts.
pub(super) fn differing_lines(machine: &str, model: &str) -> String {
    let only = |a: &str, b: &str, source| {
        let others: BTreeSet<&str> = b.lines().collect();
        let lines = a.lines().filter(|line| !others.contains(line));
        lines.fold(String::new(), |text, line| text + &format!("{source}: {line}\n"))
    };
    only(machine, model, "machine") + &only(model, machine, "model")
}

/// Returns all rows except the meta row, which each state machine writes at different times.
pub(super) fn rows(machine: &StateMachine) -> Vec<(Key, Row)> {
    let end = Key::end();
    let rows = machine.tables().scan(Bound::Included(&Key::Job(JobId::default())), &end);
    rows.map(|row| row.unwrap()).collect()
}

/// Formats the model's jobs, recurrences, runs and TaskTrackers as text.
pub(super) fn view_of_model(model: &Model) -> String {
    let mut text = String::new();
    for (id, job) in &model.jobs {
        let (revision, suspended) = (job.revision, job.suspended);
        writeln!(text, "{id} rev {revision} suspended {suspended} active {}", job.is_active()).unwrap();
        if let Some(recurrence) = &job.recurrence {
            let settled = recurrence.settled.as_millis();
            let next = match &recurrence.next {
                Upcoming::Planned { ahead, ended } => {
                    format!("{ahead:?} ended {ended} stalled {} {:?}", recurrence.stalled, recurrence.resumed)
                }
                Upcoming::Interval { next, remaining, .. } => format!("{next:?} left {remaining:?}"),
                Upcoming::Stopped { restart } => format!("stopped {restart}"),
            };
            writeln!(text, "  settled {settled} live {} {next}", job.active_runs()).unwrap();
        }
        for (number, run) in &job.runs {
            let state = match &run.state {
                State::Waiting(until) => format!("waiting {until:?}"),
                State::Ready => "ready".into(),
                State::Suspended(until) => format!("suspended {until:?}"),
                State::Executing(execution, session) => format!("executing {execution} {session}"),
                State::Ended(final_state, at) => format!("ended {final_state:?} {at:?}"),
            };
            let counts = (run.executions, run.retries, run.reclaims);
            let stop = run.stop.filter(|_| run.is_active());
            writeln!(
                text,
                "  {number} {:?} {} {} {counts:?} {stop:?} {state}",
                run.due, run.revision, run.manual
            )
            .unwrap();
            let rerun = (run.retry.planned, run.retry.retried_by, run.retry.dismissed, run.origin_line);
            writeln!(text, "  {id}/{number} {rerun:?}").unwrap();
        }
    }
    for ((group, identity), it) in &model.trackers {
        let overrides = (it.drained, it.slots);
        writeln!(text, "{group}/{identity} {} {} {} {overrides:?}", it.session, it.online, it.capacity)
            .unwrap();
    }
    for (group, it) in model.feedback.iter().filter(|(_, it)| it.created > 0) {
        let removed = (it.acknowledged, it.dropped, it.expired, it.discarded);
        writeln!(text, "feedback {group} {} {} {} {removed:?}", it.created, it.pending(), it.dead()).unwrap();
        for (run, it) in &it.items {
            writeln!(text, "feedback {group} {run} {:?} {} {:?}", it.final_state, it.tries, it.next_try)
                .unwrap();
        }
    }
    for (at, (group, identity), session, connected) in &model.events {
        writeln!(text, "event {at} {group}/{identity} {session} connected {connected}").unwrap();
    }
    text + &format!("{:?}\n{:?}\n", model.pauses, model.outbox_rows) + &model.alarms.view()
}

/// Formats the state machine's rows like [`view_of_model`].
pub(super) fn view_of_machine(machine: &StateMachine) -> String {
    let mut jobs = BTreeMap::<JobId, (String, String, BTreeMap<u64, String>)>::new();
    let mut active = Vec::new();
    let (mut trackers, mut feedback) = (String::new(), String::new());
    let mut pauses = Pauses::default();
    let mut outbox_rows = BTreeMap::new();
    for (key, row) in rows(machine) {
        match (key, row) {
            (Key::Job(id), Row::Job(row)) => {
                let suspended = row.suspended.is_some();
                jobs.entry(id).or_default().0 = format!("{id} rev {} suspended {suspended}", row.revision)
            }
            (Key::Periodic(id), Row::Periodic(row)) => {
                let next = match &row.recurrence {
                    Recurrence::Planned { ahead, ended, stalled } => {
                        format!("{ahead:?} ended {ended} stalled {stalled} {:?}", row.resumed)
                    }
                    Recurrence::Grid { next, remaining, .. } => format!("{next:?} left {remaining:?}"),
                    Recurrence::Stopped { restart } => format!("stopped {restart}"),
                };
                active.push(id);
                let settled = row.settled.as_millis();
                jobs.entry(id).or_default().1 =
                    format!("  settled {settled} live {} {next}\n", row.active_runs);
            }
            (Key::Active(run), Row::Active(live)) => {
                active.push(run.job);
                let state = match &live.state {
                    ActiveState::Waiting { until } => format!("waiting {until:?}"),
                    ActiveState::Ready { .. } => "ready".into(),
                    ActiveState::Suspended { until } => format!("suspended {until:?}"),
                    ActiveState::Executing { execution, session, .. } => {
                        format!("executing {execution} {session}")
                    }
                    ActiveState::Parent(_) => unreachable!("the model has no workflows"),
                };
                let counts = (live.executions, live.retries, live.reclaims);
                let (due, revision, manual, stop) = (live.due, live.revision, live.manual, live.stop);
                let text = format!("{due:?} {revision} {manual} {counts:?} {stop:?} {state}");
                let text = format!(
                    "{text}\n  {run} {:?}",
                    (live.extension.planned, None::<u64>, false, None::<u32>)
                );
                jobs.entry(run.job).or_default().2.insert(run.number, text);
            }
            (Key::History(run), Row::History(it)) => {
                let counts = (it.executions, it.retries, it.reclaims);
                let state = format!("ended {:?} {:?}", it.final_state, it.ended);
                let text = format!("{:?} {} {} {counts:?} None {state}", it.due, it.revision, it.manual);
                let origin_line = it.extension.error_origin.as_ref().map(|origin| origin.line);
                let rerun =
                    (it.extension.planned, it.extension.retried_by, it.extension.dismissed, origin_line);
                let text = format!("{text}\n  {run} {rerun:?}");
                jobs.entry(run.job).or_default().2.insert(run.number, text);
            }
            (Key::Tracker(group, identity), Row::Tracker(it)) => {
                let overrides = (it.drained.as_ref().map(|drained| drained.leave), it.slots);
                let (session, online) = (it.session, it.is_online());
                writeln!(trackers, "{group}/{identity} {session} {online} {} {overrides:?}", it.capacity)
                    .unwrap();
            }
            (Key::FeedbackGroup(group), Row::FeedbackGroup(it)) => {
                let removed = (it.acknowledged, it.dropped, it.expired, it.discarded);
                writeln!(feedback, "feedback {group} {} {} {} {removed:?}", it.created, it.pending, it.dead)
                    .unwrap();
            }
            (Key::Feedback(group, run), Row::Feedback(it)) => {
                let next_try = match it.state {
                    FeedbackState::Pending { next_try } => Some(next_try),
                    FeedbackState::Dead { .. } => None,
                };
                writeln!(feedback, "feedback {group} {run} {:?} {} {next_try:?}", it.final_state, it.tries)
                    .unwrap();
            }
            (Key::NodeEvent(_), Row::NodeEvent(it)) => {
                let (group, connected) = (it.node_group.unwrap(), it.event == NodeEvent::Online);
                let session = SessionId::from_u64(it.id);
                writeln!(trackers, "event {} {group}/{} {session} connected {connected}", it.at, it.identity)
                    .unwrap();
            }
            (Key::Paused(group), Row::Paused(it)) => {
                _ = pauses.groups.insert(group, it.until().unwrap_or(Timestamp::MAX))
            }
            (Key::ClusterPause(ClusterPause::Groups), Row::Paused(it)) => {
                pauses.all = Some((it.until().unwrap_or(Timestamp::MAX), it.extension.resumed_groups));
            }
            (Key::Suspension(job), Row::Paused(it)) => {
                pauses.jobs.extend(it.until().map(|until| (job, until)))
            }
            (Key::OutboxRow(row), Row::OutboxRow(state)) => _ = outbox_rows.insert(row, state),
            _ => {}
        }
    }
    let mut text = String::new();
    // A deleted job leaves rows behind for a while, but they are not visible.
    for (id, (head, recurrence, runs)) in jobs.into_iter().filter(|(_, (head, _, _))| !head.is_empty()) {
        writeln!(text, "{head} active {}", active.contains(&id)).unwrap();
        text += &recurrence;
        runs.iter().for_each(|(number, run)| writeln!(text, "  {number} {run}").unwrap());
    }
    text + &trackers + &feedback + &format!("{pauses:?}\n{outbox_rows:?}\n") + &alarm_model::view_of(machine)
}
