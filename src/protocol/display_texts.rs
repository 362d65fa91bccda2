//! Clearer wording for API texts that cannot change, because a release returned them in JSON or the state
//! machine stores them. Only human-readable output uses it. The console has the same tables.

/// The beginnings of wait reasons, skip reasons and stored run errors, and their replacements.
const MESSAGES: &[(&str, &str)] = &[
    ("its next instant is", "its next scheduled time is"),
    ("it is suspended since", "it has been suspended since"),
    ("nothing of it runs until", "no run starts until"),
    ("the previous cycle was still live", "the previous run was still active"),
    ("a newer revision of the job came", "the job was replaced by a newer revision"),
    ("it was due too long ago", "the scheduled time was missed (misfire)"),
    (
        "it was under way when the snapshot was made from which its cluster was restored",
        "it had started when the snapshot was saved, and the cluster was restored from that snapshot",
    ),
];

/// The descriptions of the first release's limits, by their names in the protocol.
const LIMITS: &[(&str, &str)] = &[
    ("reclaims_max", "how many times a run may be reclaimed; one more reclaim makes it dead"),
    ("request_window", "how long a request id is remembered to deduplicate retries"),
    ("finished_kept", "how long a finished run is retained"),
    (
        "finished_runs_max",
        "maximum number of finished runs retained per node group; the oldest are purged first",
    ),
    ("offline_kept", "how long an offline TaskTracker stays listed"),
    ("client_kept", "how long an unused client session is retained"),
    (
        "biz_log_bytes_max",
        "maximum size of the log output of one execution; further lines are counted and dropped",
    ),
    (
        "feedback_max",
        "maximum number of pending feedback items, and of dead letters, per JobClient group; the \
         excess is dropped",
    ),
    ("feedback_kept", "how long unacknowledged feedback is retained"),
    ("feedback_tries_max", "number of handler failures after which feedback becomes a dead letter"),
    ("job_log_kept", "how long a stored job log line is retained"),
    ("job_log_bytes_max", "maximum total size of the stored job log lines; the oldest are purged first"),
    ("node_events_kept", "how long the record of a node connecting or disconnecting is retained"),
    (
        "node_events_max",
        "maximum number of records of nodes connecting or disconnecting; the oldest are purged first",
    ),
    ("stats_kept", "how long per-minute statistics are retained"),
    (
        "stats_rows_max",
        "maximum number of statistics rows; each node group, TaskTracker and JobTracker adds one \
         per minute",
    ),
];

/// Returns a wait reason, a run's error or a job log message for display. A message consists of clauses that
/// are separated by `": "`, and only the beginning of a clause is replaced.
#[doc(hidden)]
pub fn display_message(message: &str) -> String {
    let reword = |clause: &str| {
        let reworded =
            MESSAGES.iter().find_map(|(old, new)| Some(format!("{new}{}", clause.strip_prefix(old)?)));
        reworded.unwrap_or_else(|| clause.to_owned())
    };
    message.split(": ").map(reword).collect::<Vec<_>>().join(": ")
}

/// Returns the description to display for the limit `name`, for which the API returned `meaning`.
#[doc(hidden)]
pub fn display_limit_meaning<'a>(name: &str, meaning: &'a str) -> &'a str {
    LIMITS.iter().find(|(limit, _)| *limit == name).map_or(meaning, |(_, description)| *description)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_clause_is_reworded_and_keeps_its_values() {
        assert_eq!(
            display_message("it is suspended since 2031-04-05T06:07:08Z: nothing of it runs until `resume`"),
            "it has been suspended since 2031-04-05T06:07:08Z: no run starts until `resume`"
        );
    }

    #[test]
    fn other_messages_are_unchanged() {
        for message in ["", "exit status 1: ", "the script says that its next instant is near"] {
            assert_eq!(display_message(message), message);
        }
    }

    #[test]
    fn the_console_has_the_same_tables() {
        let console = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../console/locales/en.js"));
        for (key, text) in MESSAGES.iter().chain(LIMITS) {
            assert!(console.contains(&format!("'{key}': '{text}',")), "{key}");
        }
    }
}
