//! The limits and names of checkpoints and signals, and the input that a run with checkpoints keeps.

pub mod limits;

use crate::JobSpec;

/// Returns why the text cannot name a checkpoint or signal, as the continuation of a field's name.
pub fn name_problem(name: &str) -> Option<String> {
    let max = limits::NAME_BYTES_MAX;
    match name.len() {
        0 => Some(format!("is empty; give a name of 1 to {max} bytes")),
        bytes if bytes > max => Some(format!("has {bytes} bytes; at most {max} are allowed")),
        _ if name.chars().any(char::is_control) => {
            Some("contains a control character; give one line of printable text".to_owned())
        }
        _ => None,
    }
}

impl JobSpec {
    /// Returns this revision with the kind and input of an earlier one that had no steps. The secret params stay with
    /// the input for which they were given.
    #[doc(hidden)]
    pub fn with_input_of(&self, earlier: &JobSpec) -> JobSpec {
        let JobSpec { kind, content_type, payload, params, secret_params, .. } = earlier.clone();
        let mut spec = JobSpec { kind, content_type, payload, params, secret_params, ..self.clone() };
        (spec.extension.workflow, spec.extension.sharding) = (None, None);
        spec.extension.secret_payload |= earlier.extension.secret_payload;
        spec
    }
}
