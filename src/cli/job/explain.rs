//! `raftsman job explain`: prints why a run or step is in its state, and what would release it.

use clap::builder::NonEmptyStringValueParser;
use raftsman_client::JobClient;
use raftsman_protocol::{display_message, pb};

use super::super::GlobalOptions;
use super::super::common::connect::workflows;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::to_json;
use super::super::common::output::{Format, Row, Shape, printable, write_raw};
use super::failure_report::{find_run, has_failed, last_output, split_lines};
use super::problems::description;
use super::step_tree::step_name;
use super::steps::find_step;
use super::target::RunTarget;

/// Explain why a run is waiting, was skipped, started late or failed
///
/// Prints the causes, the most important first, and what would resolve each one. A job id stands
/// for the job's newest run. With -o json, each cause has a stable `code`.
///
/// Examples:
///   raftsman job explain 42.0/3
///   raftsman job explain --task-id nightly-close -g finance --step settle
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Explain {
    #[command(flatten)]
    target: RunTarget,
    /// Explain only this step of a workflow. Name a nested step as OUTER/INNER
    #[arg(long, value_name = "STEP", value_parser = NonEmptyStringValueParser::new())]
    step: Option<String>,
}

impl Explain {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        use pb::explain_request::Target::{JobId, RunId};
        let client = global.connect.client().await?;
        let (mut id, mut step) = (self.target.id(&client).await?, self.step.unwrap_or_default());
        if step.contains('/') {
            let nested = find_step(&client, &id, &step).await?;
            step = step_name(&nested.status).to_owned();
            id = nested.run_id;
        }
        let (is_run, is_step) = (id.contains('/'), !step.is_empty());
        let target = Some(if is_run { RunId(id) } else { JobId(id) });
        let request = pb::ExplainRequest { target, step };
        let mut response =
            client.read(request, async |via, request| workflows(via).explain(request).await).await?;
        let output = global.output();
        if matches!(output.format, Format::Table | Format::Wide) {
            // The problems are those of the whole job, so they are left out if they are beside the question.
            let run_id = &response.run_id;
            response.problems.retain(|problem| !is_step && (!is_run || problem.run_id == *run_id));
            write_raw(text(&response).as_bytes())?;
            let run = if is_step || run_id.is_empty() { None } else { find_run(&client, run_id).await };
            if let Some(run) = run.filter(has_failed) {
                write_raw(last_output(&client, &run).await.as_bytes())?;
            }
            return Ok(());
        }
        let row = Row { id: explained_id(&response).into(), cells: Vec::new(), json: to_json(&response) };
        Ok(output.print(Shape::One, &[], &[row])?)
    }
}

/// Describes how the job has changed, if this active run does other work than the job now shows.
pub(super) async fn older_revision(client: &JobClient, run_id: &str) -> Result<Option<String>, Failure> {
    Ok(find_cause(client, run_id, "older_revision").await?.map(|cause| printable(&cause.description)))
}

pub(super) async fn find_cause(
    client: &JobClient,
    run_id: &str,
    code: &str,
) -> Result<Option<pb::Cause>, Failure> {
    let target = Some(pb::explain_request::Target::RunId(run_id.to_owned()));
    let request = pb::ExplainRequest { target, step: String::new() };
    let response = client.read(request, async |via, request| workflows(via).explain(request).await).await?;
    Ok(response.causes.into_iter().find(|cause| cause.code == code))
}

fn explained_id(response: &pb::ExplainResponse) -> &str {
    if response.run_id.is_empty() { &response.job_id } else { &response.run_id }
}

fn text(response: &pb::ExplainResponse) -> String {
    let line = |text: String| printable(&text) + "\n";
    let mut lines = vec![line(format!("{}: {}", explained_id(response), response.summary))];
    for cause in &response.causes {
        let step = if cause.step.is_empty() { String::new() } else { format!("Step {}: ", cause.step) };
        // A description may end with a traceback.
        let (first, rest) = split_lines(&display_message(&cause.description));
        lines.extend([line(format!("- {step}{first}")), rest]);
        for (label, value) in [("Fix", &cause.remedy), ("See run", &cause.related_run_id)] {
            if !value.is_empty() {
                lines.push(line(format!("  {label}: {value}")));
            }
        }
    }
    for problem in response.problems.iter().filter(|problem| !is_explained(problem, response)) {
        lines.push(line(format!("- {}", description(problem))));
        if problem.advice.as_ref().is_none_or(|advice| advice.code != "inspect") {
            lines.push(line(format!("  Fix: {}", problem.remedy)));
        }
    }
    lines.concat()
}

/// Whether a cause already gives the problem's advice, or describes the same condition of the same run.
fn is_explained(problem: &pb::Problem, response: &pb::ExplainResponse) -> bool {
    response.causes.iter().any(|cause| {
        cause.advice.is_some() && cause.advice == problem.advice
            || problem.run_id == response.run_id && problem.code == cause.code
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_and_further_problems_have_their_remedies_and_are_escaped() {
        let advice = |command: &str| Some(pb::Advice { command: command.into(), ..Default::default() });
        let waiting = pb::Cause {
            advice: advice("raftsman worker run"),
            step: "settle".into(),
            description: "No TaskTracker is online.".into(),
            remedy: "Start one with `raftsman worker run`.".into(),
            related_run_id: "43.1/0".into(),
            ..Default::default()
        };
        let failed = pb::Cause { description: "It said \u{1b}[2J\nno.".into(), ..Default::default() };
        let problem = |command: &str| pb::Problem {
            description: "An earlier run is dead.".into(),
            advice: advice(command),
            remedy: format!("run `{command}`"),
            ..Default::default()
        };
        let response = pb::ExplainResponse {
            problems: vec![problem("raftsman worker run"), problem("raftsman job retry 42.0/2")],
            run_id: "42.0/3".into(),
            summary: "The run is executing.".into(),
            causes: vec![waiting, failed],
            ..Default::default()
        };
        expect_test::expect![[r#"
            42.0/3: The run is executing.
            - Step settle: No TaskTracker is online.
              Fix: Start one with `raftsman worker run`.
              See run: 43.1/0
            - It said \u{1b}[2J
                no.
            - An earlier run is dead.
              Fix: run `raftsman job retry 42.0/2`
        "#]]
        .assert_eq(&text(&response));
    }
}
