//! A seeded test of delivery with flapping alarms, silences, outages of receivers and changes of the leader. It connects
//! the state machine, the queue and the schedules, and judges only what the receivers get.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use raftsman_domain::{AlarmId, AlarmRule, AlarmSeverity, Clock as _, Millis, SystemClock};
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::alarm::AlarmReading;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState, SetAlarms, SilenceAlarm};
use raftsman_state_machine::schema::job_alarm::SetJobAlarms;
use raftsman_state_machine::schema::target::{TargetFormat, TargetRoute, TargetRow, WriteOnly};
use raftsman_state_machine::{Command, LogEntry, ReadRows};

use super::super::notification::tests::{job_failure, source};
use super::super::schedule::Schedule;
use super::super::{SendError, progress};
use super::*;
use crate::node_state::alarm_targets::Origin;

const SEEDS: u64 = 20;
const STEPS: usize = 500;
const RULES: [AlarmRule; 2] = [AlarmRule::BacklogAge, AlarmRule::JobFailed];
/// A few steps are enough to exceed the hour for which a cluster without the queue reports an alarm.
const STEP: Millis = Millis::from_secs(300);

#[test]
fn every_failure_and_recovery_reaches_every_target_in_order() {
    let mut cases = BTreeMap::new();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut world = World::new(seed);
        (0..STEPS).for_each(|_| world.step());
        world.settle();
        world.check();
        world.cases.into_iter().for_each(|case| *cases.entry(case).or_insert(0) += 1);
    }
    for case in ["summary", "duplicate", "silenced occasion", "held recovery", "stale cleanup"] {
        assert!(cases.get(case) >= Some(&5), "too few runs reached the case {case:?}: {cases:?}");
    }
}

struct World {
    rng: fastrand::Rng,
    fixture: Fixture,
    now: Timestamp,
    started: Instant,
    alarms: [Alarm; 2],
    receivers: [Receiver; 2],
    /// A cleanup that was computed earlier and has not been applied yet.
    cleanup: Option<Command>,
    cases: BTreeSet<&'static str>,
}

/// The history of one alarm, kept independently of the tables.
#[derive(Default)]
struct Alarm {
    /// Each occasion, and whether one silence has covered it so far.
    occasions: Vec<(AlarmId, bool)>,
    is_raised: bool,
    is_silenced: bool,
}

struct Receiver {
    target: Target,
    is_down: bool,
    schedule: Schedule,
    /// The rest of the round in progress.
    round: Vec<Notification>,
    received: Vec<Notification>,
}

impl World {
    fn new(seed: u64) -> World {
        let receiver = |name: &str| {
            let (url, secret, route) = (WriteOnly::default(), WriteOnly::default(), TargetRoute::default());
            let settings =
                TargetRow { format: TargetFormat::Webhook, url, secret, recipients: Vec::new(), route };
            let target = Target { name: name.parse().unwrap(), settings, origin: Origin::Stored };
            Receiver {
                target,
                is_down: false,
                schedule: Schedule::default(),
                round: Vec::new(),
                received: Vec::new(),
            }
        };
        World {
            rng: fastrand::Rng::with_seed(seed),
            fixture: Fixture::new().checked_at_the_end(),
            now: Timestamp::from_millis(1),
            started: SystemClock.monotonic(),
            alarms: Default::default(),
            receivers: ["chat", "pager"].map(receiver),
            cleanup: None,
            cases: BTreeSet::new(),
        }
    }

    fn step(&mut self) {
        self.now = self.now + STEP;
        let one = self.rng.usize(..2);
        match self.rng.u32(..100) {
            0..40 => self.flap(one),
            40..44 => self.toggle_silence(one),
            44..46 => self.receivers[one].is_down ^= true,
            46..48 => self.change_leader(),
            48..56 => self.clean_up(),
            56..58 => self.apply(Command::Expire),
            _ => {
                let is_recorded = self.rng.u32(..12) > 0;
                self.deliver(one, is_recorded);
            }
        }
    }

    /// Ends all alarms, silences and outages, and delivers what is left.
    fn settle(&mut self) {
        for one in 0..2 {
            self.now = self.now + STEP;
            self.receivers[one].is_down = false;
            if self.alarms[one].is_raised {
                self.flap(one);
            }
            if self.alarms[one].is_silenced {
                self.toggle_silence(one);
            }
        }
        self.change_leader();
        (0..60).for_each(|turn| self.deliver(turn % 2, true));
        (0..2).for_each(|_| self.clean_up());
    }

    fn flap(&mut self, one: usize) {
        let reading =
            AlarmReading { severity: AlarmSeverity::Warning, value: 1, threshold: 1, text: "bad".into() };
        let to = if self.alarms[one].is_raised { AlarmState::Recovered } else { AlarmState::Raised(reading) };
        let (rule, subject) = (RULES[one], ["trade", "reports/ledger"][one].parse().unwrap());
        let change = AlarmChange { rule, subject, to };
        let key = Key::Alarm(rule, change.subject.clone());
        self.apply(if rule.is_about_jobs() {
            let job = job_failure("ledger", "", &[]).alarm.row.extension.job.as_deref().cloned();
            Command::SetJobAlarms(SetJobAlarms { changes: vec![(change, job)] })
        } else {
            Command::SetAlarms(SetAlarms { changes: vec![change] })
        });
        let alarm = &mut self.alarms[one];
        alarm.is_raised ^= true;
        if alarm.is_raised {
            let Some(Row::Alarm(row)) = self.fixture.machine.tables().get(&key).unwrap() else {
                panic!("no alarm")
            };
            alarm.occasions.push((row.id, alarm.is_silenced));
        }
    }

    fn toggle_silence(&mut self, one: usize) {
        let alarm = &mut self.alarms[one];
        alarm.is_silenced ^= true;
        if alarm.is_raised {
            alarm.occasions.last_mut().unwrap().1 = false;
        }
        let until = alarm.is_silenced.then_some(Timestamp::MAX);
        let by = "ann".parse().unwrap();
        self.apply(Command::SilenceAlarm(SilenceAlarm { rule: RULES[one], subject: None, until, by }));
    }

    /// The next leader has only the tables.
    fn change_leader(&mut self) {
        self.cleanup = None;
        for receiver in &mut self.receivers {
            (receiver.schedule, receiver.round) = (Schedule::default(), Vec::new());
        }
    }

    fn clean_up(&mut self) {
        if let Some(command) = self.cleanup.take() {
            self.cases.insert("stale cleanup");
            self.apply(command);
        }
        let recipients =
            self.receivers.each_ref().map(|it| Recipient { target: &it.target, since: Timestamp::ZERO });
        let queue = self.queue();
        let finished = queue.finished((&recipients, self.now), &AlarmOptions::default(), self.now);
        self.cleanup = progress::finish_command(&finished);
    }

    /// Sends one message. If its delivery is not recorded, the leader has failed in between.
    fn deliver(&mut self, one: usize, is_recorded: bool) {
        let (queue, now) = (self.queue(), self.started + Duration::from_millis(self.now.as_millis()));
        let receiver = &mut self.receivers[one];
        if receiver.round.is_empty() {
            let recipient = Recipient { target: &receiver.target, since: Timestamp::ZERO };
            let (due, held): (Vec<_>, Vec<_>) = queue
                .pending(recipient, &AlarmOptions::default(), self.now)
                .into_iter()
                .partition(|notification| notification.alarm.silenced_until.is_none());
            if held.first().is_some_and(|first| first.pending.transition == AlarmTransition::Recovered) {
                self.cases.insert("held recovery");
            }
            receiver.round = receiver.schedule.select(due, Duration::ZERO, now);
        }
        let count = self.rng.usize(1..6).min(receiver.round.len());
        let batch: Vec<_> = receiver.round.drain(..count).collect();
        if receiver.is_down {
            receiver.schedule.record_failure(&batch, &SendError::from(anyhow!("503")), now);
            return receiver.round.clear();
        }
        receiver.schedule.record_success(&batch);
        let command = progress::delivery_commands(&receiver.target.name, &batch).pop();
        receiver.received.extend(batch);
        match command {
            Some(command) if is_recorded => self.apply(command),
            Some(_) => self.change_leader(),
            None => {}
        }
    }

    fn check(&mut self) {
        self.fixture.check();
        assert!(self.queue().occasions.is_empty(), "{:#?}", self.queue());
        for receiver in &self.receivers {
            for (rule, alarm) in RULES.into_iter().zip(&self.alarms) {
                let received: Vec<_> = receiver.received.iter().filter(|it| it.alarm.rule == rule).collect();
                check_history(alarm, &received, &mut self.cases);
            }
        }
    }

    fn queue(&self) -> Queue {
        Queue::read(self.fixture.machine.tables(), &AlarmOptions::default(), self.now).unwrap()
    }

    fn apply(&mut self, command: Command) {
        let entry = LogEntry::new(self.now, [command]);
        self.fixture.apply(entry);
    }
}

/// Checks what one receiver got about one alarm, after it has dropped duplicates by their event id.
fn check_history(alarm: &Alarm, received: &[&Notification], cases: &mut BTreeSet<&'static str>) {
    let bodies: Vec<_> = received.iter().map(|it| serde_json::to_value(source().body(it)).unwrap()).collect();
    assert!(bodies.iter().all(|body| body["dedup_key"] == bodies[0]["dedup_key"]));
    let (mut seen, mut events, mut merged) = (BTreeSet::new(), Vec::new(), BTreeMap::new());
    for (notification, body) in received.iter().zip(&bodies) {
        let position = alarm.occasions.iter().position(|(id, _)| *id == notification.alarm.row.id).unwrap();
        if seen.insert(body["event_id"].to_string()) {
            events.push((position, notification.pending.transition));
            if notification.pending.transition == AlarmTransition::Raised {
                merged.insert(position, notification.merged);
            }
        } else {
            cases.insert("duplicate");
        }
    }
    assert!(events.is_sorted_by(|a, b| a < b), "out of order: {events:?}");
    assert!(events.last().is_none_or(|last| last.1 == AlarmTransition::Recovered), "no recovery: {events:?}");
    let last_sent = received.last().map(|last| last.pending.transition);
    assert_ne!(last_sent, Some(AlarmTransition::Raised), "a duplicate reopened the incident");
    let mut missed = 0;
    for (position, (_, is_silenced)) in alarm.occasions.iter().enumerate() {
        match merged.get(&position) {
            Some(count) => {
                assert!(*count >= missed, "occasion {position} counts {count} of {missed}: {events:?}");
                assert!(!is_silenced || *count > 0, "the silenced occasion {position} was sent");
                cases.extend((missed > 0).then_some("summary"));
                missed = 0;
            }
            None if *is_silenced => drop(cases.insert("silenced occasion")),
            None => missed += 1,
        }
    }
    assert_eq!(missed, 0, "the last failures were lost: {events:?}");
}
