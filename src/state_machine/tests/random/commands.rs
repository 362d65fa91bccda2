//! Chooses the commands of each log entry, and generates request keys and the commands for limits, group
//! deletion, statistics and alarms.

use raftsman_domain::{
    AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, ClientId, Identity, Millis, NodeGroup, Position,
    RequestId, Timestamp,
};

use super::{EXPIRES, Simulation, group};
use crate::schema::alarm::{AlarmReading, AlarmTransition};
use crate::schema::command::{
    AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, ClientOpen, Command, DeleteGroup, Fingerprint,
    GroupSample, JobTrackerSample, OfflineReason, RequestKey, Return, SetAlarms, SetLimits, SilenceAlarm,
    Stats, TrackerOffline, TrackerSample,
};
use crate::schema::limits::Limits;

impl Simulation {
    pub(super) fn commands(&mut self) -> Vec<Command> {
        match self.rng.below(108) {
            0..=3 => vec![self.update(), self.dispatch()],
            4..=21 => {
                let submit = self.submit();
                if self.rng.one_in(2) { vec![submit, self.dispatch()] } else { vec![submit] }
            }
            22..=41 => vec![Command::Tick, self.dispatch()],
            42..=57 => vec![self.complete(), self.dispatch()],
            58..=61 => [vec![self.complete()], self.feedback()].concat(),
            62..=67 => vec![self.plan()],
            68..=71 => vec![self.cancel()],
            72..=75 => vec![self.online()],
            76 => vec![self.offline()],
            77..=80 => {
                let (executions, started) = (self.some_executions(), self.rng.one_in(2));
                vec![Command::Return(Return { executions, started })]
            }
            81 | 82 => vec![self.reclaim()],
            83..=85 => vec![self.terminate()],
            86..=88 => vec![self.retry()],
            89 | 90 => vec![Command::Expire; EXPIRES],
            91 => vec![self.limits()],
            92 => vec![self.flow_control_command(), self.flow_control_command(), self.dispatch()],
            93 => vec![Command::ClientOpen(ClientOpen { identity: Identity::new("c").unwrap() })],
            94 => self.delete_group(),
            95 => vec![self.biz_log()],
            96 => vec![self.stats()],
            97..=100 => vec![Command::suspend(self.on_job())],
            101 => vec![Command::trigger(self.on_job())],
            102 => vec![self.resume()],
            103 if self.rng.one_in(2) => vec![Command::Delete(self.on_job())],
            103 => vec![self.resume()],
            104 => self.feedback(),
            _ => {
                vec![Command::Tick, self.plan(), Command::Tick, self.dispatch(), self.cancel(), self.submit()]
            }
        }
    }

    pub(super) fn request(&mut self) -> RequestKey {
        let clients: Vec<ClientId> = self.model.clients.keys().copied().collect();
        match (self.rng.below(6), self.rng.pick(&clients)) {
            (0, _) => {
                let id = format!("r{}", self.rng.below(20));
                RequestKey::Id { id: RequestId::new(id).unwrap(), fingerprint: self.fingerprint() }
            }
            (1..=3, Some(client)) => {
                let high = self.memory.log.len() as u64;
                let sequence = match self.rng.below(20) {
                    0 => high + 3000,
                    1..=6 => self.rng.below(high + 1),
                    _ => high,
                };
                RequestKey::Session { client, sequence, fingerprint: self.fingerprint() }
            }
            (4, _) if self.rng.one_in(9) => RequestKey::Session {
                client: ClientId(Position::new(9, 9)),
                sequence: 1,
                fingerprint: self.fingerprint(),
            },
            _ => RequestKey::None,
        }
    }

    /// Returns one of two fingerprints, so that a key is reused both for the same request and for a different
    /// one.
    fn fingerprint(&mut self) -> Fingerprint {
        Fingerprint::of("call", &[u8::from(self.rng.one_in(2))])
    }

    fn limits(&mut self) -> Command {
        let rng = &mut self.rng;
        let minute = Millis::from_secs(60);
        let limits = Limits {
            reclaims_max: rng.choose(&[0, 1, 2, 5, 2000]),
            finished_kept: Millis::new(rng.choose(&[5000, 60_000, 9_000_000])),
            request_window: minute,
            client_kept: minute,
            offline_kept: minute,
            feedback_max: rng.choose(&[0, 2, 5, 100]),
            feedback_kept: Millis::new(rng.choose(&[20_000, 300_000, 9_000_000])),
            feedback_tries_max: rng.choose(&[1, 2, 3, 20]),
            job_log_kept: Millis::new(rng.choose(&[5000, 9_000_000])),
            job_log_bytes_max: rng.choose(&[0, 90_000, 1 << 30]),
            node_events_kept: Millis::new(rng.choose(&[30_000, 9_000_000])),
            node_events_max: rng.choose(&[3, 10, 100]),
            stats_kept: Millis::from_secs(rng.choose(&[60, 600, 259_200])),
            stats_rows_max: rng.choose(&[3, 10, 1_000_000]),
            audit_kept: Millis::new(rng.choose(&[30_000, 9_000_000])),
            audit_max: rng.choose(&[3, 10, 100]),
            ..Limits::default()
        };
        let others = Limits { finished_runs_max: 77, ..limits };
        Command::SetLimits(SetLimits {
            limits,
            expected: (limits.reclaims_max == 1).then(|| Box::new(others)),
        })
    }

    /// Generates a group deletion. The group is usually in use. For the group `idle`, a TaskTracker goes
    /// offline first.
    fn delete_group(&mut self) -> Vec<Command> {
        let group = NodeGroup::new(self.rng.choose(&["trade", "stock", "idle", "idle", "nobody"])).unwrap();
        let idle = self.model.trackers.iter().find(|((of, _), _)| *of == group && of.as_str() == "idle");
        let leaves = idle.filter(|(_, it)| it.online).map(|(_, it)| {
            Command::TrackerOffline(TrackerOffline { session: it.session, reason: OfflineReason::Left })
        });
        leaves.into_iter().chain([Command::DeleteGroup(DeleteGroup { node_group: group })]).collect()
    }

    fn stats(&mut self) -> Command {
        let now = self.model.now;
        let rng = &mut self.rng;
        let groups = (0..rng.below(3)).map(|_| GroupSample {
            node_group: group(rng),
            waiting: 1,
            ready: 2,
            executing: 3,
            oldest_ready: Millis::new(4),
            wait: Default::default(),
            run: Default::default(),
            cron_lateness: Default::default(),
        });
        let groups = groups.collect();
        let trackers = (0..rng.below(9)).map(|_| {
            let (node_group, identity) = (group(rng), rng.choose(&["w1", "w2", "w3"]));
            let minute = now + Millis::new(rng.below(90_000)) - Millis::new(rng.below(2_000_000));
            let identity = Identity::new(identity).unwrap();
            TrackerSample { minute, node_group, identity, stats: Default::default() }
        });
        let trackers = trackers.collect();
        let name = Identity::new(rng.choose(&["n1", "n2"])).unwrap();
        let jobtrackers = vec![JobTrackerSample { name, stats: Default::default() }];
        Command::Stats(Stats { groups, trackers, jobtrackers })
    }

    pub(super) fn alarm(&mut self) -> Command {
        let (at, rng) = (Timestamp::from_millis(self.at), &mut self.alarm_rng);
        let rule = rng.choose(&[AlarmRule::DeadRun, AlarmRule::BacklogAge]);
        let subject = AlarmSubject::new(rng.choose(&["trade", "stock"])).unwrap();
        let target = AlarmTarget::new(rng.choose(&["ops", "mail"])).unwrap();
        match rng.below(6) {
            0 => {
                let subject = rng.one_in(2).then_some(subject);
                let until = rng.one_in(2).then(|| at + Millis::new(rng.below(9_000)));
                let by = Identity::new("c").unwrap();
                Command::SilenceAlarm(SilenceAlarm { rule, subject, until, by })
            }
            1 | 2 => {
                let known = self.model.alarms.id_of(rule, &subject).unwrap_or_default();
                let event = rng.choose(&[AlarmTransition::Raised, AlarmTransition::Recovered]);
                let items = AlarmDelivery { rule, subject, id: known, target, transition: event };
                Command::AlarmsNotified(AlarmsNotified::new(vec![items]))
            }
            choice => {
                let (value, text) = (rng.below(9) as i64, String::new());
                let reading = AlarmReading { severity: AlarmSeverity::Warning, value, threshold: 5, text };
                let to = if choice == 3 { AlarmState::Recovered } else { AlarmState::Raised(reading) };
                Command::SetAlarms(SetAlarms { changes: vec![AlarmChange { rule, subject, to }] })
            }
        }
    }
}
