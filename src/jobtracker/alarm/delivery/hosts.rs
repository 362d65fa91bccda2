//! Finds where a run was executed: its host, the response of the URL that it called, and the hosts of its broadcast.

use raftsman_domain::{Children, RunId};
use raftsman_state_machine::schema::row::ActiveState;
use raftsman_state_machine::schema::workflow::WorkflowId;
use raftsman_state_machine::{BaseError, ReadRows, Rows, RunState};

/// How many children of a broadcast are read. A message has room for fewer names.
const CHILDREN_MAX: usize = 1000;

/// A host is known by the name of its TaskTracker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Hosts {
    /// The host of the last execution. For a workflow, that of the failed child whose output is shown.
    pub(super) last: Option<String>,
    /// The status of the response, such as `503 Service Unavailable`.
    pub(super) http_status: Option<String>,
    pub(super) broadcast: Option<Broadcast>,
}

/// A broadcast that has failed on some hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Broadcast {
    pub(super) total: u32,
    pub(super) failed: HostList,
    pub(super) succeeded: HostList,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostList {
    pub(super) count: u32,
    /// The names among the first [`CHILDREN_MAX`] children.
    pub(super) names: Vec<String>,
}

pub(super) fn of(rows: &Rows<'_>, run: RunId) -> Result<Hosts, BaseError> {
    let mut hosts = Hosts::default();
    if let Some(id) = rows.run(run)?.and_then(|run| run.workflow()) {
        hosts.broadcast = failed_broadcast(rows, id)?;
    }
    let executed = rows.failed_descendant(run)?.unwrap_or(run);
    let Some((run, job)) = rows.run(executed)?.zip(rows.job(executed.job)?) else { return Ok(hosts) };
    let (executing, last) = match &run.state {
        RunState::Active(active) => match &active.state {
            ActiveState::Executing { tracker, .. } => (Some(tracker), active.attempts.last()),
            _ => (None, active.attempts.last()),
        },
        RunState::Ended(row) => (None, row.attempts.last()),
    };
    hosts.last = executing.or(last.map(|attempt| &attempt.tracker)).map(ToString::to_string);
    if job.spec.kind.is_http() {
        hosts.http_status = last.and_then(|attempt| http_status(&attempt.error)).map(str::to_owned);
    }
    Ok(hosts)
}

fn failed_broadcast(rows: &Rows<'_>, id: WorkflowId) -> Result<Option<Broadcast>, BaseError> {
    let Some(steps) = rows.started_steps(id)? else { return Ok(None) };
    let progress = steps.progress.iter().flat_map(|(_, workflow)| &workflow.steps);
    let mut all = steps.definition.steps.iter().zip(progress);
    let Some((_, step)) =
        all.find(|(step, row)| step.fan_out.children == Children::Broadcast && row.failed > 0)
    else {
        return Ok(None);
    };
    let counted = |count| HostList { count, names: Vec::new() };
    let (mut failed, mut succeeded) = (counted(step.failed), counted(step.succeeded));
    for child in rows.step_children((id, step), None, 0, CHILDREN_MAX)?.rows {
        if child.row.end.is_some() {
            let list = if child.row.has_succeeded() { &mut succeeded } else { &mut failed };
            list.names.push(child.row.key.clone());
        }
    }
    Ok(Some(Broadcast { total: step.total.unwrap_or(step.created), failed, succeeded }))
}

/// A worker reports the status only within its error, after a URL that has no spaces and can fill the error's line.
fn http_status(error: &str) -> Option<&str> {
    let (call, rest) = error.split_once(" returned ")?;
    let status = rest.split(" after ").next()?.split(", but ").next()?;
    let has_code =
        status.split(' ').next().is_some_and(|code| code.len() == 3 && code.parse::<u16>().is_ok());
    (has_code && !call.contains(": ")).then_some(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_comes_from_the_response_and_not_from_a_quoted_text() {
        for (error, status) in [
            (
                "GET http://a/b returned 503 Service Unavailable after 3ms: returned 200",
                Some("503 Service Unavailable"),
            ),
            ("GET http://a/b returned 200 OK, but reading the body broke off", Some("200 OK")),
            ("GET http://a/b failed: the proxy returned 407", None),
            ("GET http://a/b returned nothing", None),
        ] {
            assert_eq!(http_status(error), status, "{error}");
        }
    }
}
