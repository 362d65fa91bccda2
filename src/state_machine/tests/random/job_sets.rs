//! Runs the differential test with job sets, overrides and targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{
    AlarmTarget, CloseFailures, JobSet, JobSpec, Millis, OnConflict, ReportOn, RunOverrides, Schedule,
};

use super::{Mix, Setup, Simulation, run_seeds};
use crate::schema::command::{Command, JobOperation, JobRef, RequestKey, Submit, Trigger};
use crate::schema::job_set::{ApplyJobs, ApplyOutcome, ApplyRefusal, JobDefinition, PruneJobs};
use crate::schema::level::{Rule, SCHEDULE_SETS, URL_JOBS, V0_1_3};
use crate::schema::reply::Rejection;
use crate::schema::row::Row;
use crate::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange, ScheduleRef};
use crate::schema::target::SetTarget;
use crate::tests::job_sets::webhook;
use crate::{Key, Reply};

const REQUIRED_CASES: &[(&str, u64)] = &[
    ("cancelled while waiting", 10),
    ("cancelled in bulk", 10),
    ("apply created", 50),
    ("apply updated", 30),
    ("apply unchanged", 30),
    ("apply ended", 10),
    ("apply refused", 30),
    ("position inherited", 2),
    ("pruned", 30),
    ("dispatched with overrides", 3),
];

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_job_sets() {
    run_seeds(|_| Setup::newest(Mix::JobSets), REQUIRED_CASES);
}

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_schedule_sets() {
    let required = [
        ("schedule joined", 30),
        ("schedule transferred", 3),
        ("schedule pruned", 10),
        ("restored suspended", 1),
    ];
    run_seeds(|_| Setup::newest(Mix::ScheduleSets), &required);
}

impl Simulation {
    /// The commands have no request key, so that their replies are never replayed with an explanation.
    pub(super) fn job_set_commands(&mut self) -> Vec<Command> {
        let set = JobSet::new(self.rng.choose(&["a", "a", "a", "a", "b"])).unwrap();
        if self.setup.mix >= Mix::ScheduleSets
            && self.level >= SCHEDULE_SETS
            && !self.rng.one_in(4)
            && let Some(commands) = self.schedule_set_commands(&set)
        {
            return commands;
        }
        let (request, reason) = (RequestKey::None, String::new());
        match self.rng.below(12) {
            0..=7 => {
                let mut jobs = BTreeMap::new();
                for _ in 0..=self.rng.below(3) {
                    let spec = Arc::new(self.definition());
                    let key = (spec.node_group.clone(), spec.task_id.clone());
                    jobs.insert(key, JobDefinition::new(spec, Vec::new()));
                }
                let (take_over, jobs) = (self.rng.one_in(2), jobs.into_values().collect());
                vec![Command::ApplyJobs(ApplyJobs { request, set, take_over, reason, jobs })]
            }
            8 | 9 => {
                let keys: Vec<_> = self.model.members.keys().cloned().collect();
                let tasks = (0..2).filter_map(|_| self.rng.pick(&keys)).collect();
                vec![Command::PruneJobs(PruneJobs { request, set, reason, tasks })]
            }
            10 => {
                let mut operation = self.on_job();
                operation.request = request;
                let params = BTreeMap::from([("day".to_owned(), self.at.to_string())]);
                let overrides = Arc::new(RunOverrides { params, ..RunOverrides::default() });
                vec![Command::Trigger(Trigger { operation, overrides: Some(overrides) }), self.dispatch()]
            }
            _ => {
                let name = AlarmTarget::new(self.rng.choose(&["ops", "mail"])).unwrap();
                let mut target = webhook();
                target.route.extension.reports = self.level >= URL_JOBS && name.as_str() == "mail";
                vec![Command::SetTarget(SetTarget { name, target: self.rng.one_in(2).then_some(target) })]
            }
        }
    }

    /// Returns some of the commands in the life of a declared schedule.
    fn schedule_set_commands(&mut self, set: &JobSet) -> Option<Vec<Command>> {
        let periodic = self.model.jobs.iter().filter(|(_, job)| job.is_active() && job.spec.is_periodic());
        let periodic: Vec<_> = periodic.map(|(id, job)| (*id, job.revision, Arc::clone(&job.spec))).collect();
        let (job, revision, spec) = self.rng.pick(&periodic)?;
        let seen =
            ScheduleRef { node_group: spec.node_group.clone(), task_id: spec.task_id.clone(), job, revision };
        let command = |change| {
            Command::ChangeScheduleSet(ChangeScheduleSet {
                set: set.clone(),
                change,
                jobs: vec![seen.clone()],
            })
        };
        let prune_after = Millis::from_secs(self.rng.choose(&[60, 600]));
        let suspend = JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(job),
            expected_revision: 0,
            reason: String::new(),
        };
        let jobs = vec![Arc::new(JobSpec { on_conflict: OnConflict::Replace, ..JobSpec::clone(&spec) })];
        let mut commands = vec![
            command(MembershipChange::Join { prune_after }),
            Command::suspend(suspend),
            command(MembershipChange::Prune { undeclared_for: prune_after }),
            command(MembershipChange::Transfer(Declarer { set: JobSet::new("b").unwrap(), prune_after })),
            Command::Submit(Submit::new(RequestKey::None, jobs)),
        ];
        commands.retain(|_| self.rng.one_in(2));
        Some(commands).filter(|commands| !commands.is_empty())
    }

    /// Returns an earlier definition, the specification of a job, or a new one. Some are slightly changed.
    fn definition(&mut self) -> JobSpec {
        let known: Vec<JobSpec> = match self.rng.below(4) {
            0 | 1 => self.model.members.values().filter_map(|member| member.definition.clone()).collect(),
            2 => self.model.jobs.values().map(|job| JobSpec::clone(&job.spec)).collect(),
            _ => Vec::new(),
        };
        let other = self.spec();
        let mut spec = self.rng.pick(&known).unwrap_or_else(|| other.clone());
        // Only the state machine sets this.
        spec.extension.failure = None;
        match self.rng.below(8) {
            0 => spec.priority = other.priority,
            1 => spec.schedule = other.schedule,
            2 => spec.extension.description = self.at.to_string(),
            3 if self.level >= URL_JOBS => {
                spec.extension.report_on = spec.extension.report_on.xor(Some(ReportOn::Success));
            }
            4..=6 if Rule::PositionsAreStored.applies_at(self.level) => {
                if let Schedule::Repeat(repeat) = &mut spec.schedule {
                    repeat.count = repeat.count.and(Some(self.at % 8)).filter(|count| *count > 0);
                }
            }
            _ => {}
        }
        if self.level >= V0_1_3 {
            let closes = spec.is_periodic() && !spec.is_on_demand() && !spec.task_id.as_str().ends_with('1');
            spec.extension.close_failures =
                if closes { CloseFailures::OnSuccess } else { CloseFailures::Manually };
        }
        JobSpec { on_conflict: OnConflict::Ignore, ..spec }
    }

    pub(super) fn compare_members(&self) {
        let stored = self.memory.rows().into_iter().filter_map(|row| match row {
            (Key::SetMember(group, task), Row::SetMember(it)) => Some((
                (group, task),
                it.set.clone(),
                it.extension.declared_by.clone(),
                it.job,
                it.definition.is_some(),
            )),
            _ => None,
        });
        let members = self.model.members.iter();
        let expected = members.map(|(key, it)| {
            (key.clone(), it.set.clone(), it.declared_by.clone(), it.job, it.definition.is_some())
        });
        assert_eq!(
            stored.collect::<Vec<_>>(),
            expected.collect::<Vec<_>>(),
            "after {:#?}",
            self.memory.log.last()
        );
    }
}

/// Removes the texts that explain a refusal or a failure, which the model does not produce.
pub(super) fn without_explanations(reply: &Reply) -> Reply {
    let mut reply = reply.clone();
    match &mut reply {
        Reply::Rejected(Rejection::InvalidOverrides(text)) => text.clear(),
        Reply::Dispatched(dispatched) => {
            for push in dispatched.pushes.iter_mut().filter(|push| push.spec.extension.failure.is_some()) {
                Arc::make_mut(&mut push.spec).extension.failure.iter_mut().for_each(|it| it.error.clear());
            }
        }
        Reply::Applied(results) => {
            for result in results {
                if let ApplyOutcome::Refused(ApplyRefusal::Invalid(text)) = &mut result.outcome {
                    text.clear();
                }
            }
        }
        _ => {}
    }
    reply
}
