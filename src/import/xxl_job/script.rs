//! Translates GLUE jobs, whose source code is stored in XXL-JOB, into scripts that TaskTrackers run from the
//! payload.
//!
//! An XXL-JOB executor writes the source to a file and runs it with three arguments: the job's parameter, the
//! shard index and the shard count.

use crate::{heredoc_script, quoted};

/// The shard index and shard count of a job that is not broadcast.
pub(super) const SINGLE_SHARD: &str = "0 1";
/// The shard index and shard count of a broadcast. The defaults apply if the job is later changed to run only once.
pub(super) const CURRENT_SHARD: &str = r#""${RAFTSMAN_SHARD_INDEX:-0}" "${RAFTSMAN_SHARD_TOTAL:-1}""#;

/// Builds the script for a GLUE job. Returns `None` if the GLUE type is unsupported.
pub(super) fn script(glue_type: &str, source: &str, param: &str, shard: &str) -> Option<String> {
    let source = source.replace('\r', "");
    let arguments = format!("{} {shard}", quoted(param));
    let interpreter = match glue_type {
        // Inline shell source instead of passing it on stdin, so that a script that reads stdin does not
        // consume itself.
        "GLUE_SHELL" => return Some(format!("#!/usr/bin/env bash\nset -- {arguments}\n{source}\n")),
        "GLUE_PYTHON" => "python3",
        "GLUE_PYTHON2" => "python",
        "GLUE_NODEJS" => "node",
        _ => return None,
    };
    Some(heredoc_script(interpreter, &arguments, &source))
}
