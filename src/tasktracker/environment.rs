//! Builds the environment of a shell job from the execution's metadata (`metadata`) and the job's params.
//!
//! A param's variable name is its name in upper case, with `_` for every character that is not a letter or
//! digit. If two names collide, the last in byte order wins. Params with such characters therefore get a
//! second variable that encodes each of them as a hex code point. `RAFTSMAN_PARAMS` also holds all params
//! under their original names as one JSON object. A job fails if a param would be left without a variable of its own,
//! unless the runner leaves ambiguous variables unset.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::JobContext;
use super::metadata::{METADATA_FIELDS, params_json};

const PREFIX: &str = "RAFTSMAN_PARAM_";
/// Linux limits a variable to 128 KiB. If the params' JSON exceeds this size, only the individual variables
/// are set.
const VARIABLE_BYTES_MAX: usize = 120_000;

/// Returns the variables as name-value pairs. If a name occurs twice, the last value wins.
pub(super) fn environment(context: &JobContext) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    let json = params_json(context);
    if json.len() <= VARIABLE_BYTES_MAX {
        variables.push(("RAFTSMAN_PARAMS".to_owned(), json));
    }
    let params = context.params();
    variables.extend(params.iter().map(|(name, value)| (escaped_name(name), value.clone())));
    variables.extend(params.iter().map(|(name, value)| (simple_name(name), value.clone())));
    let facts =
        METADATA_FIELDS.iter().filter_map(|fact| Some((fact.variable.to_owned(), fact.value_for(context)?)));
    variables.extend(facts);
    // An environment cannot hold a NUL.
    variables.iter_mut().filter(|(_, value)| value.contains('\0')).for_each(|(_, value)| {
        value.retain(|c| c != '\0');
    });
    variables
}

/// Returns an error if two params with different values share a variable that is the only unambiguous one for either, or
/// that `script` mentions.
pub(super) fn check_params(context: &JobContext, script: &[u8]) -> Result<(), String> {
    let params = context.params();
    let words = script.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    let mentioned: BTreeSet<&[u8]> = words.filter(|word| word.starts_with(PREFIX.as_bytes())).collect();
    let simple = params.iter().map(|param| (simple_name(param.0), param));
    let mut owners: BTreeMap<String, _> =
        simple.filter(|(variable, _)| mentioned.contains(variable.as_bytes())).collect();
    owners.extend(params.iter().map(|param| (escaped_name(param.0), param)));
    for (name, value) in params {
        for variable in [escaped_name(name), simple_name(name)] {
            if let Some((other, _)) = owners.get(&variable).filter(|(_, owned)| *owned != value) {
                return Err(format!(
                    "params {name:?} and {other:?} have different values, but both become {variable}; use one spelling, \
                     or start the TaskTracker with --unset-ambiguous-params if the script does not read that variable"
                ));
            }
        }
    }
    Ok(())
}

/// Returns the variables that stand for several params with different values.
pub(super) fn ambiguous_variables(context: &JobContext) -> BTreeSet<String> {
    let (mut values, mut ambiguous) = (BTreeMap::new(), BTreeSet::new());
    for (name, value) in context.params() {
        for variable in [escaped_name(name), simple_name(name)] {
            if *values.entry(variable.clone()).or_insert(value) != value {
                ambiguous.insert(variable);
            }
        }
    }
    ambiguous
}

/// Returns the simple variable name: `order-id` becomes `RAFTSMAN_PARAM_ORDER_ID`.
fn simple_name(name: &str) -> String {
    let letters = name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' });
    PREFIX.chars().chain(letters).collect()
}

/// Returns the hex-escaped variable name: `order-id` becomes `RAFTSMAN_PARAM_ORDER_2D_ID`. Escaping never
/// adds `__`, which marks JobTracker settings.
fn escaped_name(name: &str) -> String {
    let mut variable = PREFIX.to_owned();
    let mut after_hex = false;
    for c in name.chars() {
        let is_plain = c.is_ascii_alphanumeric() || c == '_';
        if (after_hex || !is_plain) && c != '_' && !variable.ends_with('_') {
            variable.push('_');
        }
        match is_plain {
            true => variable.push(c.to_ascii_uppercase()),
            false => write!(variable, "{:X}", u32::from(c)).expect("writing to a String cannot fail"),
        }
        after_hex = !is_plain;
    }
    variable
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::tests::context_with;
    use super::*;

    fn environment_for(params: &[(&str, &str)]) -> BTreeMap<String, String> {
        environment(&context_with(params).0).into_iter().collect()
    }

    #[test]
    fn colliding_param_names_get_distinct_variables() {
        let variables = environment_for(&[
            ("order-id", "1"),
            ("order.id", "2"),
            ("订单", "3"),
            ("数量", "4"),
            ("plain", "5"),
        ]);
        let values: Vec<&str> = [
            "RAFTSMAN_PARAM_ORDER_2D_ID",
            "RAFTSMAN_PARAM_ORDER_2E_ID",
            "RAFTSMAN_PARAM_8BA2_5355",
            "RAFTSMAN_PARAM_6570_91CF",
            "RAFTSMAN_PARAM_PLAIN",
        ]
        .map(|name| variables[name].as_str())
        .into();
        assert_eq!(values, ["1", "2", "3", "4", "5"]);
        // The simple names are released and must not change.
        assert_eq!(
            (variables["RAFTSMAN_PARAM_ORDER_ID"].as_str(), variables["RAFTSMAN_PARAM___"].as_str()),
            ("2", "3")
        );
        assert_eq!(
            variables["RAFTSMAN_PARAMS"],
            r#"{"order-id":"1","order.id":"2","plain":"5","数量":"4","订单":"3"}"#
        );
    }

    #[test]
    fn params_may_not_compete_for_a_variable() {
        let check = |a, b, value| {
            check_params(
                &context_with(&[(a, "1"), (b, value)]).0,
                b"echo ${RAFTSMAN_PARAM_DB_HOST} $RAFTSMAN_PARAM_ORDER_IDS",
            )
        };
        for (a, b) in [("env", "ENV"), ("dry_run", "dry-run"), ("dry-run", "DRY-RUN"), ("db.host", "db-host")]
        {
            let error = check(a, b, "2").unwrap_err();
            assert!(error.contains(&format!("{a:?}")) && error.contains(&format!("{b:?}")), "{error}");
            assert_eq!(check(a, b, "1"), Ok(()));
        }
        assert_eq!(check("order-id", "order.id", "2").and(check("订单", "数量", "2")), Ok(()));
    }

    #[test]
    fn simple_name_takes_precedence_over_escaped_name() {
        let variables = environment_for(&[("a-b", "1"), ("a_2d_b", "2")]);
        assert_eq!(variables["RAFTSMAN_PARAM_A_2D_B"], "2");
        assert_eq!(escaped_name("-a_b-"), "RAFTSMAN_PARAM_2D_A_B_2D");
    }

    #[test]
    fn oversized_params_and_nul_bytes_do_not_prevent_a_run() {
        let quotes = "\"".repeat(64 << 10);
        let variables = environment_for(&[("quotes", &quotes), ("nul", "a\0b")]);
        assert_eq!(
            (variables["RAFTSMAN_PARAM_QUOTES"].len(), variables["RAFTSMAN_PARAM_NUL"].as_str()),
            (64 << 10, "ab")
        );
        assert!(!variables.contains_key("RAFTSMAN_PARAMS"));
    }
}
