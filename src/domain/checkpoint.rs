//! The limits and names of checkpoints and signals, and the input that a run with checkpoints keeps.

use crate::JobSpec;

/// The limits of checkpoints, waits and signals.
pub mod limits {
    use crate::Millis;

    /// The longest name of a checkpoint or signal. An idempotency key that contains it stays below 255 bytes.
    pub const NAME_BYTES_MAX: usize = 128;
    /// The largest value or signal. It equals the limit of a result, which a signal can become.
    pub const VALUE_BYTES_MAX: usize = 64 << 10;
    /// The maximum number of checkpoints of a run. Every later execution reads all of them.
    pub const NAMES_MAX: u32 = 1000;
    /// The maximum number of signals that a run has not received yet.
    pub const UNREAD_SIGNALS_MAX: u32 = 100;
    /// The maximum total size of a run's checkpoints and unread signals.
    pub const RUN_BYTES_MAX: u64 = 4 << 20;
    /// The longest wait, which is also the default timeout of a signal.
    pub const WAIT_MAX: Millis = Millis::from_secs(366 * 24 * 3600);
}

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
        spec
    }
}
