//! Chooses the commands for job sets, overrides and targets, and the upgrade to the newest feature level.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{AlarmTarget, JobSet, RunOverrides, SecretParams};

use super::{KnownIds, Source, group, job, task};
use crate::Command;
use crate::schema::command::{JobOperation, RaiseLevel, Trigger};
use crate::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use crate::schema::level::NEWEST;
use crate::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};

/// The name of a param that is secret in some jobs and overridden in some runs.
const PARAM: &str = "p";

impl KnownIds {
    pub(super) fn job_set_command(&self, source: &mut Source<'_>, at: u64) -> Command {
        let set = JobSet::new(source.pick(&["a", "a", "b"])).expect("the job set name is valid");
        let (request, reason) = (self.request(source), String::new());
        match source.byte() % 8 {
            0 | 1 => Command::RaiseLevel(RaiseLevel { to: NEWEST }),
            2..=4 => {
                let (take_over, jobs) = (source.flag(), source.up_to(3, |source| definition(source, at)));
                Command::ApplyJobs(ApplyJobs { request, set, take_over, reason, jobs })
            }
            5 => {
                let tasks = source.up_to(3, |source| (group(source), task(source)));
                Command::PruneJobs(PruneJobs { request, set, reason, tasks })
            }
            6 => {
                let operation =
                    JobOperation { request, job: self.job_ref(source), expected_revision: 0, reason };
                let overrides = Arc::new(RunOverrides { params: params(source), ..RunOverrides::default() });
                Command::Trigger(Trigger { operation, overrides: Some(overrides) })
            }
            _ => {
                let name =
                    AlarmTarget::new(source.pick(&["ops", "mail"])).expect("the alarm target is valid");
                let row = TargetRow {
                    format: TargetFormat::Mail,
                    url: WriteOnly::default(),
                    secret: WriteOnly::default(),
                    recipients: vec!["ops@example.com".to_owned()],
                    route: TargetRoute::default(),
                };
                Command::SetTarget(SetTarget { name, target: source.flag().then(|| Box::new(row)) })
            }
        }
    }
}

fn definition(source: &mut Source<'_>, at: u64) -> JobDefinition {
    let (mut spec, mut stored_secrets) = (job(source, at), Vec::new());
    match source.byte() % 8 {
        1 => spec.secret_params = SecretParams::new(params(source)),
        2 => stored_secrets.push(PARAM.to_owned()),
        3 => spec.extension.secret_payload = true,
        4 if spec.is_periodic() && !spec.is_on_demand() => {
            spec.extension.close_failures = raftsman_domain::CloseFailures::OnSuccess;
        }
        _ => {}
    }
    JobDefinition::new(Arc::new(spec), stored_secrets)
}

fn params(source: &mut Source<'_>) -> BTreeMap<String, String> {
    BTreeMap::from([(PARAM.to_owned(), source.byte().to_string())])
}
