//! Parses the script language of scenarios into commands.
//!
//! A command such as `submit t1 trade every=1000 count=3 norely` consists of a keyword, its arguments, and
//! options in any order. TaskTrackers and JobClients are referred to by the names that the scenario gave
//! them, and everything else by id.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Actor, AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, Backoff, BizLogLevel, BizLogLine,
    CronSchedule, DstRule, Identity, JobId, JobPatch, JobSpec, Kind, Millis, MisfirePolicy, NodeGroup,
    OnConflict, Outcome, Principal, RepeatSchedule, RequestId, Role, Schedule, SchedulePatch, Scope,
    SecretParams, SessionId, TaskId, Timestamp, TokenId, TraceContext,
};

use crate::fixture::{Fixture, Names};
use crate::schema::alarm::{AlarmReading, AlarmTransition};
use crate::schema::audit::{Note, NoteKind};
use crate::schema::command::{
    AckFeedback, AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, BizLog, Cancel, ClientOpen,
    Complete, Completion, DeleteGroup, Dismiss, Dispatch, Drain, ExecutionLines, FeedbackDrop,
    FeedbackFailed, FeedbackFailure, FeedbackRetry, FeedbackSelector, Fingerprint, GroupSample, JobOperation,
    JobPlan, JobRef, JobTrackerSample, OfflineReason, PauseQueue, Plan, RaiseLevel, Reclaim, ReclaimReason,
    RequestKey, ResumeQueue, Retry, RetryFrom, RetryTarget, Return, RunRef, SetAlarms, SetLimits, SetSlots,
    SilenceAlarm, SkippedRange, Stats, Submit, Terminate, TrackerOffline, TrackerOnline, TrackerSample,
    Undrain, Update,
};
use crate::schema::extension::OnlineExtension;
use crate::schema::limits::Limits;
use crate::schema::stats::{Histogram, JobTrackerStats, ProcessStats, TrackerStats};
use crate::schema::token::{NewToken, SetToken};
use crate::{Applied, Command, Envelope, LogEntry};

impl Fixture {
    /// Applies a script line.
    pub(super) fn play(&mut self, line: &str) -> Applied {
        self.apply(self.parse(line))
    }

    /// Parses a line such as `at 1000 submit t1 trade + dispatch w1 4` into one log entry. Without `at`, the entry
    /// has the fixture's time.
    pub(super) fn parse(&self, line: &str) -> LogEntry {
        let (at, commands) = match line.strip_prefix("at ").and_then(|rest| rest.split_once(' ')) {
            Some((at, commands)) => (Timestamp::from_millis(parse(at)), commands),
            None => (self.now, line),
        };
        let limits = self.limits();
        let command = |text| CommandParser::new(text, &self.names).envelope(limits);
        LogEntry { at, commands: commands.split(" + ").map(command).collect() }
    }

    /// Returns the limits that the next command finds. Those of a new cluster depend on its level.
    fn limits(&self) -> Limits {
        if self.log.is_empty() {
            let mut created = Fixture::at_level(self.first_level);
            created.entry(Vec::<Command>::new());
            return created.limits();
        }
        self.machine.tables().meta().limits
    }
}

fn parse<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap_or_else(|error| panic!("{text:?}: {error:?}"))
}

fn list<T: FromStr<Err: Debug>>(text: &str) -> Vec<T> {
    text.split(',').filter(|one| !one.is_empty()).map(parse).collect()
}

/// Returns the actor for a token name. `anybody` and `owner` are callers without a token.
fn actor(name: &str) -> Actor {
    let caller = match name {
        "anybody" => Principal::Anybody,
        "owner" => Principal::Owner,
        name => Principal::Token { id: TokenId::new("k1").unwrap(), name: name.into(), role: Role::Operator },
    };
    Actor { who: caller, from: "10.0.0.9".into() }
}

/// The whitespace-separated words of one command.
struct CommandParser<'a> {
    words: Vec<&'a str>,
    names: &'a Names,
}

impl<'a> CommandParser<'a> {
    fn new(text: &'a str, names: &'a Names) -> CommandParser<'a> {
        CommandParser { words: text.split_whitespace().collect(), names }
    }

    fn get(&self, i: usize) -> &'a str {
        self.words.get(i).unwrap_or_else(|| panic!("{:?} is too short", self.words))
    }

    /// Returns the value of the option `name=value`.
    fn option(&self, name: &str) -> Option<&'a str> {
        self.words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    fn number<T: FromStr<Err: Debug>>(&self, name: &str) -> Option<T> {
        self.option(name).map(parse)
    }

    fn duration(&self, name: &str) -> Option<Millis> {
        self.number(name).map(Millis::new)
    }

    fn time(&self, name: &str) -> Option<Timestamp> {
        self.number(name).map(Timestamp::from_millis)
    }

    fn has(&self, flag: &str) -> bool {
        self.words.contains(&flag)
    }

    /// Resolves a TaskTracker's name, or parses a literal session id, such as that of an unknown session.
    fn session(&self, name: &str) -> SessionId {
        self.names.sessions.get(name).copied().unwrap_or_else(|| parse(name))
    }

    fn request(&self) -> RequestKey {
        if let Some(id) = self.option("id") {
            return RequestKey::Id { id: RequestId::new(id).unwrap(), fingerprint: self.fingerprint() };
        }
        let Some((client, sequence)) = self.option("req").and_then(|request| request.split_once(':')) else {
            return RequestKey::None;
        };
        let client = self.names.clients.get(client).copied().unwrap_or_else(|| parse(client));
        RequestKey::Session { client, sequence: parse(sequence), fingerprint: self.fingerprint() }
    }

    /// Hashes the command's words, except for the request key, the caller and the list of jobs that
    /// validation rejected.
    fn fingerprint(&self) -> Fingerprint {
        let is_hashed = |word: &&&str| {
            !["id=", "req=", "once=", "refused=", "by="].iter().any(|key| word.starts_with(key))
        };
        Fingerprint::of(
            "story",
            self.words.iter().filter(is_hashed).copied().collect::<Vec<_>>().join(" ").as_bytes(),
        )
    }

    /// Parses the command with its envelope: `once=abc` deduplicates a command that has no request key, and
    /// `by=ann` audits it.
    fn envelope(&self, limits: Limits) -> Envelope {
        Envelope {
            request_id: self.option("once").map(|id| (RequestId::new(id).unwrap(), self.fingerprint())),
            actor: self.option("by").map(|caller| Box::new(actor(caller))),
            ..self.command(limits).into()
        }
    }

    fn command(&self, limits: Limits) -> Command {
        let request = self.request();
        match self.get(0) {
            "open" => Command::ClientOpen(ClientOpen { identity: Identity::new(self.get(1)).unwrap() }),
            "submit" => {
                let rejected = self.option("refused").map(list).unwrap_or_default();
                Command::Submit(Submit { request, jobs: self.jobs(), rejected, outbox: None })
            }
            "cancel" => Command::Cancel(Cancel {
                request,
                job: self.job(),
                reason: self.reason(),
                rejects_approval: false,
            }),
            "terminate" => Command::Terminate(Terminate {
                request,
                run: parse(self.get(1)),
                reason: self.reason(),
                cleanup: false,
            }),
            "retry" => {
                let target = match self.run_ref() {
                    RunRef::Id(run) if self.has("bulk") => RetryTarget::Unresolved(run),
                    RunRef::Id(run) => RetryTarget::Run(run),
                    RunRef::LastDead(job) => RetryTarget::LastDead(job),
                };
                Command::Retry(Retry { request, target, reason: self.reason(), from: RetryFrom::Failure })
            }
            "dismiss" => Command::Dismiss(Dismiss { request, run: self.run_ref(), reason: self.reason() }),
            "suspend" => Command::suspend(self.on_job()),
            "resume" if self.is_about_a_job() => Command::Resume(self.on_job()),
            "trigger" => Command::trigger(self.on_job()),
            "delete" => Command::Delete(self.on_job()),
            "update" => Command::Update(self.update(request)),
            "pause" | "resume" | "drain" | "undrain" | "slots" => self.flow_control_command(),
            "online" => Command::TrackerOnline(self.online()),
            "offline" => Command::TrackerOffline(self.offline()),
            "dispatch" => Command::Dispatch(Dispatch {
                session: self.session(self.get(1)),
                runs_max: parse(self.get(2)),
                only: None,
            }),
            "return" => Command::Return(Return { executions: list(self.get(1)), started: self.has("began") }),
            "complete" => Command::Complete(self.complete()),
            "reclaim" => Command::Reclaim(self.reclaim()),
            "plan" => Command::Plan(Plan { jobs: vec![self.plan()] }),
            "tick" => Command::Tick,
            "log" => Command::BizLog(BizLog { lines: vec![self.lines()] }),
            "expire" => Command::Expire,
            "delete-group" => {
                Command::DeleteGroup(DeleteGroup { node_group: NodeGroup::new(self.get(1)).unwrap() })
            }
            "stats" => Command::Stats(Stats { groups: vec![self.group_sample()], ..Stats::default() }),
            "sample" => Command::Stats(Stats { trackers: vec![self.tracker_sample()], ..Stats::default() }),
            "node-sample" => {
                Command::Stats(Stats { jobtrackers: vec![self.jobtracker_sample()], ..Stats::default() })
            }
            "limits" => Command::SetLimits(SetLimits {
                limits: self.limits(limits),
                expected: self
                    .duration("if-window")
                    .map(|request_window| Box::new(Limits { request_window, ..limits })),
            }),
            "heard" => Command::AckFeedback(AckFeedback {
                client_group: parse(self.get(1)),
                runs: list(self.get(2)),
            }),
            "unheard" => Command::FeedbackFailed(self.feedback_failed()),
            "tell-again" => Command::FeedbackRetry(FeedbackRetry {
                client_group: parse(self.get(1)),
                selector: self.feedback_selection(),
            }),
            "drop-feedback" => Command::FeedbackDrop(FeedbackDrop {
                client_group: parse(self.get(1)),
                selector: self.feedback_selection(),
            }),
            "raise" => self.alarm(AlarmState::Raised(self.reading())),
            "recover" => self.alarm(AlarmState::Recovered),
            "told" => Command::AlarmsNotified(AlarmsNotified::new(vec![self.alarm_notification()])),
            "silence" => Command::SilenceAlarm(self.silence()),
            "note" => Command::Note(Note {
                kind: NoteKind::NodeRemoved,
                node: self.get(1).into(),
                detail: String::new(),
            }),
            "token" => Command::SetToken(self.token()),
            "level" => Command::RaiseLevel(RaiseLevel { to: parse(self.get(1)) }),
            keyword => panic!("unknown script command {keyword:?}"),
        }
    }

    fn on_job(&self) -> JobOperation {
        let expected_revision = self.number("expect").unwrap_or_default();
        JobOperation { request: self.request(), job: self.job(), expected_revision, reason: self.reason() }
    }

    /// Whether the argument of `resume` is a job rather than a node group.
    fn is_about_a_job(&self) -> bool {
        self.get(1).contains('/') || self.get(1).parse::<JobId>().is_ok()
    }

    fn reason(&self) -> String {
        self.option("why").unwrap_or_default().to_owned()
    }

    fn run_ref(&self) -> RunRef {
        self.get(1).parse().map_or_else(|_| RunRef::LastDead(self.job()), RunRef::Id)
    }

    fn job(&self) -> JobRef {
        match self.get(1).split_once('/') {
            Some((group, task)) => JobRef::Key(NodeGroup::new(group).unwrap(), TaskId::new(task).unwrap()),
            None => JobRef::Id(parse(self.get(1))),
        }
    }

    /// Parses a failure of a feedback handler: `unheard shop 2.0/0 attempt=1 error=boom`.
    fn feedback_failed(&self) -> FeedbackFailed {
        let error = self.option("error").unwrap_or_default();
        let error = error.split_once('*').map_or(error.into(), |(text, times)| text.repeat(parse(times)));
        let failure =
            |run| FeedbackFailure { run, attempt: self.number("attempt").unwrap_or(1), error: error.clone() };
        let failures = list(self.get(2)).into_iter().map(failure).collect();
        FeedbackFailed { client_group: parse(self.get(1)), failures }
    }

    fn feedback_selection(&self) -> FeedbackSelector {
        match self.get(2) {
            "dead" => FeedbackSelector::Dead,
            "pending" => FeedbackSelector::Pending,
            runs => FeedbackSelector::Runs(list(runs)),
        }
    }

    /// Parses comma-separated jobs: `submit t1 trade at=5000 , t2 trade`.
    fn jobs(&self) -> Vec<Arc<JobSpec>> {
        let jobs = self.words[1..].split(|word| *word == ",");
        jobs.map(|all| Arc::new(CommandParser { words: all.to_vec(), names: self.names }.spec())).collect()
    }

    fn spec(&self) -> JobSpec {
        let (task, group) = (TaskId::new(self.get(0)).unwrap(), NodeGroup::new(self.get(1)).unwrap());
        let mut spec = JobSpec::new(group, task, Kind::new(self.option("kind").unwrap_or("k")).unwrap());
        spec.payload = Bytes::copy_from_slice(self.option("payload").unwrap_or_default().as_bytes());
        spec.priority = self.number("priority").unwrap_or(spec.priority);
        spec.schedule = self.schedule();
        spec.retry.retries_max = self.number("retries").unwrap_or_default();
        spec.retry.backoff = Backoff::Fixed(self.duration("delay").unwrap_or(Millis::from_secs(30)));
        spec.start_deadline = self.duration("deadline");
        spec.submit_node_group = self.option("feedback").map(parse);
        spec.need_feedback = spec.submit_node_group.is_some();
        spec.rely_on_previous_cycle = !self.has("norely");
        if self.has("counts_skipped") {
            spec.extension.counts_skipped = true;
        }
        spec.misfire_after = self.duration("misfire_after").unwrap_or(spec.misfire_after);
        spec.misfire = match self.option("misfire") {
            Some("skip") => MisfirePolicy::Skip,
            Some("once") | None => MisfirePolicy::RunOnceLate,
            Some(n) => MisfirePolicy::CatchUp(parse(n)),
        };
        spec.on_conflict = match (self.has("replace"), self.has("reject")) {
            (true, _) => OnConflict::Replace,
            (_, true) => OnConflict::Reject,
            (false, false) => OnConflict::Ignore,
        };
        let secrets = self.option("secret").map(|value| ("password".to_owned(), value.to_owned()));
        spec.secret_params = SecretParams::new(secrets.into_iter().collect());
        spec.trace =
            self.option("trace").map(|id| TraceContext { traceparent: id.into(), tracestate: String::new() });
        spec.submitted_by = self.option("caller").unwrap_or_default().to_owned();
        spec.extension.actor = self.option("caller").map(|name| Box::new(actor(name)));
        spec
    }

    fn schedule(&self) -> Schedule {
        if let Some(at) = self.time("at") {
            return Schedule::TriggerTime(at);
        }
        if let Some(interval) = self.duration("every") {
            let (count, first) = (self.number("count"), self.time("first"));
            return Schedule::Repeat(RepeatSchedule { interval, count, first });
        }
        if self.has("cron") {
            let (expression, time_zone) = ("* * * * * ?".into(), "UTC".into());
            return Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::Auto });
        }
        Schedule::RealTime
    }

    /// Parses `update 1.0 rev=1 priority=5 at=9000`. The options are those of a submit, and the value `-`
    /// clears an optional field.
    fn update(&self, request: RequestKey) -> Update {
        let duration = |name| self.option(name).map(|text| (text != "-").then(|| Millis::new(parse(text))));
        let schedule = match () {
            () if self.has("now") => Some(SchedulePatch::RealTime),
            () if self.option("at").is_some() => self.time("at").map(SchedulePatch::TriggerTime),
            () if self.option("cron").is_some() || self.option("zone").is_some() => {
                let text = |name| self.option(name).map(str::to_owned);
                Some(SchedulePatch::Cron { expression: text("cron"), time_zone: text("zone"), dst: None })
            }
            () if ["every", "count", "first"].iter().any(|name| self.option(name).is_some()) => {
                let count = self.option("count").map(|text| (text != "-").then(|| parse(text)));
                let (interval, first) = (self.duration("every"), self.time("first").map(Some));
                Some(SchedulePatch::Repeat { interval, count, first })
            }
            () => None,
        };
        let params = self.option("param").map(|text| match text.split_once(':') {
            Some((name, value)) => [(name.to_owned(), value.to_owned())].into(),
            None => BTreeMap::new(),
        });
        let feedback = self.option("feedback");
        let patch = JobPatch {
            node_group: self.option("group").map(|group| NodeGroup::new(group).unwrap()),
            kind: self.option("kind").map(|kind| Kind::new(kind).unwrap()),
            payload: self.option("payload").map(|text| Bytes::copy_from_slice(text.as_bytes())),
            params,
            priority: self.number("priority"),
            schedule,
            retries_max: self.number("retries"),
            backoff: self.duration("delay").map(Backoff::Fixed),
            run_timeout: duration("timeout"),
            start_deadline: duration("deadline"),
            rely_on_previous_cycle: (self.has("norely") || self.has("rely")).then(|| self.has("rely")),
            misfire: self.option("misfire").map(|_| self.spec_from_options().misfire),
            misfire_after: self.duration("misfire_after"),
            need_feedback: feedback.map(|group| group != "none"),
            submit_node_group: feedback.map(|group| NodeGroup::new(group).ok().filter(|_| group != "none")),
            ..JobPatch::default()
        };
        let patch = (!self.has("refused")).then(|| Box::new(patch));
        Update {
            request,
            job: self.job(),
            expected_revision: self.number("rev").unwrap_or(0),
            patch,
            reason: self.reason(),
        }
    }

    /// Parses the options of a submit into a specification with placeholder names.
    fn spec_from_options(&self) -> JobSpec {
        CommandParser { words: [&["any", "any"], self.words.as_slice()].concat(), names: self.names }.spec()
    }

    /// Parses `pause trade ann disk`, `drain w1 trade ann disk leave`, `slots w1 trade 4` and the commands
    /// that undo them.
    fn flow_control_command(&self) -> Command {
        let group = |i| NodeGroup::new(self.get(i)).unwrap();
        let identity = || Identity::new(self.get(1)).unwrap();
        let text = |i: usize| self.words.get(i).map(|word| (*word).to_owned()).unwrap_or_default();
        match self.get(0) {
            "pause" => Command::PauseQueue(PauseQueue {
                node_group: group(1),
                by: text(2),
                reason: text(3),
                until: None,
            }),
            "resume" => Command::ResumeQueue(ResumeQueue { node_group: group(1) }),
            "drain" => Command::Drain(Drain {
                node_group: group(2),
                identity: identity(),
                by: text(3),
                reason: text(4),
                leave: self.has("leave"),
            }),
            "undrain" => Command::Undrain(Undrain { node_group: group(2), identity: identity() }),
            _ => {
                let slots = Some(self.get(3)).filter(|text| *text != "-").map(parse);
                Command::SetSlots(SetSlots { node_group: group(2), identity: identity(), slots })
            }
        }
    }

    fn online(&self) -> TrackerOnline {
        let has =
            |name: &str| self.option("traits").is_some_and(|traits| traits.split(',').any(|it| it == name));
        let traits = raftsman_domain::TrackerTraits {
            excludes_commands: has("no-commands"),
            fixed_identity: has("fixed"),
            continues_at_most_once: has("continues"),
        };
        TrackerOnline {
            node_group: NodeGroup::new(self.get(2)).unwrap(),
            identity: Identity::new(self.get(1)).unwrap(),
            incarnation: self.number("start").unwrap_or(1),
            capacity: parse(self.get(3)),
            kinds: list(self.option("kinds").unwrap_or_default()),
            held_executions: list(self.option("holds").unwrap_or_default()),
            extension: OnlineExtension {
                process: self.number("process").unwrap_or(0),
                traits,
                ..Default::default()
            },
            labels: None,
        }
    }

    fn offline(&self) -> TrackerOffline {
        let reason = match self.get(2) {
            "silent" => OfflineReason::Silent,
            "left" => OfflineReason::Left,
            "replaced" => OfflineReason::Replaced,
            reason => panic!("unknown offline reason {reason:?}"),
        };
        TrackerOffline { session: self.session(self.get(1)), reason }
    }

    /// Parses comma-separated results: `complete 4.0 success , 5.0 later after=100`.
    fn complete(&self) -> Complete {
        let results = self.words[1..].split(|word| *word == ",");
        let one = |all: &[&'a str]| CommandParser { words: all.to_vec(), names: self.names }.completion();
        Complete { results: results.map(one).collect() }
    }

    fn completion(&self) -> Completion {
        let execution = parse(self.get(0));
        let run = self.option("of").map(parse).or_else(|| self.names.runs.get(&execution).copied());
        let action = match self.get(1) {
            "success" => Action::ExecuteSuccess,
            "failed" => Action::ExecuteFailed,
            "later" => Action::ExecuteLater,
            "exception" => Action::ExecuteException,
            action => panic!("unknown action {action:?}"),
        };
        let result = Bytes::copy_from_slice(self.option("result").unwrap_or_default().as_bytes());
        let error = self.option("error").unwrap_or_default().to_owned();
        let outcome = Outcome { action, result, error, retry_after: self.duration("after") };
        let error_origin = self.option("origin").map(|origin| {
            let [type_name, file, function, line] = Vec::from_iter(origin.split(','))[..] else {
                panic!("an origin is TYPE,FILE,FUNCTION,LINE")
            };
            let (type_name, file, function) = (type_name.into(), file.into(), function.into());
            raftsman_domain::ErrorOrigin { type_name, file, function, line: parse(line) }.into()
        });
        let extension =
            crate::schema::extension::CompletionExtension { error_origin, dismissed: self.has("dismissed") };
        Completion { execution, run: run.unwrap_or_default(), outcome, resent: self.has("resent"), extension }
    }

    fn reclaim(&self) -> Reclaim {
        let reason = match self.words.get(2) {
            Some(&"timed-out") => ReclaimReason::TimedOut,
            Some(&"silent") => ReclaimReason::TrackerSilent,
            Some(&"unknown") | None => ReclaimReason::Unknown,
            Some(reason) => panic!("unknown reclaim reason {reason:?}"),
        };
        Reclaim { executions: list(self.get(1)), reason }
    }

    /// Parses a skipped range such as `2000..4000*3` (first, last and count).
    fn range(&self, name: &str) -> Option<SkippedRange> {
        let (range, count) = self.option(name)?.split_once('*').unwrap();
        let (first, last) = range.split_once("..").unwrap();
        let time = |text| Timestamp::from_millis(parse(text));
        Some(SkippedRange { first: time(first), last: time(last), count: parse(count) })
    }

    /// Parses `plan 1.0 rev=1 after=1000 skip=2000..4000*3 instants=5000,6000 ended`. After a resume at 9000,
    /// a plan also has `resumed=9000 suspended=7000..9000*3`.
    fn plan(&self) -> JobPlan {
        let instants = list(self.option("instants").unwrap_or_default());
        JobPlan {
            job: parse::<JobId>(self.get(1)),
            revision: self.number("rev").unwrap_or(1),
            after: self.time("after").unwrap(),
            resumed: self.time("resumed"),
            suspended: self.range("suspended"),
            skipped: self.range("skip"),
            scheduled_times: instants.into_iter().map(Timestamp::from_millis).collect(),
            ended: self.has("ended"),
            extension: Default::default(),
        }
    }

    /// Parses `log 4.0 from=0 one two x*70000`. Each word is one log line, and `text*N` repeats the text N
    /// times.
    fn lines(&self) -> ExecutionLines {
        let texts = self.words[2..].iter().filter(|word| !word.contains('='));
        let line = |text: &&str| BizLogLine {
            at: Timestamp::from_millis(7),
            level: BizLogLevel::Info,
            text: match text.split_once('*') {
                Some((text, times)) => text.repeat(parse(times)),
                None => (*text).to_owned(),
            },
        };
        let (execution, first) = (parse(self.get(1)), self.number("from").unwrap_or_default());
        ExecutionLines { execution, first, lines: texts.map(line).collect() }
    }

    /// Parses an alarm change such as `raise backlog_age trade value=7`.
    fn alarm(&self, to: AlarmState) -> Command {
        let (rule, subject) = (parse(self.get(1)), parse(self.get(2)));
        Command::SetAlarms(SetAlarms { changes: vec![AlarmChange { rule, subject, to }] })
    }

    /// Parses `token k2 shop`, which creates a token, or `token k2`, which revokes it.
    fn token(&self) -> SetToken {
        let id = TokenId::new(self.get(1)).unwrap();
        let Some(name) = self.words.get(2).filter(|word| !word.contains('=')) else {
            return SetToken::Revoke(id);
        };
        let (name, role) = (Identity::new(*name).unwrap(), Role::Submitter);
        let (hash, by) = ([0; 32], String::new());
        SetToken::Create(
            id,
            NewToken {
                name,
                role,
                scope: Scope::default(),
                hash,
                expires: None,
                by,
                extension: Default::default(),
            },
        )
    }

    fn reading(&self) -> AlarmReading {
        let value = self.number("value").unwrap_or(1);
        AlarmReading { severity: AlarmSeverity::Critical, value, threshold: 1, text: String::new() }
    }

    /// Parses an alarm notification such as `told backlog_age trade 3.0 ops raised`.
    fn alarm_notification(&self) -> AlarmDelivery {
        let (rule, subject) = (parse::<AlarmRule>(self.get(1)), parse::<AlarmSubject>(self.get(2)));
        let target = parse::<AlarmTarget>(self.get(4));
        let notification =
            if self.get(5) == "raised" { AlarmTransition::Raised } else { AlarmTransition::Recovered };
        AlarmDelivery { rule, subject, id: parse(self.get(3)), target, transition: notification }
    }

    /// Parses `silence backlog_age trade until=5000`. The subject `*` covers the whole rule, and omitting
    /// `until` ends the silence.
    fn silence(&self) -> SilenceAlarm {
        let subject = Some(self.get(2)).filter(|subject| *subject != "*").map(parse);
        let by = Identity::new("somebody").unwrap();
        SilenceAlarm { rule: parse(self.get(1)), subject, until: self.time("until"), by }
    }

    fn limits(&self, now: Limits) -> Limits {
        Limits {
            reclaims_max: self.number("reclaims").unwrap_or(now.reclaims_max),
            request_window: self.duration("window").unwrap_or(now.request_window),
            finished_kept: self.duration("kept").unwrap_or(now.finished_kept),
            finished_runs_max: self.number("runs").unwrap_or(now.finished_runs_max),
            offline_kept: self.duration("offline").unwrap_or(now.offline_kept),
            client_kept: self.duration("clients").unwrap_or(now.client_kept),
            biz_log_bytes_max: self.number("biz").unwrap_or(now.biz_log_bytes_max),
            feedback_max: self.number("feedback").unwrap_or(now.feedback_max),
            feedback_kept: self.duration("unheard").unwrap_or(now.feedback_kept),
            feedback_tries_max: self.number("tries").unwrap_or(now.feedback_tries_max),
            job_log_kept: self.duration("log").unwrap_or(now.job_log_kept),
            job_log_bytes_max: self.number("logbytes").unwrap_or(now.job_log_bytes_max),
            node_events_kept: self.duration("events").unwrap_or(now.node_events_kept),
            node_events_max: self.number("eventsmax").unwrap_or(now.node_events_max),
            stats_kept: self.duration("stats").unwrap_or(now.stats_kept),
            stats_rows_max: self.number("rows").unwrap_or(now.stats_rows_max),
            audit_kept: self.duration("audit").unwrap_or(now.audit_kept),
            audit_max: self.number("auditmax").unwrap_or(now.audit_max),
            extension: {
                let mut extension = now.extension;
                extension.dead_kept = self.duration("dead").unwrap_or(extension.dead_kept);
                extension.dead_runs_max = self.number("deadruns").unwrap_or(extension.dead_runs_max);
                extension.finished_bytes_max = self.number("bytes").unwrap_or(extension.finished_bytes_max);
                extension
            },
            ..now
        }
    }

    /// Parses the leader's sample of a node group: `stats trade ready=3 oldest=500 wait=10,20 run=7 late=10`.
    fn group_sample(&self) -> GroupSample {
        let count = |name| self.number(name).unwrap_or_default();
        let durations = |name| {
            let mut durations = Histogram::default();
            let all = self.option(name).map(list::<u64>).unwrap_or_default();
            all.into_iter().for_each(|duration| durations.add(Millis::new(duration)));
            durations
        };
        GroupSample {
            node_group: NodeGroup::new(self.get(1)).unwrap(),
            waiting: count("waiting"),
            ready: count("ready"),
            executing: count("executing"),
            oldest_ready: Millis::new(count("oldest")),
            wait: durations("wait"),
            run: durations("run"),
            cron_lateness: durations("late"),
        }
    }

    /// Parses a TaskTracker's sample of one minute: `sample w1 trade 60000 success=3 running=1`.
    fn tracker_sample(&self) -> TrackerSample {
        let count = |name| self.number(name).unwrap_or_default();
        let stats = TrackerStats {
            exe_success: count("success"),
            exe_later: count("later"),
            running_time: Millis::new(count("time")),
            running: count("running"),
            process: ProcessStats { memory_bytes: count("memory"), ..ProcessStats::default() },
            ..TrackerStats::default()
        };
        TrackerSample {
            minute: Timestamp::from_millis(parse(self.get(3))),
            node_group: NodeGroup::new(self.get(2)).unwrap(),
            identity: Identity::new(self.get(1)).unwrap(),
            stats,
        }
    }

    fn jobtracker_sample(&self) -> JobTrackerSample {
        let stats = JobTrackerStats {
            sst_bytes: self.number("sst").unwrap_or_default(),
            ..JobTrackerStats::default()
        };
        JobTrackerSample { name: Identity::new(self.get(1)).unwrap(), stats }
    }
}
