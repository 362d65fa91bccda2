//! Describes what a run's state does not show: its wait, its checkpoints and an unknown outcome.

use raftsman_protocol::pb;

use crate::common::json;

/// Returns the STATE cell of a run, such as `DEAD (outcome unknown)`. `note` is a further remark, or empty.
pub(super) fn state_cell(state: &str, run: &pb::Run, note: &str) -> String {
    let own = match () {
        () if run.succeeded_late => "succeeded late",
        () if run.outcome_unknown => "outcome unknown",
        () if run.out_of_contact => "out of contact",
        () if run.parked.is_some() => "parked",
        () => "",
    };
    let notes: Vec<&str> = [own, note].into_iter().filter(|note| !note.is_empty()).collect();
    if notes.is_empty() { state.to_owned() } else { format!("{state} ({})", notes.join(", ")) }
}

/// Describes the selected run of a job in one line.
pub(super) fn summary(run: Option<&pb::Run>) -> String {
    let Some(run) = run else { return "the job has no run yet".to_owned() };
    let state = json::run_state(run.state());
    match &run.parked {
        Some(parked) => format!("run {} is {state}, parked {}", run.run_id, parked_text(parked)),
        None => format!("run {} is {}", run.run_id, state_cell(state, run, "")),
    }
}

/// Returns the labels and values for `raftsman job get`.
pub(super) fn lines(run: &pb::Run) -> impl Iterator<Item = (&'static str, String)> {
    let id = &run.run_id;
    let outcome = || match run.dismissed {
        _ if run.succeeded_late => {
            "unknown when the run ended, but its worker has reported a success since".to_owned()
        }
        true => format!("unknown when the run ended; `raftsman job logs {id}` shows why it was dismissed"),
        false => format!(
            "unknown; check whether run {id} did its work, or still runs on its worker, before you retry it"
        ),
    };
    let lines = [
        run.parked.as_ref().map(|parked| ("Parked:", parked_text(parked))),
        run.has_checkpoints.then(|| ("Checkpoints:", format!("see `raftsman job checkpoints {id}`"))),
        run.outcome_unknown.then(|| ("Outcome:", outcome())),
        (!run.failure_handler_job_id.is_empty())
            .then(|| ("Handled by:", format!("job {}", run.failure_handler_job_id))),
    ];
    lines.into_iter().flatten()
}

/// The names are quoted, which also escapes their control characters.
fn parked_text(parked: &pb::Parked) -> String {
    let until = json::time(parked.until_time);
    match (parked.name.as_str(), parked.signal.as_str()) {
        ("", "") => format!("for a snooze until {until}"),
        (name, "") => format!("for the wait {name:?} until {until}"),
        (_, signal) => format!("for the signal {signal:?}, at most until {until}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_wait_is_described_with_escaped_names() {
        let until_time = Some(prost_types::Timestamp { seconds: 60, nanos: 0 });
        for (name, signal, expected) in [
            ("", "", "for a snooze until 1970-01-01T00:01"),
            ("cool-off", "", "for the wait \"cool-off\" until 1970"),
            ("first", "paid\u{202e}", r#"for the signal "paid\u{202e}", at most until 1970"#),
        ] {
            let parked =
                pb::Parked { name: name.into(), signal: signal.into(), until_time, since_time: None };
            assert!(parked_text(&parked).starts_with(expected), "{}", parked_text(&parked));
        }
    }

    #[test]
    fn unknown_outcome_stays_visible_next_to_another_remark() {
        let run = pb::Run { outcome_unknown: true, ..Default::default() };
        assert_eq!(state_cell("DEAD", &run, "dismissed"), "DEAD (outcome unknown, dismissed)");
        assert_eq!(lines(&run).map(|(label, _)| label).collect::<Vec<_>>(), ["Outcome:"]);
        assert_eq!(state_cell("DEAD", &pb::Run::default(), ""), "DEAD");
    }
}
