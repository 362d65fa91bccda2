//! The arguments that select a job, either by job id or by task id and node group.

use clap::ArgGroup;
use raftsman_client::{JobClient, JobRef};
use raftsman_domain::{JobId, RunId};

use super::super::common::failure::Failure;
use super::NODE_GROUP_DEFAULT;

/// Selects a job by the id that the cluster assigned, or by the task id that its submitter chose.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
#[command(group = one_of(["job", "task_id"]))]
pub(super) struct Target {
    /// Job id, such as 42.0
    #[arg(value_name = "JOB", value_parser = job_id)]
    job: Option<String>,
    #[command(flatten)]
    task: TaskSelector,
}

/// Selects a job or one of its runs.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
#[command(group = one_of(["job", "task_id"]))]
pub(super) struct RunTarget {
    /// Job id (42.0) or run id (42.0/3)
    #[arg(value_name = "JOB|RUN", value_parser = job_or_run_id)]
    job: Option<String>,
    #[command(flatten)]
    task: TaskSelector,
}

/// Selects a job by its task id, which is unique within a node group.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
struct TaskSelector {
    /// Select the job by its task id instead of its job id
    #[arg(long, value_name = "TASK_ID", allow_negative_numbers = true)]
    task_id: Option<String>,
    /// Node group in which to look up --task-id
    #[arg(short = 'g', long, value_name = "GROUP", default_value = NODE_GROUP_DEFAULT, conflicts_with = "job")]
    node_group: String,
}

fn one_of(names: [&'static str; 2]) -> ArgGroup {
    ArgGroup::new("which").required(true).args(names)
}

impl TaskSelector {
    fn job_ref(&self, id: Option<&String>) -> JobRef {
        match (id, &self.task_id) {
            (Some(id), _) => JobRef::Id(id.clone()),
            (None, task_id) => JobRef::task(&self.node_group, task_id.clone().unwrap_or_default()),
        }
    }
}

impl Target {
    pub(super) fn job_ref(&self) -> JobRef {
        self.task.job_ref(self.job.as_ref())
    }
}

impl RunTarget {
    /// Returns the job id or run id, looking up the task id if necessary.
    pub(super) async fn id(&self, client: &JobClient) -> Result<String, Failure> {
        match self.task.job_ref(self.job.as_ref()) {
            JobRef::Id(id) => Ok(id),
            task @ JobRef::Task { .. } => Ok(client.get(task).await?.job_id),
        }
    }
}

/// Validates a job id and returns it unchanged.
///
/// # Errors
/// Returns a hint if `text` is a run id or looks like a task id.
pub(super) fn job_id(text: &str) -> Result<String, String> {
    match text.parse::<RunId>() {
        Ok(run) => Err(format!("this is a run id; its job is {}", run.job)),
        Err(_) => job_or_run_id(text),
    }
}

/// Like [`job_id`], but also accepts a run id.
pub(super) fn job_or_run_id(text: &str) -> Result<String, String> {
    if text.parse::<JobId>().is_ok() || text.parse::<RunId>().is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected an id such as 42.0; to select a job by its task id, use --task-id and -g".into())
}

/// Converts a [`Target`] to the `target` field of a request. The caller imports `JobRef` and `pb`.
macro_rules! target {
    ($of:ident, $target:expr) => {
        Some(match $target.job_ref() {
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

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        target: Target,
    }

    fn target(line: &str) -> Result<JobRef, String> {
        let parsed = TestCli::try_parse_from(std::iter::once("get").chain(line.split(' ')));
        parsed.map(|line| line.target.job_ref()).map_err(|error| error.to_string())
    }

    #[test]
    fn job_is_selected_by_id_or_by_task_id_and_group() {
        assert_eq!(target("42.0"), Ok(JobRef::Id("42.0".into())));
        assert_eq!(target("--task-id ship-1"), Ok(JobRef::task("default", "ship-1")));
        assert_eq!(target("--task-id ship-1 -g trade"), Ok(JobRef::task("trade", "ship-1")));
        for (line, expected) in [
            ("nightly", "use --task-id"),
            ("42.0/3", "its job is 42.0"),
            ("42.0 --task-id ship-1", "cannot be used with"),
            ("42.0 -g trade", "cannot be used with"),
            ("-g trade", "<JOB|--task-id <TASK_ID>>"),
        ] {
            let problem = target(line).expect_err(line);
            assert!(problem.contains(expected), "{line}: {problem}");
        }
    }
}
