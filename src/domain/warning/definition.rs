//! Finds the parts of a valid job that will not do what its author expects.

use super::{Warning, WarningCode};
use crate::flow_control::on_demand::KEY_PARAM_PREFIX;
use crate::http_request::request_of;
use crate::workflow::Operand;
use crate::{Children, GateHold, GateLimits, JobSpec, Kind, OnFailure, ReportOn, When, Workflow};

impl JobSpec {
    /// Returns the warnings about this definition. `stored_limits` are those of its gate, if they are known.
    pub fn warnings(&self, stored_limits: Option<GateLimits>) -> Vec<Warning> {
        let (mut found, secrets) = (Vec::new(), Vec::from_iter(self.secret_params.reveal().keys().cloned()));
        if let Some(workflow) = &self.extension.workflow {
            found = workflow.warnings(Some(&secrets));
        } else if lacks_secret(&self.kind, &self.payload, &secrets) {
            found.push(Warning::of_field(WarningCode::StepWillFail, "payload".into(), SECRET_IS_MISSING));
        }
        if self.extension.sharding.as_ref().is_some_and(|it| it.children == Children::Broadcast)
            && self.extension.route.as_ref().is_some_and(|route| route.sticky_key.is_some())
        {
            let problem =
                "has no effect, because a broadcast runs on every TaskTracker; remove it, or use shards";
            found.push(Warning::of_field(WarningCode::DeclarationIgnored, "sticky_key".into(), problem));
        }
        if self.extension.report_on == Some(ReportOn::Output)
            && request_of(self.kind.as_str(), &self.payload).is_some_and(|request| !request.log_response)
        {
            let problem = "is output, but the response of a call is no output, because it can hold secrets; set \
                           `log_response` in the request to report it, or use success";
            found.push(Warning::of_field(
                WarningCode::DeclarationIgnored,
                "notify.report_on".into(),
                problem,
            ));
        }
        if !self.is_workflow() && self.retry.retries_max == 0 && has_retry_statuses(&self.kind, &self.payload)
        {
            found.push(Warning::of_field(WarningCode::DeclarationIgnored, "retry".into(), NO_RETRIES));
        }
        let Some(gate) = &self.extension.gate else { return found };
        if !self.is_on_demand() && gate.key.as_str().starts_with(KEY_PARAM_PREFIX) {
            found.push(Warning::of_field(WarningCode::GateKeyIsText, "gate.key".into(), KEY_IS_TEXT));
        }
        let has_steps = self.extension.workflow.as_ref().is_some_and(|steps| steps.all_steps().len() > 1);
        let can_overlap = self.is_on_demand() || self.is_periodic() && !self.rely_on_previous_cycle;
        let locks_steps = stored_limits.or(gate.limits).is_some_and(|limits| {
            limits.hold == GateHold::Execution
                && [limits.concurrency, limits.total_concurrency].contains(&Some(1))
        });
        if has_steps && can_overlap && locks_steps {
            let problem = "allows one step at a time, so the steps of several runs interleave; give the gate \
                           `hold: run` to allow one run at a time";
            found.push(Warning::of_field(WarningCode::GateLimitsSteps, "gate".into(), problem));
        }
        found
    }
}

fn has_retry_statuses(kind: &Kind, payload: &[u8]) -> bool {
    request_of(kind.as_str(), payload).is_some_and(|request| !request.retry_statuses.is_empty())
}

fn lacks_secret(kind: &Kind, payload: &[u8], secrets: &[String]) -> bool {
    request_of(kind.as_str(), payload)
        .is_some_and(|request| request.secret_names().any(|name| !secrets.iter().any(|known| known == name)))
}

/// It does not repeat the name, which may be the value by mistake.
const SECRET_IS_MISSING: &str = "is a request that refers to a secret which it does not receive; add the secret to the job's \
                                 secret_params, and to the secrets of any step that lists them";
const NO_RETRIES: &str = "allows no retries, so `retry_statuses` has no effect; set `retries` (--retries)";
const KEY_IS_TEXT: &str = "is used as literal text, because only an on-demand job's own gate takes its key from a param; write the value itself";

impl Workflow {
    /// Returns the warnings about these steps. `secrets` holds the names of the job's secret params, if they are known.
    pub fn warnings(&self, secrets: Option<&[String]>) -> Vec<Warning> {
        self.warnings_under("", secrets)
    }

    /// Whether a failure blocks all remaining work anyway, because each step follows the one before it.
    fn is_chain(&self) -> bool {
        let work = Vec::from_iter(self.steps.iter().filter(|step| step.when == When::Success));
        work.iter().all(|step| step.has_one_child())
            && work.windows(2).all(|pair| pair[1].predecessors().any(|name| *name == pair[0].name))
    }

    fn warnings_under(&self, path: &str, secrets: Option<&[String]>) -> Vec<Warning> {
        let mut found = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let (name, path) = (&step.name, format!("{path}steps[{index}]."));
            let mut warn = |code, field: &str, problem: &str| {
                found.push(Warning::of_field(code, format!("{path}{field}"), problem));
            };
            if step.lacks_kind() {
                let problem = format!(
                    "is missing, so step {name} will succeed without executing anything; set it on the step, which does \
                     not inherit the job's kind"
                );
                warn(WarningCode::StepExecutesNothing, "kind", &problem);
            }
            let is_unknown = |secret: &&String| secrets.is_some_and(|known| !known.contains(secret));
            if let Some(secret) = step.secrets.iter().flatten().find(is_unknown) {
                let problem = format!(
                    "names {secret:?}, so step {name} will fail; add it to the job's secret_params, and to the secrets of \
                     the enclosing steps"
                );
                warn(WarningCode::StepWillFail, "secrets", &problem);
            }
            if let Some(condition) = &step.only_if
                && let Operand::Param(param) = &condition.operand
                && secrets.is_some_and(|known| known.contains(param))
                && !step.params.contains_key(param)
            {
                let problem = format!(
                    "reads the secret param {param:?}, so step {name} will fail; use an ordinary param"
                );
                warn(WarningCode::StepWillFail, "only_if", &problem);
            }
            if let Some(condition) = &step.only_if
                && let Operand::Param(param) = &condition.operand
                && step.is_param_of_children(param)
                && !step.params.contains_key(param)
            {
                let problem = format!(
                    "is evaluated before step {name} has children, so it cannot read their {param}; to test each \
                     child, move the kind and the condition into nested `steps`"
                );
                warn(WarningCode::StepWillFail, "only_if", &problem);
            }
            if step.items_from().is_some() && step.payload.as_ref().is_some_and(|payload| !payload.is_empty())
            {
                let problem = format!(
                    "is replaced by each item, so a worker that runs payloads as scripts executes the items of step \
                     {name} as commands; remove it, and use a kind whose code reads the item"
                );
                warn(WarningCode::PayloadIgnored, "payload", &problem);
            }
            if let (Some(kind), Some(payload), 0) = (&step.kind, &step.payload, step.retry.retries_max)
                && has_retry_statuses(kind, payload)
            {
                warn(WarningCode::DeclarationIgnored, "retry", NO_RETRIES);
            }
            if let (Some(kind), Some(payload), Some(received)) =
                (&step.kind, &step.payload, step.secrets.as_deref().or(secrets))
                && lacks_secret(kind, payload, received)
            {
                warn(WarningCode::StepWillFail, "payload", SECRET_IS_MISSING);
            }
            if step.when == When::Always && self.steps.len() > 1 && step.predecessors().next().is_none() {
                let problem = format!(
                    "is always, but step {name} follows no step, so it runs first; name them in `after`"
                );
                warn(WarningCode::CleanupRunsFirst, "when", &problem);
            }
            let is_optional = |name| self.position(name).is_some_and(|at| self.steps[at].optional);
            if step.when == When::Failure && step.predecessors().all(is_optional) {
                let problem = format!(
                    "is failure, but step {name} follows only optional steps, whose failures do not start it; use always, \
                     and read their states from its inputs"
                );
                warn(WarningCode::DeclarationIgnored, "when", &problem);
            }
            if step.gate.as_ref().is_some_and(|gate| gate.key.as_str().starts_with(KEY_PARAM_PREFIX)) {
                warn(WarningCode::GateKeyIsText, "gate.key", KEY_IS_TEXT);
            }
            if let Some(nested) = &step.workflow {
                if self.on_failure == OnFailure::Stop
                    && nested.on_failure == OnFailure::Continue
                    && !nested.is_chain()
                {
                    let problem = format!(
                        "is not inherited, so the other steps of {name} continue after a failure; set it to stop here too"
                    );
                    warn(WarningCode::NestedStepsContinue, "on_failure", &problem);
                }
                found.extend(nested.warnings_under(&path, step.secrets.as_deref().or(secrets)));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workflow::{Comparison, Condition, SHARD_INDEX_PARAM};
    use crate::{FanOut, Step};

    #[test]
    fn retry_statuses_without_retries_cause_a_warning() {
        let kind: Kind = "raftsman.http".parse().unwrap();
        let payload = bytes::Bytes::from_static(br#"{"url":"http://localhost/","retry_statuses":[404]}"#);
        for (retries_max, expected) in [(0, 1), (1, 0)] {
            let mut job = JobSpec::new("calls".parse().unwrap(), "a".parse().unwrap(), kind.clone());
            (job.payload, job.retry.retries_max) = (payload.clone(), retries_max);
            let mut step = Step::new("call".parse().unwrap());
            (step.kind, step.payload, step.retry) = (Some(kind.clone()), Some(payload.clone()), job.retry);
            let workflow = Workflow { steps: vec![step], on_failure: OnFailure::Continue };
            assert_eq!((job.warnings(None).len(), workflow.warnings(None).len()), (expected, expected));
        }
    }

    #[test]
    fn condition_on_a_param_of_the_children_is_said_to_be_unable_to_read_it() {
        let operand = Operand::Param(SHARD_INDEX_PARAM.to_owned());
        let condition = Condition { operand, comparison: Comparison::Equals, value: "0".to_owned() };
        let step = Step {
            kind: Some("sh".parse().unwrap()),
            fan_out: FanOut::of(Children::Shards(2)),
            only_if: Some(Box::new(condition)),
            ..Step::new("load".parse().unwrap())
        };
        let warnings = Workflow { steps: vec![step], on_failure: OnFailure::Continue }.warnings(None);
        let expected = "before step load has children, so it cannot read their shard.index";
        assert!(warnings.iter().any(|warning| warning.message.contains(expected)), "{warnings:?}");
    }
}
