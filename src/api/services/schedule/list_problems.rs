//! `ScheduleService.ListProblems`: lists what needs a person among the caller's jobs.

use raftsman_domain::NodeGroup;
use raftsman_jobtracker::health::{Problem, ProblemCode, Search};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb;
use raftsman_state_machine::{LoadSnapshot, Rows, StateMachine};
use tonic::{Request, Status};

use crate::auth::middleware;
use crate::common::handler_support::{invalid_argument, read_rows};

/// The maximum length of the list. The protocol documents it.
const PROBLEMS_MAX: usize = 1_000;

pub(super) async fn list_problems(
    tracker: &JobTracker,
    request: Request<pb::ListProblemsRequest>,
) -> Result<pb::ListProblemsResponse, Status> {
    let pb::ListProblemsRequest { node_group, code, consistency, described_max, .. } = request.get_ref();
    let mut scope = CallerContext::scope();
    if !node_group.is_empty() {
        middleware::check_group(tracker, &request, node_group)?;
        scope.groups = vec![NodeGroup::new(node_group).map_err(|error| invalid_argument(vec![error]))?];
    }
    let note = |machine: &StateMachine| machine.tables().load_snapshot();
    let read = |rows: &Rows<'_>, load: LoadSnapshot| {
        let indexes = tracker.index_reader();
        let health = tracker.health(rows, &load, &indexes);
        let found = Search::new(&health, &scope).complete()?;
        let is_listed = |problem: &&Problem| {
            !problem.is_consequence && (code.is_empty() || problem.code.as_str() == code)
        };
        let mut listed = found.problems.iter().filter(is_listed);
        let to_wire = |(position, problem): (u32, &Problem)| {
            if *described_max == 0 || position < *described_max {
                health.to_wire(problem)
            } else {
                problem.outline()
            }
        };
        let problems = (0..).zip(listed.by_ref().take(PROBLEMS_MAX)).map(to_wire).collect();
        let incomplete = found.is_incomplete || listed.next().is_some();
        let is_approval =
            |problem: &&Problem| !problem.is_consequence && problem.code == ProblemCode::AwaitingApproval;
        Ok(pb::ListProblemsResponse {
            problems,
            incomplete,
            open_failures: found.open_failures,
            approvals: u32::try_from(found.problems.iter().filter(is_approval).count()).unwrap_or(u32::MAX),
            search_incomplete: found.is_incomplete,
            ..pb::ListProblemsResponse::default()
        })
    };
    let (response, read) = read_rows(tracker, *consistency, note, read).await?;
    Ok(pb::ListProblemsResponse { read, ..response })
}
