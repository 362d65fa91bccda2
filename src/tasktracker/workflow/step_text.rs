//! Reads the steps that a script or an HTTP service returns as text.
//!
//! The command line passes its parser for job files to the runners. A program that embeds a runner gets a JSON parser
//! for the most common fields of the same format.

use std::collections::BTreeMap;

use bytes::Bytes;
use pb::step::FanOut;
use raftsman_protocol::pb;
use serde::Deserialize;

use crate::{JobContext, JobError, JobResult};

/// The maximum size of the text. It leaves room for the syntax around the 1 MiB of data that steps may hold.
pub(crate) const STEP_TEXT_BYTES_MAX: usize = 4 << 20;

/// Parses returned steps and their failure policy. The error describes the problem to the author of the job.
pub type StepParser = fn(&str) -> Result<(Vec<pb::Step>, pb::OnFailure), String>;

/// Makes the run continue with the steps in `text`. Blank text has no steps.
///
/// # Errors
/// [`JobError::Fail`] if the text is too long or invalid. `source` names its origin in the message.
pub(crate) async fn return_step_text(
    context: &JobContext,
    parser: StepParser,
    source: &str,
    text: &[u8],
) -> JobResult {
    let invalid = |problem: String| JobError::fail(format!("invalid steps in {source}: {problem}"));
    if text.len() > STEP_TEXT_BYTES_MAX {
        return Err(invalid(format!("at most {STEP_TEXT_BYTES_MAX} bytes are allowed; emit data as items")));
    }
    let text = std::str::from_utf8(text).map_err(|_| invalid("the text is not UTF-8".into()))?;
    let text = text.trim_start_matches('\u{feff}');
    if !text.trim().is_empty() {
        let (steps, on_failure) = parser(text).map_err(invalid)?;
        context.stop.output.lock().await.set_steps(steps, on_failure);
    }
    Ok(())
}

/// The default [`StepParser`]. It reads a JSON list of steps, or an object with `steps` and `on_failure`.
pub(crate) fn parse_json_steps(text: &str) -> Result<(Vec<pb::Step>, pb::OnFailure), String> {
    let parsed: Result<JsonWorkflow, serde_json::Error> = match text.trim_start().starts_with('[') {
        true => serde_json::from_str(text).map(|steps| JsonWorkflow { steps, on_failure: None }),
        false => serde_json::from_str(text),
    };
    let workflow = parsed.map_err(|error| format!("{error}; this runner reads steps only as JSON"))?;
    let on_failure = match workflow.on_failure {
        None | Some(JsonOnFailure::Continue) => pb::OnFailure::Continue,
        Some(JsonOnFailure::Stop) => pb::OnFailure::Stop,
    };
    let steps: Result<Vec<pb::Step>, String> = workflow.steps.into_iter().map(JsonStep::into_step).collect();
    Ok((steps?, on_failure))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonWorkflow {
    steps: Vec<JsonStep>,
    on_failure: Option<JsonOnFailure>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum JsonOnFailure {
    Continue,
    Stop,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum JsonWhen {
    Success,
    Failure,
    Always,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct JsonStep {
    name: String,
    kind: String,
    node_group: String,
    content_type: String,
    payload: Option<String>,
    payload_from: String,
    params: BTreeMap<String, String>,
    priority: Option<i32>,
    after: Vec<String>,
    when: Option<JsonWhen>,
    items_from: Option<String>,
    each_item: bool,
    shards: Option<i32>,
    broadcast: bool,
    parallel: Option<i32>,
    tolerate: i32,
    labels: BTreeMap<String, String>,
    sticky: bool,
    gate: Option<JsonGate>,
    only_if: Option<JsonCondition>,
    optional: Option<bool>,
    secrets: Option<Vec<String>>,
    signal: Option<String>,
    at_most_once: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct JsonCondition {
    param: Option<String>,
    result_of: Option<String>,
    field: String,
    equals: Option<String>,
    not_equals: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct JsonGate {
    name: String,
    key: String,
    limits: Option<JsonGateLimits>,
    key_from_item: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct JsonGateLimits {
    concurrency: Option<i32>,
    total_concurrency: Option<i32>,
    rate: String,
    burst: Option<i32>,
    total_rate: String,
    total_burst: Option<i32>,
    hold: Option<JsonHold>,
    ordered: bool,
    halt_on_failure: bool,
    breaker: Option<JsonBreaker>,
}

/// Like the other times of a step, those of a breaker need the parser for job files.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonBreaker {
    failures: i32,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum JsonHold {
    Execution,
    Run,
}

impl JsonStep {
    fn into_step(self) -> Result<pb::Step, String> {
        let fan_outs = [
            self.items_from.map(FanOut::ItemsFrom),
            self.each_item.then_some(FanOut::EachItem(true)),
            self.shards.map(FanOut::Shards),
            self.broadcast.then_some(FanOut::Broadcast(true)),
        ];
        let mut fan_outs = fan_outs.into_iter().flatten();
        let fan_out = fan_outs.next();
        if fan_outs.next().is_some() {
            return Err(format!(
                "step {:?} may have only one of items_from, each_item, shards and broadcast",
                self.name
            ));
        }
        let when = match self.when {
            None | Some(JsonWhen::Success) => pb::When::Success,
            Some(JsonWhen::Failure) => pb::When::Failure,
            Some(JsonWhen::Always) => pb::When::Always,
        };
        Ok(pb::Step {
            name: self.name,
            kind: self.kind,
            node_group: self.node_group,
            content_type: self.content_type,
            payload: self.payload.map(Bytes::from),
            payload_from: self.payload_from,
            params: self.params,
            priority: self.priority,
            after: self.after,
            when: when.into(),
            fan_out,
            parallel: self.parallel,
            tolerate: self.tolerate,
            labels: self.labels,
            sticky: self.sticky,
            gate: self.gate.map(JsonGate::into_gate),
            only_if: self.only_if.map(JsonCondition::into_condition),
            optional: self.optional,
            secrets: self.secrets.map(|names| pb::StepSecrets { names }),
            signal: self.signal,
            at_most_once: self.at_most_once,
            ..Default::default()
        })
    }
}

impl JsonCondition {
    /// Two alternatives that are both given count as missing, which the JobTracker rejects.
    fn into_condition(self) -> pb::StepCondition {
        use pb::step_condition::{Comparison, Operand};
        pb::StepCondition {
            operand: self.param.map(Operand::Param).xor(self.result_of.map(Operand::ResultOf)),
            field: self.field,
            comparison: self.equals.map(Comparison::Equals).xor(self.not_equals.map(Comparison::NotEquals)),
        }
    }
}

impl JsonGate {
    fn into_gate(self) -> pb::JobGate {
        let limits = self.limits.map(|limits| pb::GateLimits {
            concurrency: limits.concurrency,
            total_concurrency: limits.total_concurrency,
            rate: limits.rate,
            burst: limits.burst,
            total_rate: limits.total_rate,
            total_burst: limits.total_burst,
            hold: i32::from(match limits.hold {
                None => pb::GateHold::Unspecified,
                Some(JsonHold::Execution) => pb::GateHold::Execution,
                Some(JsonHold::Run) => pb::GateHold::Run,
            }),
            ordered: limits.ordered,
            halt_on_failure: limits.halt_on_failure,
            breaker: limits
                .breaker
                .map(|it| pb::Breaker { failures: Some(it.failures), ..Default::default() }),
        });
        pb::JobGate { name: self.name, key: self.key, limits, key_from_item: self.key_from_item }
    }
}

#[cfg(test)]
mod tests {
    use raftsman_client::{GateLimits, Step};

    use super::*;

    #[test]
    fn step_can_name_and_declare_a_gate() {
        let text = r#"[{"name": "a", "kind": "k", "gate": {"name": "g", "key": "eu", "limits": {"rate": "5/s", "hold": "run"}}}]"#;
        let limits = GateLimits::new().rate("5/s").hold_per_run();
        let expected = pb::Step::from(Step::new("a", "k").gate("g").gate_key("eu").gate_limits(limits));
        assert_eq!(parse_json_steps(text).unwrap().0[0].gate, expected.gate);
        assert!(parse_json_steps(&text.replace("rate", "speed")).unwrap_err().contains("speed"));
    }
}
