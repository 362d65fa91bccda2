//! Finds steps that a cluster accepts although they will not do what their author expects.

use raftsman_domain::Warning;
use raftsman_protocol::pb;
use raftsman_protocol::workflow::workflow_from_pb;

/// `secrets` holds the names of the job's secret params, if they are known. Invalid steps have no warnings.
pub(crate) fn step_warnings(steps: &[pb::Step], secrets: Option<&[String]>) -> Vec<Warning> {
    let workflow = workflow_from_pb(steps.to_vec(), 0).ok().flatten();
    workflow.map(|workflow| workflow.warnings(secrets)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job_files::parse_steps;

    #[test]
    fn failure_step_after_an_optional_step_gets_a_warning() {
        for optional in [false, true] {
            let text = format!(
                "[{{name: a, kind: sh, optional: {optional}}}, {{name: b, kind: sh, after: a, when: failure}}]"
            );
            assert_eq!(step_warnings(&parse_steps(&text).unwrap().0, None).len(), usize::from(optional));
        }
    }

    #[test]
    fn condition_on_the_children_of_a_fan_out_gets_a_warning() {
        let text = "
- {name: a, kind: sh, shards: 2, only_if: {param: shard.index, equals: x}}
- {name: b, kind: sh, items_from: a, only_if: {param: item.key, equals: x}}
- {name: c, items_from: a, steps: [{name: d, kind: sh, shards: 2, only_if: {param: item.key, equals: x}}]}
- {name: e, kind: sh, shards: 2, only_if: {param: shard.total, equals: x}}
";
        let warnings = step_warnings(&parse_steps(text).unwrap().0, None);
        let fields: Vec<&str> = warnings.iter().map(|warning| &*warning.field).collect();
        assert_eq!(fields, ["steps[0].only_if", "steps[1].only_if", "steps[3].only_if"]);
        assert!(warnings.iter().all(|warning| warning.code == raftsman_domain::WarningCode::StepWillFail));
    }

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
