//! A cluster for tests of job files: the API's planning and a state machine, without Raft, a network or a clock.
//!
//! Every command passes through the codec. The methods panic on input that a correct client does not send.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{Action, JobId, JobPatch, JobSpec, Millis, Outcome, Scope, Timestamp};
use raftsman_protocol::{parse_job, pb};
use raftsman_state_machine::schema::codec::{decode_command, encode_command};
use raftsman_state_machine::schema::command::{
    Cancel, Complete, Completion, Dispatch, JobOperation, JobRef, RaiseLevel, RequestKey, Submit,
    TrackerOnline, Update,
};
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use raftsman_state_machine::schema::job_set::{ApplyJobs, PruneJobs};
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{
    Command, EmptyBaseStore, JobState, Key, LogEntry, ReadRows, Reply, StateMachine,
};

use super::apply_plan::{Plan, Planned, Planner};
use super::{apply_options, list_job_set, list_revisions, parse_owner, parse_set, prune_jobs, rollback_job};
use crate::services::{calendar, gate};

const VALID: &str = "the request is valid";
const READABLE: &str = "memory is readable";
const JOBS_MAX: usize = 10_000;

#[derive(Debug)]
pub struct InMemoryCluster {
    machine: StateMachine,
    log: Vec<LogEntry>,
    now: Timestamp,
}

impl InMemoryCluster {
    pub const NEWEST_LEVEL: u32 = raftsman_state_machine::schema::level::NEWEST;

    pub fn new(now: Timestamp) -> InMemoryCluster {
        InMemoryCluster {
            machine: StateMachine::open(Arc::new(EmptyBaseStore)).expect(READABLE),
            log: Vec::new(),
            now,
        }
    }

    /// Returns an independent cluster in the same state.
    #[must_use]
    pub fn fork(&self) -> InMemoryCluster {
        let mut fork = InMemoryCluster::new(self.now);
        self.log.iter().for_each(|entry| drop(fork.append(entry.clone())));
        fork
    }

    pub fn log_length(&self) -> usize {
        self.log.len()
    }

    pub fn violations(&self) -> Vec<String> {
        self.machine.check().expect(READABLE).iter().map(|it| format!("{it:?}")).collect()
    }

    pub fn level(&self) -> u32 {
        self.machine.feature_level()
    }

    pub fn raise_level(&mut self, to: u32) {
        self.run(Command::RaiseLevel(RaiseLevel { to }));
    }

    /// Advances the time, and lets retention do its work.
    pub fn wait(&mut self, duration: Millis) {
        self.now = self.now + duration;
        self.append(LogEntry::new(self.now, [Command::Tick, Command::Expire, Command::Expire]));
    }

    /// Executes the runs of a node group that can start, until there is none.
    pub fn work(&mut self, group: &str) {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group.parse().expect(VALID),
            identity: "worker".parse().expect(VALID),
            incarnation: 1,
            capacity: 64,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        let outcome = Outcome {
            action: Action::ExecuteSuccess,
            result: Bytes::new(),
            error: String::new(),
            retry_after: None,
        };
        while let Reply::Dispatched(started) =
            self.run(Command::Dispatch(Dispatch { session, runs_max: 64, only: None }))
            && !started.pushes.is_empty()
        {
            let results = started.pushes.iter().map(|push| Completion {
                execution: push.execution,
                run: push.run,
                outcome: outcome.clone(),
                resent: false,
                extension: Default::default(),
            });
            self.run(Command::Complete(Complete { results: results.collect() }));
        }
    }

    pub fn submit(&mut self, job: pb::Job) {
        let jobs = vec![Arc::new(parse_job(job, self.now).expect(VALID))];
        self.run(Command::Submit(Submit::new(RequestKey::None, jobs)));
    }

    pub fn cancel(&mut self, id: JobId) {
        self.run(Command::Cancel(Cancel {
            request: RequestKey::None,
            job: JobRef::Id(id),
            reason: String::new(),
            rejects_approval: false,
        }));
    }

    pub fn suspend(&mut self, id: JobId) {
        self.run(Command::suspend(JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(id),
            expected_revision: 0,
            reason: String::new(),
        }));
    }

    pub fn trigger(&mut self, id: JobId) {
        self.run(Command::trigger(JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(id),
            expected_revision: 0,
            reason: String::new(),
        }));
    }

    pub fn revisions(&self, id: JobId) -> Vec<pb::Revision> {
        let rows = self.machine.tables();
        let Some(job) = rows.job(id).expect(READABLE) else { return Vec::new() };
        rows.revisions_since(id, &job, 1)
            .expect(READABLE)
            .iter()
            .map(|view| list_revisions::revision(&job, view))
            .collect()
    }

    pub fn update(&mut self, id: JobId, patch: JobPatch) {
        self.run(Command::Update(Update {
            request: RequestKey::None,
            job: JobRef::Id(id),
            expected_revision: 0,
            patch: Some(Box::new(patch)),
            reason: String::new(),
        }));
    }

    /// Rolls the job's last change back, if it has one.
    pub fn roll_back(&mut self, id: JobId) {
        let rows = self.machine.tables();
        let job = rows.job(id).expect(READABLE).expect(VALID);
        if let Some(Row::Revision(last)) = rows.get(&Key::Revision(id, job.revision)).expect(READABLE) {
            self.update(id, rollback_job::restoring(&job.spec, &last.previous));
        }
    }

    pub fn apply_jobs(&mut self, request: &pb::ApplyJobsRequest) -> pb::ApplyJobsResponse {
        let (set, assumed) =
            (parse_set(&request.job_set).expect(VALID), apply_options::assumed_rows(request).expect(VALID));
        let planner = Planner {
            request,
            set: &set,
            guard: Arc::default(),
            may_apply: true,
            submitter: String::new(),
            now: self.now,
            assumed,
        };
        let Ok(Plan::Jobs(mut plan)) = planner.plan(self.machine.tables()) else {
            panic!("the caller has no scope")
        };
        planner.add_plans(self.machine.tables(), &mut plan).expect(READABLE);
        let jobs: Vec<_> = plan.iter().filter_map(|job| job.write.clone()).collect();
        if !request.dry_run && !jobs.is_empty() && !plan.iter().any(Planned::is_refused) {
            let reply = self.run(Command::ApplyJobs(ApplyJobs {
                request: RequestKey::None,
                set,
                take_over: request.take_over,
                reason: String::new(),
                jobs,
            }));
            let Reply::Applied(results) = reply else { panic!("{reply:?}") };
            plan.iter_mut()
                .filter(|job| job.write.is_some())
                .zip(&results)
                .for_each(|(job, result)| job.record(result));
        }
        pb::ApplyJobsResponse { results: plan.into_iter().map(|job| job.result).collect(), committed: None }
    }

    pub fn prune_jobs(&mut self, request: pb::PruneJobsRequest) -> pb::PruneJobsResponse {
        let (set, tasks) = (
            parse_set(&request.job_set).expect(VALID),
            prune_jobs::parse_tasks(&request.tasks).expect(VALID),
        );
        let reply = self.run(Command::PruneJobs(PruneJobs {
            request: RequestKey::None,
            set,
            reason: request.reason,
            tasks,
        }));
        let Reply::Pruned(removed) = reply else { panic!("{reply:?}") };
        let pruned = request
            .tasks
            .into_iter()
            .zip(removed)
            .filter_map(|(task, is_removed)| is_removed.then_some(task));
        pb::PruneJobsResponse { pruned: pruned.collect(), committed: None }
    }

    pub fn list_job_set(&self, request: &pb::ListJobSetRequest) -> pb::ListJobSetResponse {
        let (rows, set, scope) =
            (self.machine.tables(), parse_set(&request.job_set).expect(VALID), Scope::default());
        let page = rows.members_of_set(&set, &scope, None, JOBS_MAX).expect(READABLE);
        let sets = request.list_job_sets.then(|| rows.job_sets(&scope).expect(READABLE));
        let job_sets = sets.iter().flatten().map(ToString::to_string).collect();
        pb::ListJobSetResponse {
            members: page.rows.iter().map(list_job_set::member).collect(),
            job_sets,
            ..Default::default()
        }
    }

    /// Returns the jobs that hold a task key, in the order of the keys. An ended job has the `end_time` 0.
    pub fn jobs(&self) -> Vec<pb::StoredJob> {
        let rows = self.machine.tables();
        let (from, to) = (Key::OldSpec(JobId::default(), 0), Key::Periodic(JobId::default()));
        let jobs = rows.scan(Bound::Included(&from), &to).filter_map(|row| {
            let (Key::TaskKey(group, task), Row::TaskKey(id)) = row.expect(READABLE) else { return None };
            let view = rows.job_view(id).expect(READABLE)?;
            let member = rows.set_member(&group, &task).expect(READABLE).filter(|member| member.job == id);
            Some(pb::StoredJob {
                job_id: id.to_string(),
                spec: Some(JobSpec::clone(&view.row.spec).into()),
                revision: view.row.revision.into(),
                job_type: pb::JobType::from(view.row.spec.job_type()).into(),
                run: view.run.is_some().then(Default::default),
                end_time: matches!(view.state, JobState::Ended(_)).then(Default::default),
                suspend_time: view.row.suspended.map(raftsman_protocol::timestamp),
                job_set: member.and_then(|member| member.set).map(|set| set.to_string()).unwrap_or_default(),
                ..Default::default()
            })
        });
        jobs.collect()
    }

    pub fn gates(&self) -> Vec<pb::Gate> {
        self.machine
            .tables()
            .indexes()
            .gates()
            .all()
            .map(|(group, name, state)| gate::gate(group, name, state))
            .collect()
    }

    pub fn calendars(&self) -> Vec<pb::Calendar> {
        self.machine
            .tables()
            .indexes()
            .calendars()
            .all()
            .map(|(name, row)| calendar::views::with_days(name, row, 0))
            .collect()
    }

    /// Returns the rejection, if there is one, as do the other changes of gates and calendars.
    pub fn set_gate(&mut self, request: &pb::SetGateRequest) -> Option<String> {
        let (node_group, name) = gate::parse_gate(&request.node_group, &request.name).expect(VALID);
        let change = gate::set_change(request).expect(VALID);
        self.rejection(Command::ChangeGate(Box::new(ChangeGate { node_group, name, change })))
    }

    pub fn delete_gate(&mut self, request: &pb::DeleteGateRequest) -> Option<String> {
        let (node_group, name) = gate::parse_gate(&request.node_group, &request.name).expect(VALID);
        let tables = self.machine.tables();
        let is_named =
            self.machine.gate_users().is_named(tables, &(node_group.clone(), name.clone())).expect(READABLE);
        let change = parse_owner(&request.job_set)
            .expect(VALID)
            .map_or(GateChange::Delete, |set| GateChange::Prune { set, is_named });
        self.rejection(Command::ChangeGate(Box::new(ChangeGate { node_group, name, change })))
    }

    pub fn set_calendar(&mut self, request: &pb::SetCalendarRequest) -> Option<String> {
        self.rejection(Command::SetCalendar(calendar::set_command(request).expect(VALID)))
    }

    pub fn delete_calendar(&mut self, request: &pb::DeleteCalendarRequest) -> Option<String> {
        self.rejection(Command::SetCalendar(calendar::delete_command(request).expect(VALID)))
    }

    fn rejection(&mut self, command: Command) -> Option<String> {
        if let Reply::Rejected(rejection) = self.run(command) { Some(rejection.to_string()) } else { None }
    }

    fn run(&mut self, command: Command) -> Reply {
        assert!(command.level() <= self.level(), "the cluster's feature level is too low for {command:?}");
        let commands = vec![decode_command(encode_command(&command.into())).expect(VALID)];
        self.append(LogEntry::new(self.now, commands)).remove(0)
    }

    fn append(&mut self, entry: LogEntry) -> Vec<Reply> {
        let applied = self.machine.apply(self.machine.applied_index() + 1, &entry).expect(READABLE);
        self.log.push(entry);
        applied.replies
    }
}
