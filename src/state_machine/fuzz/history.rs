//! Fuzzes command sequences: for any commands in any order, the invariants must hold and replicas must agree.
//!
//! There are two targets. `log` decodes the input as log entries, so it can reach every decodable command.
//! `history` uses the input to choose commands that refer to existing ids, so that the commands interact.
//!
//! Both run at the newest feature level, unless the last byte of the input selects another one.

mod bulk;
mod job_sets;

use bytes::Bytes;
use raftsman_domain::{
    Action, AlarmId, AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, Backoff, BizLogLevel, BizLogLine,
    ClientId, CronSchedule, DstRule, ErrorOrigin, ExecutionId, Identity, JobId, JobPatch, JobSpec, Kind,
    Millis, MisfirePolicy, NodeGroup, OnConflict, Outcome, RepeatSchedule, RequestId, RunId, Schedule,
    SchedulePatch, SessionId, TaskId, Timestamp,
};

use super::Source;
use crate::fixture::Fixture;
use crate::schema::alarm::{AlarmReading, AlarmTransition};
use crate::schema::codec;
use crate::schema::command::{
    AckFeedback, AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, BizLog, Cancel, ClientOpen,
    Complete, Completion, Dispatch, Drain, ExecutionLines, FeedbackDrop, FeedbackFailed, FeedbackFailure,
    FeedbackRetry, FeedbackSelector, Fingerprint, GroupSample, JobOperation, JobPlan, JobRef, OfflineReason,
    PauseQueue, Plan, Reclaim, ReclaimReason, RequestKey, ResumeQueue, Retry, RetryFrom, RetryTarget, Return,
    SetAlarms, SetLimits, SetSlots, SilenceAlarm, SkippedRange, Stats, Submit, Suspend, Terminate,
    TrackerOffline, TrackerOnline, TrackerSample, Undrain, Update,
};
use crate::schema::extension::CompletionExtension;
use crate::schema::extension::OnlineExtension;
use crate::schema::level::NEWEST;
use crate::schema::limits::{CAPACITY_MAX, FIELDS, Limits};
use crate::schema::pause::{ClusterPause, PauseCluster, ResumeCluster};
use crate::schema::reply::{OperationReply, SubmitReply};
use crate::schema::stats::{Histogram, TrackerStats};
use crate::{Command, Envelope, LogEntry, Reply};

/// The maximum number of entries per input. The invariant check reads all rows after each entry, so longer
/// sequences only cost time.
const ENTRIES_MAX: u64 = 64;
/// The maximum number of commands per entry.
const COMMANDS_MAX: usize = 4;

/// Applies the input as log entries, each preceded by a two-byte length. Returns the size of the resulting
/// rows.
pub fn log(data: &[u8]) -> usize {
    let mut source = Source::new(data);
    let mut fixture = fixture_for(data);
    for index in 1..=ENTRIES_MAX {
        if source.is_empty() {
            break;
        }
        let length = u16::from_le_bytes([source.byte(), source.byte()]);
        let bytes = Bytes::copy_from_slice(source.slice(length.into()));
        let Ok(mut entry) = codec::decode_entry(bytes) else { continue };
        entry.commands.retain(|it| is_proposable(&it.command));
        fixture.apply_at(index, entry);
    }
    fixture.machine.active_bytes()
}

/// Applies commands that the input chooses. A second state machine applies the encoded and decoded entries
/// and must reach the same state. Returns the size of the resulting rows.
pub fn history(data: &[u8]) -> usize {
    let mut source = Source::new(data);
    let (mut fixture, mut replica) = (fixture_for(data), fixture_for(data).checked_at_the_end());
    let (mut known_ids, mut at, mut index) = (KnownIds::default(), 1_000_000, 0);
    while !source.is_empty() && index < ENTRIES_MAX {
        index += 1;
        at = next_time(&mut source, at);
        let first = known_ids.command(&mut source, at);
        let more = source.up_to(COMMANDS_MAX - 1, |source| known_ids.command(source, at));
        let commands = std::iter::once(first).chain(more).collect();
        let entry = LogEntry { at: Timestamp::from_millis(at), commands };
        let stored = codec::decode_entry(codec::encode_entry(&entry))
            .expect("an entry that was just encoded can be decoded");
        fixture.apply(entry).replies.iter().for_each(|reply| known_ids.record_ids(reply));
        replica.apply(stored);
        assert_eq!(fixture.machine.digest(), replica.machine.digest(), "after {:?}", fixture.log.last());
    }
    fixture.machine.active_bytes()
}

/// A last byte of `128 + n` selects level `n`. The byte is not consumed, so it does not shift the other choices.
fn fixture_for(data: &[u8]) -> Fixture {
    crate::use_small_thresholds();
    match data.last().map(|byte| u32::from(byte.saturating_sub(128))) {
        Some(level @ 1..NEWEST) => Fixture::at_level(level),
        _ => Fixture::new(),
    }
}

fn is_proposable(command: &Command) -> bool {
    match command {
        // Replicas trust this command, because only the leader's own search creates it.
        Command::Purge(_) => false,
        // An unsupported level stops a replica on purpose.
        Command::RaiseLevel(raise) => raise.to <= NEWEST,
        _ => true,
    }
}

fn next_time(source: &mut Source<'_>, at: u64) -> u64 {
    match source.byte() {
        step @ 0..=199 => at.saturating_add(u64::from(step) * 10),
        200..=247 => at.saturating_add(source.number().saturating_mul(1000)),
        248..=255 => at.saturating_sub(source.number()),
    }
}

/// The ids that appeared in replies, so that later commands can refer to existing objects.
#[derive(Default)]
struct KnownIds {
    jobs: Vec<JobId>,
    runs: Vec<RunId>,
    executions: Vec<(ExecutionId, RunId)>,
    sessions: Vec<SessionId>,
    clients: Vec<ClientId>,
}

impl KnownIds {
    fn record_ids(&mut self, reply: &Reply) {
        match reply.original() {
            Reply::Submitted(results) => {
                for result in results {
                    if let SubmitReply::Accepted(job) = result {
                        self.jobs.push(*job);
                        self.runs.extend((0..4).map(|number| RunId { job: *job, number }));
                    }
                }
            }
            Reply::Dispatched(started) => {
                self.executions.extend(started.pushes.iter().map(|push| (push.execution, push.run)));
                self.runs.extend(started.pushes.iter().map(|push| push.run));
            }
            Reply::Applied(results) => self.jobs.extend(results.iter().filter_map(|result| result.job)),
            Reply::Online(session) => self.sessions.push(*session),
            Reply::ClientOpened(client) => self.clients.push(*client),
            Reply::Retried(run) | Reply::Operation(OperationReply::Triggered(run)) => self.runs.push(*run),
            Reply::Operation(_)
            | Reply::Done
            | Reply::Updated(_)
            | Reply::Changed(_)
            | Reply::Emitted(_)
            | Reply::Checkpointed(_)
            | Reply::Signalled(_)
            | Reply::Swept(_)
            | Reply::JobsCancelled(_)
            | Reply::Pruned(_)
            | Reply::Cancelled(_)
            | Reply::Terminating(_)
            | Reply::Completed(_)
            | Reply::Rejected(_)
            | Reply::FeedbackMoved(_)
            | Reply::Duplicate(_) => {}
        }
    }

    fn command(&self, source: &mut Source<'_>, at: u64) -> Envelope {
        let choice = source.byte();
        if choice >= 216 {
            return self.job_command(source, choice).into();
        }
        if choice >= 196 {
            return self.job_set_command(source, at).into();
        }
        let command = match choice % 22 {
            0..=2 => Command::Submit(Submit {
                request: self.request(source),
                jobs: source.up_to(3, |source| job(source, at).into()),
                rejected: source.up_to(1, |source| u32::from(source.byte() % 4)),
                outbox: None,
            }),
            3 | 4 => Command::TrackerOnline(TrackerOnline {
                node_group: group(source),
                identity: identity(source),
                incarnation: u64::from(source.byte() % 3),
                capacity: 1 + u32::from(source.byte()) % CAPACITY_MAX,
                kinds: source.up_to(2, kind),
                held_executions: self.executions(source),
                extension: online_extension(source.byte()),
                labels: None,
            }),
            5..=7 => Command::Dispatch(Dispatch {
                session: self.session(source),
                runs_max: source.byte().into(),
                only: None,
            }),
            8..=10 => Command::Complete(Complete { results: source.up_to(3, |source| self.result(source)) }),
            11 => Command::Tick,
            12 => Command::Plan(Plan { jobs: source.up_to(2, |source| self.plan(source, at)) }),
            13 if choice >= 110 => return self.bulk_command(source, at),
            13 => Command::Cancel(Cancel {
                request: self.request(source),
                job: self.job_ref(source),
                reason: String::new(),
                rejects_approval: false,
            }),
            14 => Command::Reclaim(Reclaim {
                executions: self.executions(source),
                reason: source.pick(&[
                    ReclaimReason::TrackerSilent,
                    ReclaimReason::TrackerLeft,
                    ReclaimReason::TrackerRestarted,
                    ReclaimReason::Unknown,
                    ReclaimReason::TimedOut,
                ]),
            }),
            15 => Command::Return(Return { executions: self.executions(source), started: source.flag() }),
            16 => Command::Retry(Retry {
                request: self.request(source),
                target: match source.flag() {
                    true => RetryTarget::Run(self.run(source)),
                    false => RetryTarget::LastDead(self.job_ref(source)),
                },
                reason: String::new(),
                from: RetryFrom::Failure,
            }),
            17 => Command::Terminate(Terminate {
                request: self.request(source),
                run: self.run(source),
                reason: String::new(),
                cleanup: false,
            }),
            18 => self.rare_command(source, at),
            19 => Command::Update(self.update(source, at)),
            20 => return self.flow_control_command(source),
            _ => Command::Expire,
        };
        command.into()
    }

    fn job_command(&self, source: &mut Source<'_>, choice: u8) -> Command {
        let command = JobOperation {
            request: self.request(source),
            job: self.job_ref(source),
            expected_revision: u32::from(source.byte() % 3),
            reason: String::new(),
        };
        match choice % 4 {
            0 if source.flag() => {
                let until = source.flag().then(|| pause_end(source));
                Command::Suspend(Suspend { operation: command, by: "ann".into(), until })
            }
            0 => Command::suspend(command),
            1 => Command::Resume(command),
            2 => Command::trigger(command),
            _ => Command::Delete(command),
        }
    }

    fn rare_command(&self, source: &mut Source<'_>, at: u64) -> Command {
        match source.byte() % 8 {
            0 => Command::ClientOpen(ClientOpen { identity: identity(source) }),
            1 => Command::TrackerOffline(TrackerOffline {
                session: self.session(source),
                reason: source.pick(&[OfflineReason::Silent, OfflineReason::Left, OfflineReason::Replaced]),
            }),
            2 => Command::BizLog(BizLog { lines: source.up_to(2, |source| self.lines(source)) }),
            3 => alarm(source, at),
            4 | 5 => self.feedback(source),
            6 => Command::Stats(Stats {
                groups: source.up_to(2, group_sample),
                trackers: source.up_to(2, |source| tracker_sample(source, at)),
                jobtrackers: Vec::new(),
            }),
            _ => Command::SetLimits(SetLimits {
                limits: limits(source),
                expected: (source.byte() & 1 == 1).then(|| Box::new(limits(source))),
            }),
        }
    }

    fn feedback(&self, source: &mut Source<'_>) -> Command {
        let client_group = group(source);
        match source.byte() % 6 {
            0 | 1 => Command::AckFeedback(AckFeedback { client_group, runs: self.some_runs(source) }),
            2 | 3 => {
                let failure = |run| FeedbackFailure { run, attempt: 1, error: "e".into() };
                let failures = self.some_runs(source).into_iter().map(failure).collect();
                Command::FeedbackFailed(FeedbackFailed { client_group, failures })
            }
            4 => Command::FeedbackRetry(FeedbackRetry {
                client_group,
                selector: self.feedback_selection(source),
            }),
            _ => Command::FeedbackDrop(FeedbackDrop {
                client_group,
                selector: self.feedback_selection(source),
            }),
        }
    }

    fn feedback_selection(&self, source: &mut Source<'_>) -> FeedbackSelector {
        match source.byte() % 3 {
            0 => FeedbackSelector::Runs(self.some_runs(source)),
            1 => FeedbackSelector::Dead,
            _ => FeedbackSelector::Pending,
        }
    }

    fn some_runs(&self, source: &mut Source<'_>) -> Vec<RunId> {
        source.up_to(3, |source| self.run(source))
    }

    fn update(&self, source: &mut Source<'_>, at: u64) -> Update {
        let job = job(source, at);
        let schedule = match job.schedule {
            Schedule::RealTime => SchedulePatch::RealTime,
            Schedule::TriggerTime(at) => SchedulePatch::TriggerTime(at),
            Schedule::Cron(cron) => {
                SchedulePatch::Cron { expression: Some(cron.expression), time_zone: None, dst: None }
            }
            Schedule::Repeat(repeat) => SchedulePatch::Repeat {
                interval: source.flag().then_some(repeat.interval),
                count: source.flag().then_some(repeat.count),
                first: source.flag().then_some(repeat.first),
            },
        };
        let patch = JobPatch {
            node_group: source.flag().then_some(job.node_group),
            kind: source.flag().then_some(job.kind),
            priority: source.flag().then_some(job.priority),
            schedule: source.flag().then_some(schedule),
            retries_max: source.flag().then_some(job.retry.retries_max),
            run_timeout: source.flag().then_some(job.run_timeout),
            start_deadline: source.flag().then_some(job.start_deadline),
            rely_on_previous_cycle: source.flag().then_some(job.rely_on_previous_cycle),
            misfire: source.flag().then_some(job.misfire),
            misfire_after: source.flag().then_some(job.misfire_after),
            need_feedback: source.flag().then_some(job.need_feedback),
            submit_node_group: source.flag().then_some(job.submit_node_group),
            ..JobPatch::default()
        };
        let expected_revision = u32::from(source.byte() % 4);
        let patch = source.flag().then(|| Box::new(patch));
        let (request, job) = (self.request(source), self.job_ref(source));
        Update { request, job, expected_revision, patch, reason: String::new() }
    }

    fn flow_control_command(&self, source: &mut Source<'_>) -> Envelope {
        let command = self.plain_flow_control_command(source);
        if !source.byte().is_multiple_of(4) {
            return command.into();
        }
        let id =
            RequestId::new(format!("once{}", source.byte() & 3)).expect("the request id is alphanumeric");
        Envelope::from(command)
            .with_request(RequestKey::Id { id, fingerprint: Fingerprint::of("fuzz", &[source.byte() & 3]) })
    }

    fn plain_flow_control_command(&self, source: &mut Source<'_>) -> Command {
        let (node_group, identity) = (group(source), identity(source));
        let (by, reason) = ("ann".to_owned(), "r".repeat(source.below(4)));
        match source.byte() % 8 {
            5 => {
                let pause = PauseQueue { node_group, by, reason, until: None };
                Command::PauseQueue(PauseQueue { until: Some(pause_end(source)), ..pause })
            }
            6 => {
                let until = source.flag().then(|| pause_end(source));
                Command::PauseCluster(PauseCluster {
                    scope: source.pick(&ClusterPause::ALL),
                    by,
                    reason,
                    until,
                })
            }
            7 => Command::ResumeCluster(ResumeCluster { scope: source.pick(&ClusterPause::ALL), by }),
            0 => Command::PauseQueue(PauseQueue { node_group, by, reason, until: None }),
            1 => Command::ResumeQueue(ResumeQueue { node_group }),
            2 => Command::Drain(Drain { node_group, identity, by, reason, leave: source.flag() }),
            3 => Command::Undrain(Undrain { node_group, identity }),
            _ => {
                let slots = source.flag().then(|| source.byte().into());
                Command::SetSlots(SetSlots { node_group, identity, slots })
            }
        }
    }

    fn request(&self, source: &mut Source<'_>) -> RequestKey {
        let fingerprint = Fingerprint::of("fuzz", &[source.byte() & 3]);
        match source.byte() % 4 {
            0 | 1 => RequestKey::None,
            2 => RequestKey::Session {
                client: source.known_or(&self.clients, ClientId::from_u64),
                sequence: source.number(),
                fingerprint,
            },
            _ => RequestKey::Id {
                id: RequestId::new(source.pick(&["r1", "r2", "r3"])).expect("the request id is valid"),
                fingerprint,
            },
        }
    }

    fn job_ref(&self, source: &mut Source<'_>) -> JobRef {
        if source.flag() {
            JobRef::Id(source.known_or(&self.jobs, JobId::from_u64))
        } else {
            JobRef::Key(group(source), task(source))
        }
    }

    fn run(&self, source: &mut Source<'_>) -> RunId {
        source.known_or(&self.runs, |number| RunId { job: JobId::from_u64(number), number })
    }

    fn session(&self, source: &mut Source<'_>) -> SessionId {
        source.known_or(&self.sessions, SessionId::from_u64)
    }

    fn execution(&self, source: &mut Source<'_>) -> (ExecutionId, RunId) {
        source.known_or(&self.executions, |number| (ExecutionId::from_u64(number), RunId::default()))
    }

    fn executions(&self, source: &mut Source<'_>) -> Vec<ExecutionId> {
        source.up_to(4, |source| self.execution(source).0)
    }

    fn result(&self, source: &mut Source<'_>) -> Completion {
        let (execution, run) = self.execution(source);
        let run = if source.byte() >= 240 { self.run(source) } else { run };
        let retry_after = source.flag().then(|| Millis::new(source.number()));
        let (action, error) = (source.pick(&Action::ALL), "e".repeat(source.below(4)));
        let dismissed = error.len() == 2;
        let error_origin = (error.len() == 3).then(|| {
            ErrorOrigin { type_name: "E".into(), file: "f".into(), function: String::new(), line: 1 }.into()
        });
        Completion {
            execution,
            run,
            outcome: Outcome { action, result: Bytes::from_static(b"r"), error, retry_after },
            resent: source.flag(),
            extension: CompletionExtension { error_origin, dismissed },
        }
    }

    fn plan(&self, source: &mut Source<'_>, at: u64) -> JobPlan {
        let after = Timestamp::from_millis(if source.flag() { at } else { source.number() });
        let mut last = after.as_millis();
        let mut later = |source: &mut Source<'_>| {
            last = last.saturating_add(source.number());
            Timestamp::from_millis(last)
        };
        let mut range = |source: &mut Source<'_>| {
            source.flag().then(|| SkippedRange {
                first: later(source),
                last: later(source),
                count: source.number(),
            })
        };
        let (suspended, skipped) = (range(source), range(source));
        JobPlan {
            job: source.known_or(&self.jobs, JobId::from_u64),
            revision: u32::from(source.byte() % 3),
            after,
            resumed: source.flag().then_some(Timestamp::from_millis(at)),
            suspended,
            skipped,
            scheduled_times: source.up_to(6, later),
            ended: source.flag(),
            extension: Default::default(),
        }
    }

    fn lines(&self, source: &mut Source<'_>) -> ExecutionLines {
        let line = |source: &mut Source<'_>| BizLogLine {
            at: Timestamp::from_millis(source.number()),
            level: source.pick(&[BizLogLevel::Debug, BizLogLevel::Error]),
            text: "x".repeat(source.below(100)),
        };
        ExecutionLines {
            execution: self.execution(source).0,
            first: source.number(),
            lines: source.up_to(3, line),
        }
    }
}

fn group_sample(source: &mut Source<'_>) -> GroupSample {
    let durations = |source: &mut Source<'_>| {
        let mut durations = Histogram::default();
        source.up_to(2, Source::number).into_iter().for_each(|duration| durations.add(Millis::new(duration)));
        durations
    };
    GroupSample {
        node_group: group(source),
        waiting: source.number(),
        ready: source.number(),
        executing: source.number(),
        oldest_ready: Millis::new(source.number()),
        wait: durations(source),
        run: durations(source),
        cron_lateness: durations(source),
    }
}

fn tracker_sample(source: &mut Source<'_>, at: u64) -> TrackerSample {
    let at = if source.flag() { at } else { source.number() };
    TrackerSample {
        minute: Timestamp::from_millis(at),
        node_group: group(source),
        identity: identity(source),
        stats: TrackerStats { exe_success: source.number(), ..TrackerStats::default() },
    }
}

fn online_extension(byte: u8) -> OnlineExtension {
    let has = |bit: u8| byte & bit != 0;
    let traits = raftsman_domain::TrackerTraits {
        excludes_commands: has(32),
        fixed_identity: has(64),
        continues_at_most_once: has(128),
    };
    let kinds = |bit| has(bit).then(|| Kind::new("k1").expect("the kind is valid")).into_iter().collect();
    OnlineExtension { process: u64::from(byte % 3), traits, secret_kinds: kinds(16), handler_kinds: kinds(8) }
}

fn group(source: &mut Source<'_>) -> NodeGroup {
    NodeGroup::new(source.pick(&["g1", "g1", "g2"])).expect("the node group name is valid")
}

fn task(source: &mut Source<'_>) -> TaskId {
    TaskId::new(source.pick(&["t1", "t2", "t3", "t4"])).expect("the task id is valid")
}

fn kind(source: &mut Source<'_>) -> Kind {
    Kind::new(source.pick(&["k1", "k2"])).expect("the kind is valid")
}

fn identity(source: &mut Source<'_>) -> Identity {
    Identity::new(source.pick(&["w1", "w2"])).expect("the identity is valid")
}

/// Generates a job that passes validation. The API rejects all other jobs before they reach the state
/// machine.
fn job(source: &mut Source<'_>, at: u64) -> JobSpec {
    let mut job = JobSpec::new(group(source), task(source), kind(source));
    job.schedule = schedule(source, at);
    job.priority = i32::from(source.byte() % 3);
    job.retry.retries_max = u32::from(source.byte() % 4);
    if source.flag() {
        job.retry.backoff = Backoff::Exponential {
            initial: Millis::new(source.number()),
            max: Millis::new(source.number()),
            jitter_percent: source.byte() % 101,
        };
    }
    job.run_timeout = source.flag().then(|| Millis::new(source.number()));
    job.start_deadline = source.flag().then(|| Millis::new(source.number()));
    job.rely_on_previous_cycle = source.flag();
    job.misfire = match source.byte() % 3 {
        0 => MisfirePolicy::RunOnceLate,
        1 => MisfirePolicy::Skip,
        _ => MisfirePolicy::CatchUp(1 + u32::from(source.byte())),
    };
    job.misfire_after = Millis::new(source.number());
    job.on_conflict = source.pick(&[OnConflict::Ignore, OnConflict::Replace, OnConflict::Reject]);
    if source.flag() {
        (job.submit_node_group, job.need_feedback) = (Some(group(source)), true);
    }
    if job.check().is_err() {
        job.retry = Default::default();
        (job.run_timeout, job.start_deadline, job.misfire_after) = (None, None, Millis::from_secs(60));
    }
    job
}

fn schedule(source: &mut Source<'_>, at: u64) -> Schedule {
    match source.byte() % 4 {
        0 => Schedule::RealTime,
        1 => Schedule::TriggerTime(Timestamp::from_millis(at.saturating_add(source.number()))),
        2 => Schedule::Cron(CronSchedule {
            expression: "0 * * * * ?".into(),
            time_zone: "UTC".into(),
            dst: DstRule::Auto,
        }),
        _ => Schedule::Repeat(RepeatSchedule {
            interval: Millis::new(source.number().clamp(1, 1 << 38)),
            count: source.flag().then(|| source.number().max(1)),
            first: source.flag().then(|| Timestamp::from_millis(source.number())),
        }),
    }
}

/// Returns a time within four minutes of the start of the history, which may have passed already.
fn pause_end(source: &mut Source<'_>) -> Timestamp {
    Timestamp::from_millis(1_000_000 + u64::from(source.byte()) * 1_000)
}

fn limits(source: &mut Source<'_>) -> Limits {
    let mut limits = Limits::default();
    FIELDS.iter().for_each(|field| field.set(&mut limits, source.number()));
    limits
}

fn alarm(source: &mut Source<'_>, at: u64) -> Command {
    let rule = source.pick(&[AlarmRule::DeadRun, AlarmRule::BacklogAge]);
    let subject = AlarmSubject::new(source.pick(&["trade", "stock"])).expect("the alarm subject is valid");
    match source.byte() % 4 {
        0 => {
            let by = Identity::new("somebody").expect("the identity is valid");
            let until = source.flag().then(|| Timestamp::from_millis(next_time(source, at)));
            Command::SilenceAlarm(SilenceAlarm { rule, subject: source.flag().then_some(subject), until, by })
        }
        1 => {
            let target = AlarmTarget::new(source.pick(&["ops", "mail"])).expect("the alarm target is valid");
            let (id, event) = (
                AlarmId::from_u64(source.number()),
                source.pick(&[AlarmTransition::Raised, AlarmTransition::Recovered]),
            );
            Command::AlarmsNotified(AlarmsNotified::new(vec![AlarmDelivery {
                rule,
                subject,
                id,
                target,
                transition: event,
            }]))
        }
        choice => {
            let value = i64::from(source.byte());
            let reading =
                AlarmReading { severity: AlarmSeverity::Warning, value, threshold: 5, text: String::new() };
            let to = if choice == 2 { AlarmState::Recovered } else { AlarmState::Raised(reading) };
            Command::SetAlarms(SetAlarms { changes: vec![AlarmChange { rule, subject, to }] })
        }
    }
}
