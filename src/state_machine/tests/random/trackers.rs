//! Generates the commands for TaskTrackers and their executions: sessions, flow control, dispatch,
//! completion, reclaims and business logs.

use raftsman_domain::http_request::HTTP_KIND;
use raftsman_domain::{
    Action, Actor, BizLogLevel, BizLogLine, ErrorOrigin, ExecutionId, Identity, Kind, Millis, NodeGroup,
    Outcome, Principal, RequestId, RunId, SessionId, Timestamp,
};

use super::{Simulation, group};
use crate::Envelope;
use crate::schema::command::{
    BizLog, Command, Complete, Completion, Dispatch, Drain, ExecutionLines, Fingerprint, OfflineReason,
    PauseQueue, Reclaim, ReclaimReason, RequestKey, ResumeQueue, RunClass, SetSlots, TrackerOffline,
    TrackerOnline, Undrain,
};
use crate::schema::extension::CompletionExtension;
use crate::schema::level::EXTENSIONS;
use crate::schema::level::Rule;
use crate::tests::model::State;

impl Simulation {
    /// Gives some of the pause, drain and concurrency commands a request id that may be reused.
    pub(super) fn envelope(&mut self, command: Command) -> Envelope {
        use Command::{Drain, PauseQueue, ResumeQueue, SetSlots, Undrain};
        let controls_flow =
            matches!(command, PauseQueue(_) | ResumeQueue(_) | Drain(_) | Undrain(_) | SetSlots(_));
        if !controls_flow || !self.dedup_rng.one_in(3) {
            return command.into();
        }
        let id = RequestId::new(format!("once{}", self.dedup_rng.below(40))).unwrap();
        let fingerprint = Fingerprint::of("held", format!("{command:?}").as_bytes());
        let envelope = Envelope::from(command).with_request(RequestKey::Id { id, fingerprint });
        let actor = Actor { who: Principal::Owner, from: "::1".into() };
        if self.dedup_rng.one_in(2) { envelope.with_actor(actor) } else { envelope }
    }

    pub(super) fn flow_control_command(&mut self) -> Command {
        let known: Vec<(NodeGroup, Identity)> = self.model.trackers.keys().cloned().collect();
        let rng = &mut self.rng;
        let unknown = (group(rng), Identity::new("w9").unwrap());
        let (node_group, identity) = rng.pick(&known).unwrap_or(unknown);
        let (by, reason) = ("ann".to_owned(), "why".to_owned());
        match rng.below(48) {
            0 => Command::PauseQueue(PauseQueue { node_group: group(rng), by, reason, until: None }),
            1..=13 => Command::ResumeQueue(ResumeQueue { node_group: group(rng) }),
            14 => Command::Drain(Drain { node_group, identity, by, reason, leave: rng.one_in(2) }),
            15..=29 => Command::Undrain(Undrain { node_group, identity }),
            30 => Command::Undrain(Undrain { node_group, identity: Identity::new("w9").unwrap() }),
            _ => {
                let slots = (!rng.one_in(3)).then(|| rng.below(7) as u32);
                Command::SetSlots(SetSlots { node_group, identity, slots })
            }
        }
    }

    fn session(&mut self) -> SessionId {
        let sessions: Vec<SessionId> = self.model.trackers.values().map(|it| it.session).collect();
        self.rng.pick(&sessions).unwrap_or_default()
    }

    pub(super) fn dispatch(&mut self) -> Command {
        let dispatch = Dispatch { session: self.session(), runs_max: self.rng.below(6) as u32, only: None };
        match dispatch.runs_max {
            3 if self.level >= EXTENSIONS => {
                Command::Dispatch(Dispatch { only: Some(RunClass::Ordinary), ..dispatch })
            }
            5 if self.level >= EXTENSIONS => {
                Command::Dispatch(Dispatch { only: Some(RunClass::SuspectedPoison), ..dispatch })
            }
            _ => Command::Dispatch(dispatch),
        }
    }

    fn executing(&self) -> Vec<(ExecutionId, RunId)> {
        let mut executing = Vec::new();
        for (job, it) in &self.model.jobs {
            for (number, run) in &it.runs {
                if let State::Executing(execution, _) = run.state {
                    executing.push((execution, RunId { job: *job, number: *number }));
                }
            }
        }
        executing
    }

    /// Picks an execution: usually a current one, sometimes an old one, and rarely one that never existed.
    pub(super) fn execution(&mut self) -> (ExecutionId, RunId) {
        let from = if self.rng.one_in(4) { self.executions.clone() } else { self.executing() };
        self.rng.pick(&from).unwrap_or_default()
    }

    pub(super) fn some_executions(&mut self) -> Vec<ExecutionId> {
        (0..=self.rng.below(2)).map(|_| self.execution().0).collect()
    }

    pub(super) fn complete(&mut self) -> Command {
        let results = (0..=self.rng.below(4)).map(|_| {
            let (execution, run) = self.execution();
            let rng = &mut self.rng;
            use Action::{ExecuteException, ExecuteFailed, ExecuteLater, ExecuteSuccess};
            let action =
                rng.choose(&[ExecuteSuccess, ExecuteSuccess, ExecuteFailed, ExecuteLater, ExecuteException]);
            let retry_after = rng.one_in(4).then(|| Millis::new(rng.below(900)));
            let outcome = Outcome { action, result: bytes::Bytes::new(), error: String::new(), retry_after };
            let resent = rng.one_in(4);
            // The origin follows from the execution, so that it draws no number and every seed keeps its history.
            let line = (execution.as_u64() % 3) as u32;
            let origin =
                ErrorOrigin { type_name: "E".into(), file: "f".into(), function: String::new(), line };
            let has_origin = line > 0 && Rule::FailuresGroupByOrigin.applies_at(self.level);
            let extension = CompletionExtension {
                error_origin: has_origin.then(|| origin.into()),
                ..CompletionExtension::default()
            };
            Completion { execution, run, outcome, resent, extension }
        });
        Command::Complete(Complete { results: results.collect() })
    }

    pub(super) fn online(&mut self) -> Command {
        let held_executions = self.some_executions();
        let rng = &mut self.rng;
        let idle = || NodeGroup::new("idle").unwrap();
        let node_group = if rng.one_in(15) { idle() } else { group(rng) };
        let identity = Identity::new(rng.choose(&["w1", "w2", "w3"])).unwrap();
        let (incarnation, capacity) = (rng.below(3), rng.choose(&[0, 1, 3, 9, 9]));
        // A third of the TaskTrackers do not name the kind of requests, and most of those take all kinds.
        let kinds = match (rng.one_in(3), incarnation) {
            (true, 0) => vec!["a"],
            (true, _) => Vec::new(),
            (false, _) => vec!["a", HTTP_KIND],
        };
        let mut kinds: Vec<Kind> = kinds.into_iter().map(|kind| Kind::new(kind).unwrap()).collect();
        if self.setup.mix >= super::Mix::FailureHandlers && !kinds.is_empty() && rng.one_in(3) {
            kinds.push(Kind::new(super::failure_handlers::HANDLER_KIND).unwrap());
        }
        Command::TrackerOnline(TrackerOnline {
            node_group,
            identity,
            incarnation,
            capacity,
            kinds,
            held_executions,
            extension: Default::default(),
            labels: None,
        })
    }

    pub(super) fn offline(&mut self) -> Command {
        Command::TrackerOffline(TrackerOffline { session: self.session(), reason: OfflineReason::Silent })
    }

    pub(super) fn reclaim(&mut self) -> Command {
        use ReclaimReason::{TimedOut, TrackerSilent, Unknown};
        let reason = self.rng.choose(&[Unknown, Unknown, TrackerSilent, TimedOut]);
        Command::Reclaim(Reclaim { executions: self.some_executions(), reason })
    }

    pub(super) fn biz_log(&mut self) -> Command {
        let (execution, _) = self.execution();
        let line = |text: u64| BizLogLine {
            at: Timestamp::ZERO,
            level: BizLogLevel::Info,
            text: "x".repeat(text as usize),
        };
        let lines = (0..self.rng.below(4)).map(|_| line(self.rng.below(40_000))).collect();
        let first = self.rng.below(6);
        Command::BizLog(BizLog { lines: vec![ExecutionLines { execution, first, lines }] })
    }
}
