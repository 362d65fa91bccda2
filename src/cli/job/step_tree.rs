//! Reads the steps of a run, including those of nested workflows, and turns them into the lines of a tree.

use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::json::Json;
use raftsman_protocol::{display_message, pb};

use super::super::common::connect::workflows;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::{Column, Output, Row, Shape, column, wide};
use super::failure_report::error_line;
use super::{run_status, shortened};

/// The maximum number of requests for nested workflows and children, which keeps a redraw cheap for the leader.
const NESTED_READS_MAX: usize = 32;
/// The number of children shown below a fan-out. `job steps --step` lists all of them.
const CHILDREN_SHOWN: i32 = 3;

const COLUMNS: [Column; 8] = [
    column("STEP"),
    column("STATE"),
    column("PROGRESS"),
    column("DURATION"),
    column("RUN"),
    column("DETAIL"),
    wide("KIND"),
    wide("AFTER"),
];

/// Selects the steps of a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    All,
    /// Steps that ended without success, or have a child that did.
    Failed,
}

/// The steps of a run at one moment.
#[derive(Debug, Default)]
pub(super) struct StepTree {
    pub(super) root: pb::GetStepsResponse,
    nested: Vec<pb::GetStepsResponse>,
    pub(super) lines: Vec<Line>,
    /// Whether [`NESTED_READS_MAX`] left out some nested steps or children.
    is_truncated: bool,
}

/// A step, or a child of a fan-out.
#[derive(Clone, Debug, Default)]
pub(super) struct Line {
    /// The names from the top of the tree, such as `regions[2]/deploy`.
    pub(super) path: String,
    pub(super) name: String,
    pub(super) depth: usize,
    pub(super) state: &'static str,
    pub(super) progress: String,
    pub(super) duration: String,
    pub(super) run_id: String,
    /// The run, or the path to the nested run, that the step belongs to.
    pub(super) workflow: String,
    /// The step's name, also on the line of a child.
    pub(super) step: String,
    /// Why the step waits or did not run, or its error.
    pub(super) detail: String,
    pub(super) kind: String,
    pub(super) after: String,
}

/// What is shown below a line.
enum Below {
    Nothing,
    /// The steps of the child at this path.
    Steps(String),
    Children(Box<pb::ListChildrenRequest>),
}

impl StepTree {
    /// Reads the tree of a job or run.
    ///
    /// # Errors
    /// Fails if the run does not exist or the cluster is unavailable.
    pub(super) async fn read(
        client: &JobClient,
        id: &str,
        selection: Selection,
    ) -> Result<StepTree, ClientError> {
        let mut tree =
            StepTree { root: selection.apply(get_steps(client, id).await?), ..StepTree::default() };
        let root = tree.root.run.as_ref().map_or("", |run| run.run_id.as_str());
        let mut stack = step_lines(&tree.root, root, None);
        stack.reverse();
        let mut reads = 0;
        while let Some((line, below)) = stack.pop() {
            let inner = match below {
                Below::Nothing => Vec::new(),
                Below::Steps(_) | Below::Children(_) if reads == NESTED_READS_MAX => {
                    tree.is_truncated = true;
                    Vec::new()
                }
                Below::Steps(path) => {
                    reads += 1;
                    let nested = unless_hidden(get_steps(client, &path).await)?.map(|it| selection.apply(it));
                    let lines =
                        nested.iter().flat_map(|nested| step_lines(nested, &path, Some(&line))).collect();
                    tree.nested.extend(nested);
                    lines
                }
                Below::Children(request) => {
                    reads += 1;
                    let page = unless_hidden(list_children(client, *request).await)?.unwrap_or_default();
                    page.children.iter().map(|child| child_line(child, &line, tree.now())).collect()
                }
            };
            stack.extend(inner.into_iter().rev());
            tree.lines.push(line);
        }
        Ok(tree)
    }

    /// Returns the cluster time at which the tree was read.
    pub(super) fn now(&self) -> Option<prost_types::Timestamp> {
        self.root.read.and_then(|read| read.time)
    }

    /// Describes the run as a whole in one line.
    pub(super) fn summary(&self) -> String {
        let mut text = run_status::summary(self.root.run.as_ref());
        if !self.root.continued_by.is_empty() {
            text += &format!("; the steps are those of its retry {}", self.root.continued_by);
        }
        if self.is_truncated {
            text += "; some nested steps are left out, so pass a nested run's id to see them";
        }
        text
    }

    /// Formats the tree as a table, or as the paths of its steps.
    pub(super) fn table(&self, output: Output) -> String {
        let row = |(at, line): (usize, &Line)| {
            let is_last = self.lines.get(at + 1).is_none_or(|next| next.depth < line.depth);
            let branch = match line.depth.checked_sub(1) {
                None => String::new(),
                Some(above) => "│  ".repeat(above) + if is_last { "└─ " } else { "├─ " },
            };
            let Line { path, name, state, progress, duration, run_id, detail, kind, after, .. } =
                line.clone();
            let cells = vec![branch + &name, state.into(), progress, duration, run_id, detail, kind, after];
            Row { id: path, cells, json: () }
        };
        let rows: Vec<Row<()>> = self.lines.iter().enumerate().map(row).collect();
        output.render(Shape::Many, &COLUMNS, &rows)
    }

    /// Returns the API's response for the run, with the responses for its nested workflows in `nested`.
    pub(super) fn json_row(&self) -> Row<JsonObject> {
        let nested = self.nested.iter().map(|nested| Json::from(json::to_json(nested))).collect();
        let json = json::to_json(&self.root).with("nested", Json::List(nested));
        Row { id: String::new(), cells: Vec::new(), json: json.with("truncated", self.is_truncated) }
    }
}

impl Selection {
    fn apply(self, mut response: pb::GetStepsResponse) -> pb::GetStepsResponse {
        use pb::StepState::{Blocked, Cancelled, Failed};
        if self == Selection::Failed {
            response
                .steps
                .retain(|step| step.failed > 0 || matches!(step.state(), Failed | Blocked | Cancelled));
        }
        response
    }
}

/// Reads the top-level steps of a job (`42.0`) or a run (`42.0/3`).
pub(super) async fn get_steps(client: &JobClient, id: &str) -> Result<pb::GetStepsResponse, ClientError> {
    use pb::get_steps_request::Target::{JobId, RunId};
    let target = if id.contains('/') { RunId(id.into()) } else { JobId(id.into()) };
    let request = pb::GetStepsRequest { target: Some(target), ..Default::default() };
    client.read(request, async |via, request| workflows(via).get_steps(request).await).await
}

pub(super) async fn list_children(
    client: &JobClient,
    request: pb::ListChildrenRequest,
) -> Result<pb::ListChildrenResponse, ClientError> {
    client.read(request, async |via, request| workflows(via).list_children(request).await).await
}

/// Turns the exit codes "not found" and "permission denied" into `None`. Between two reads, a retry can replace a child,
/// and the run can expire or leave the caller's scope.
fn unless_hidden<T>(read: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match read {
        Err(error) if error.reason().is_some_and(|reason| matches!(reason.exit_code(), 3 | 5)) => Ok(None),
        read => read.map(Some),
    }
}

pub(super) fn step_name(status: &pb::StepStatus) -> &str {
    status.step.as_ref().map_or("", |step| step.name.as_str())
}

pub(super) fn step_state(status: &pb::StepStatus) -> &'static str {
    json::enum_name(status.state().as_str_name(), "STEP_STATE_")
}

/// Returns the id of a child's only run.
pub(super) fn child_run_id(child: &pb::Child) -> String {
    format!("{}/0", child.job_id)
}

/// Returns the path to a child below a run or another path. Unlike the child's run id, it works after the child has expired.
pub(super) fn child_path(workflow: &str, step: &str, child: &pb::Child) -> String {
    format!("{workflow}/{step}[{}]", child.index)
}

fn step_lines(response: &pb::GetStepsResponse, workflow: &str, parent: Option<&Line>) -> Vec<(Line, Below)> {
    let now = response.read.and_then(|read| read.time);
    let line = |status: &pb::StepStatus| {
        let name = step_name(status);
        let detail = if status.why.is_empty() { error_line(&status.error) } else { status.why.clone() };
        let line = Line {
            path: parent.map_or_else(|| name.to_owned(), |parent| format!("{}/{name}", parent.path)),
            name: name.into(),
            depth: parent.map_or(0, |parent| parent.depth + 1),
            state: step_state(status),
            progress: progress(status),
            duration: elapsed(status.start_time, status.end_time.or(now)),
            run_id: status.child.as_ref().map(child_run_id).unwrap_or_default(),
            workflow: workflow.into(),
            step: name.into(),
            detail: with_decision(status.decision.as_ref(), &detail),
            kind: status.step.as_ref().map(|step| step.kind.clone()).unwrap_or_default(),
            after: status.predecessors.join(","),
        };
        (line, below_step(status, workflow))
    };
    response.steps.iter().map(line).collect()
}

/// Below a fan-out, the first failed children are shown or, if they are workflows, the first active ones.
fn below_step(status: &pb::StepStatus, workflow: &str) -> Below {
    let is_nested = status.step.as_ref().is_some_and(|step| !step.steps.is_empty());
    let filter = match &status.child {
        Some(child) => return below_child(workflow, step_name(status), child),
        None if status.failed > 0 => pb::ChildFilter::Failed,
        None if is_nested && status.active > 0 => pb::ChildFilter::Active,
        None => return Below::Nothing,
    };
    Below::Children(Box::new(pb::ListChildrenRequest {
        run_id: workflow.into(),
        step: step_name(status).into(),
        filter: filter.into(),
        page_size: CHILDREN_SHOWN,
        ..Default::default()
    }))
}

fn below_child(workflow: &str, step: &str, child: &pb::Child) -> Below {
    if child.has_steps { Below::Steps(child_path(workflow, step, child)) } else { Below::Nothing }
}

fn child_line(child: &pb::Child, step: &Line, now: Option<prost_types::Timestamp>) -> (Line, Below) {
    let line = Line {
        path: format!("{}[{}]", step.path, child.index),
        name: format!("[{}] {}", child.index, shortened(child.key.as_bytes())),
        depth: step.depth + 1,
        state: json::run_state(child.state()),
        duration: elapsed(child.create_time, child.end_time.or(now)),
        run_id: child_run_id(child),
        detail: with_decision(child.decision.as_ref(), &error_line(&child.error)),
        ..Line::default()
    };
    (line, below_child(&step.workflow, &step.step, child))
}

/// Puts the decision about an approval before a step's or child's message. A rejection replaces the message, which only
/// says that the child was cancelled.
fn with_decision(decision: Option<&pb::ApprovalDecision>, message: &str) -> String {
    match decision {
        None => display_message(message),
        Some(decision) if message.is_empty() || !decision.approved => decision.describe(),
        Some(decision) => format!("{}; {}", decision.describe(), display_message(message)),
    }
}

/// Formats the counts of a step, such as `37/200, 8 active, 1 failed or cancelled`. The first number counts successful
/// children. A step has one counter for all children that ended without success.
fn progress(status: &pb::StepStatus) -> String {
    if status.total == 0 && status.state() != pb::StepState::Succeeded {
        return String::new();
    }
    let mut text = format!("{}/{}", status.succeeded, status.total);
    for (count, label) in [(status.active, "active"), (status.failed, "failed or cancelled")] {
        if count > 0 && status.total > 1 {
            text += &format!(", {count} {label}");
        }
    }
    text
}

/// Formats the time between two instants with two units at most, or returns an empty string if one is missing.
pub(super) fn elapsed(from: Option<prost_types::Timestamp>, until: Option<prost_types::Timestamp>) -> String {
    let Some((from, until)) = json::timestamp(from).zip(json::timestamp(until)) else { return String::new() };
    let ms = until.since(from).get();
    match ms / 1000 {
        0 => format!("{ms}ms"),
        seconds @ 1..60 => format!("{seconds}.{}s", ms % 1000 / 100),
        seconds @ 60..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        seconds => format!("{}h{:02}m", seconds / 3600, seconds % 3600 / 60),
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Timestamp;

    use super::*;
    use crate::common::output::Format;

    fn at(ms: u64) -> Option<prost_types::Timestamp> {
        Some(raftsman_protocol::timestamp(Timestamp::from_millis(ms)))
    }

    fn status(name: &str, state: pb::StepState) -> pb::StepStatus {
        let step = Some(pb::Step { name: name.into(), ..Default::default() });
        pb::StepStatus { step, state: state.into(), ..Default::default() }
    }

    fn response() -> pb::GetStepsResponse {
        let settle = pb::StepStatus {
            total: 9,
            succeeded: 3,
            active: 2,
            failed: 1,
            start_time: at(1_000),
            ..status("settle", pb::StepState::Running)
        };
        let total =
            pb::StepStatus { why: "It waits for settle.".into(), ..status("total", pb::StepState::Pending) };
        let read = Some(pb::ReadMark { time: at(66_000), ..Default::default() });
        pb::GetStepsResponse { steps: vec![settle, total], read, ..Default::default() }
    }

    #[test]
    fn tree_shows_children_below_their_step_and_escapes_their_text() {
        let mut lines: Vec<Line> =
            step_lines(&response(), "7.0/0", None).into_iter().map(|(line, _)| line).collect();
        let child = pb::Child {
            index: 4,
            job_id: "7.1".into(),
            state: pb::RunState::Dead.into(),
            key: "eu".into(),
            error: "no\u{1b}[2J".into(),
            ..Default::default()
        };
        let (child, _) = child_line(&child, &lines[0], None);
        lines.insert(1, child);
        let tree = StepTree { lines, ..StepTree::default() };
        expect_test::expect![[r#"
            STEP       STATE    PROGRESS                              DURATION  RUN    DETAIL
            settle     RUNNING  3/9, 2 active, 1 failed or cancelled  1m05s
            └─ [4] eu  DEAD                                                     7.1/0  no\u{1b}[2J
            total      PENDING                                                         It waits for settle.
        "#]]
        .assert_eq(&tree.table(Output { format: Format::Table, headers: true }));
        assert_eq!(tree.table(Output { format: Format::Id, headers: true }), "settle\nsettle[4]\ntotal\n");
    }

    #[test]
    fn progress_does_not_report_cancelled_children_as_failed() {
        let cancelled = pb::StepStatus {
            total: 3,
            succeeded: 1,
            failed: 2,
            ..status("settle", pb::StepState::Cancelled)
        };
        assert_eq!(progress(&cancelled), "1/3, 2 failed or cancelled");
    }

    #[test]
    fn nested_steps_are_read_by_their_path() {
        let (settle, _) = step_lines(&response(), "7.0/0/eu[0]", None).remove(0);
        let child = pb::Child { index: 4, has_steps: true, ..Default::default() };
        let (_, below) = child_line(&child, &settle, None);
        assert!(matches!(below, Below::Steps(path) if path == "7.0/0/eu[0]/settle[4]"));
    }

    #[test]
    fn failed_selection_keeps_a_running_step_with_a_failed_child() {
        let selected = Selection::Failed.apply(response());
        assert_eq!(selected.steps.iter().map(step_name).collect::<Vec<_>>(), ["settle"]);
    }

    #[test]
    fn durations_have_two_units_at_most() {
        let shown = [250, 1_250, 59_999, 60_000, 7_500_000].map(|ms| elapsed(at(1), at(1 + ms)));
        assert_eq!(shown, ["250ms", "1.2s", "59.9s", "1m00s", "2h05m"]);
        assert_eq!(elapsed(None, at(1)), "");
    }
}
