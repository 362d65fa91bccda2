//! The arguments that select a job, either by job id or by task id. Text that is a valid id is never read as a task id,
//! and a task id that several node groups have is never resolved by a guess.

use std::collections::BTreeSet;

use clap::ArgGroup;
use raftsman_client::{ClientError, JobClient, JobRef};
use raftsman_domain::{JobId, RunId, TaskId};
use raftsman_protocol::{Reason, pb};

use super::super::common::connect::access_service;
use super::super::common::failure::Failure;
use super::super::common::output::printable;
use super::super::common::pagination::page_size;
use super::NODE_GROUP_DEFAULT;

/// Selects a job by the id that the cluster assigned, or by the task id that its submitter chose.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
#[command(group = one_of(["job", "task_id"]))]
pub(super) struct Target {
    /// Job id (42.0) or task id
    #[arg(value_name = "JOB", value_parser = job_or_task_id)]
    job: Option<String>,
    #[command(flatten)]
    task: TaskSelector,
}

/// Selects a job or one of its runs.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
#[command(group = one_of(["job", "task_id"]))]
pub(super) struct RunTarget {
    /// Job id (42.0), run id (42.0/3) or task id
    #[arg(value_name = "JOB|RUN", value_parser = any_id)]
    job: Option<String>,
    #[command(flatten)]
    task: TaskSelector,
}

/// Selects a job by its task id, which is unique within a node group.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub(super) struct TaskSelector {
    /// Select the job by this task id, even if it looks like a job id
    #[arg(long, value_name = "TASK_ID", allow_negative_numbers = true)]
    pub(super) task_id: Option<String>,
    /// Node group of the task id. Default: the only one that has it, or `default` with --task-id
    #[arg(short = 'g', long, value_name = "GROUP")]
    pub(super) node_group: Option<String>,
}

fn one_of(names: [&'static str; 2]) -> ArgGroup {
    ArgGroup::new("which").required(true).args(names)
}

impl Target {
    /// Returns the job id or the task key, looking up the node group if necessary.
    pub(super) async fn job_ref(&self, client: &JobClient) -> Result<JobRef, Failure> {
        self.task.job_ref(self.job.as_deref(), client).await
    }
}

impl RunTarget {
    /// Returns the job id or run id, looking up the task id if necessary.
    pub(super) async fn id(&self, client: &JobClient) -> Result<String, Failure> {
        self.task.id(self.job.as_deref(), client).await
    }

    /// Returns the run, if the argument is a run id.
    pub(super) fn run(&self) -> Option<RunId> {
        self.job.as_deref()?.parse().ok()
    }

    /// Reads the job, or the job of the run.
    pub(super) async fn job(&self, client: &JobClient) -> Result<pb::StoredJob, Failure> {
        let of_run = self.run().map(|run| run.job.to_string());
        let job = self.task.job_ref(of_run.as_deref().or(self.job.as_deref()), client).await?;
        get(job, client).await
    }
}

/// An optional `job` is the positional argument.
impl TaskSelector {
    pub(super) async fn id(&self, job: Option<&str>, client: &JobClient) -> Result<String, Failure> {
        match self.job_ref(job, client).await? {
            JobRef::Id(id) => Ok(id),
            task @ JobRef::Task { .. } => Ok(get(task, client).await?.job_id),
        }
    }

    async fn job_ref(&self, job: Option<&str>, client: &JobClient) -> Result<JobRef, Failure> {
        match (job, self.node_group.as_deref()) {
            (Some(id), None) if is_id(id) => Ok(JobRef::Id(id.to_owned())),
            (Some(id), Some(_)) if is_id(id) => Err(Failure::usage(
                "--node-group",
                format!(
                    "cannot be used with the id {id}; leave it out, or use --task-id if {id} is a task id"
                ),
            )),
            (Some(task_id), Some(group)) => Ok(JobRef::task(group, task_id)),
            (Some(task_id), None) => Ok(JobRef::task(only_group_of(client, task_id).await?, task_id)),
            (None, group) => Ok(JobRef::task(
                group.unwrap_or(NODE_GROUP_DEFAULT),
                self.task_id.clone().unwrap_or_default(),
            )),
        }
    }
}

/// Reads the job. If the node group has none with the task id, the error names the groups that have one.
async fn get(job: JobRef, client: &JobClient) -> Result<pb::StoredJob, Failure> {
    let error = match client.get(job.clone()).await {
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    if error.reason() == Some(Reason::JobNotFound)
        && let JobRef::Task { node_group, task_id } = &job
        && let Ok(groups) = visible_groups_of(client, task_id).await
        && !groups.is_empty()
    {
        let names = Vec::from_iter(groups).join(", ");
        return Err(Failure::NotFound(printable(&format!(
            "node group {node_group} has no job with the task id {task_id:?}, but these node groups do: \
                 {names}; choose one with -g [{}]",
            Reason::JobNotFound
        ))));
    }
    Err(error.into())
}

/// Returns the one node group within the caller's scope that has a job with this task id.
async fn only_group_of(client: &JobClient, task_id: &str) -> Result<String, Failure> {
    let mut groups = visible_groups_of(client, task_id).await?;
    if groups.len() > 1 {
        let names = printable(&Vec::from_iter(groups).join(", "));
        let problem =
            format!("the task id {task_id:?} exists in several node groups: {names}; choose one with -g");
        return Err(Failure::usage("JOB", problem));
    }
    groups.pop_first().ok_or_else(|| {
        Failure::NotFound(format!(
            "no job has the task id {task_id:?}, and it is not a job id such as 42.0; see `raftsman job list`"
        ))
    })
}

/// Returns the node groups within the caller's scope that have a job with this task id.
async fn visible_groups_of(client: &JobClient, task_id: &str) -> Result<BTreeSet<String>, ClientError> {
    match groups_of(client, task_id, "").await {
        // A token with a scope must name a node group in each request.
        Err(denied) if denied.reason() == Some(Reason::PermissionDenied) => {
            let call = async |via, request| access_service(via).get_caller(request).await;
            let allowed = client.call(pb::GetCallerRequest {}, call).await?.node_groups;
            if allowed.is_empty() {
                return Err(denied);
            }
            let mut groups = BTreeSet::new();
            for group in allowed {
                groups.extend(groups_of(client, task_id, &group).await?);
            }
            Ok(groups)
        }
        listed => listed,
    }
}

/// Returns the node groups that have a job with this task id. An empty `node_group` searches all of them.
async fn groups_of(
    client: &JobClient,
    task_id: &str,
    node_group: &str,
) -> Result<BTreeSet<String>, ClientError> {
    let mut request = pb::ListJobsRequest {
        task_id: task_id.into(),
        node_group: node_group.into(),
        // Children share the task id of their workflow, but may be in other node groups.
        top_level_only: true,
        page_size: page_size(0, 0),
        ..Default::default()
    };
    let mut groups = BTreeSet::new();
    loop {
        let page = client.list_jobs(request.clone()).await?;
        groups.extend(page.jobs.into_iter().filter_map(|job| Some(job.spec?.node_group)));
        if page.next_page_token.is_empty() {
            return Ok(groups);
        }
        request.page_token = page.next_page_token;
    }
}

fn is_id(text: &str) -> bool {
    text.parse::<JobId>().is_ok() || text.parse::<RunId>().is_ok()
}

/// Validates a job id and returns it unchanged.
///
/// # Errors
/// Returns a hint if `text` is a run id or looks like a task id.
pub(super) fn job_id(text: &str) -> Result<String, String> {
    if !is_id(text) {
        return Err(
            "expected an id such as 42.0; to select a job by its task id, use --task-id and -g".into()
        );
    }
    job_or_task_id(text)
}

fn job_or_task_id(text: &str) -> Result<String, String> {
    match text.parse::<RunId>() {
        Ok(run) => Err(format!("this is a run id; its job is {}", run.job)),
        Err(_) => any_id(text),
    }
}

/// Accepts a job id, a run id or a task id.
pub(super) fn any_id(text: &str) -> Result<String, String> {
    if is_id(text) || TaskId::new(text).is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected an id such as 42.0, or a task id".into())
}

/// Converts a [`JobRef`] to the `target` field of a request. The caller imports `JobRef` and `pb`.
macro_rules! target {
    ($of:ident, $job_ref:expr) => {
        Some(match $job_ref {
            JobRef::Id(id) => pb::$of::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::$of::Target::Task(pb::TaskKey { node_group, task_id })
            }
        })
    };
}
pub(super) use target;

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        target: Target,
    }

    #[test]
    fn job_must_be_named_exactly_once() {
        let parse = |line: &str| TestCli::try_parse_from(std::iter::once("get").chain(line.split(' ')));
        assert_eq!(parse("nightly -g trade").unwrap().target.job.as_deref(), Some("nightly"));
        for (line, expected) in [
            ("", "or a task id"),
            ("42.0/3", "its job is 42.0"),
            ("42.0 --task-id ship-1", "cannot be used with"),
            ("-g trade", "<JOB|--task-id <TASK_ID>>"),
        ] {
            let problem = parse(line).expect_err(line).to_string();
            assert!(problem.contains(expected), "{line}: {problem}");
        }
    }
}
