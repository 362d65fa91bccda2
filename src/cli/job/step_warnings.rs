//! Finds steps that a cluster accepts although they will not do what their author expects.

use raftsman_domain::workflow::Operand;
use raftsman_domain::{FieldError, Workflow};
use raftsman_protocol::json::excerpt;
use raftsman_protocol::pb;
use raftsman_protocol::workflow::workflow_from_pb;

/// `secrets` holds the names of the job's secret params, if they are known. Invalid steps have no warnings.
pub(crate) fn step_warnings(steps: &[pb::Step], secrets: Option<&[String]>) -> Vec<FieldError> {
    let workflow = workflow_from_pb(steps.to_vec(), 0).ok().flatten();
    workflow.map(|workflow| warnings(&workflow, secrets)).unwrap_or_default()
}

fn warnings(workflow: &Workflow, secrets: Option<&[String]>) -> Vec<FieldError> {
    let mut all = Vec::new();
    for (index, step) in workflow.steps.iter().enumerate() {
        let (mut found, name) = (Vec::new(), &step.name);
        if step.lacks_kind() {
            let problem = format!(
                "is missing, so step {name} will succeed without executing anything; set it on the step, which does \
                 not inherit the job's kind"
            );
            found.push(FieldError::new("kind", problem));
        }
        let is_unknown = |secret: &&String| secrets.is_some_and(|known| !known.contains(secret));
        if let Some(secret) = step.secrets.iter().flatten().find(is_unknown) {
            let problem = format!(
                "names {:?}, so step {name} will fail; add it to the job's secret_params, and to the secrets of the \
                 enclosing steps",
                excerpt(secret)
            );
            found.push(FieldError::new("secrets", problem));
        }
        if let Some(condition) = &step.only_if
            && let Operand::Param(param) = &condition.operand
            && secrets.is_some_and(|known| known.contains(param))
            && !step.params.contains_key(param)
        {
            let problem = format!(
                "reads the secret param {:?}, so step {name} will fail; use an ordinary param",
                excerpt(param)
            );
            found.push(FieldError::new("only_if", problem));
        }
        if let Some(nested) = &step.workflow {
            found.extend(warnings(nested, step.secrets.as_deref().or(secrets)));
        }
        all.extend(found.into_iter().map(|warning| warning.under(&format!("steps[{index}]"))));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job_files::parse_steps;

    #[test]
    fn missing_kinds_and_secrets_get_a_warning() {
        let text = "
- {name: pause, delay: 1h}
- {name: review, approval: true, payload: pay 900}
- {name: join, after: [pause, review]}
- {name: pay, kind: sh, secrets: [key]}
- {name: group, secrets: [], steps: [{name: dump, payload: pg_dump}, {name: pay, kind: sh, secrets: [key]}]}
- {name: check, kind: sh, only_if: {param: key, equals: a}}
";
        let warnings = step_warnings(&parse_steps(text).unwrap().0, Some(&["key".to_owned()]));
        let fields: Vec<&str> = warnings.iter().map(|warning| &*warning.field).collect();
        assert_eq!(fields, ["steps[4].steps[0].kind", "steps[4].steps[1].secrets", "steps[5].only_if"]);
    }
}
