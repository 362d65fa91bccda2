//! Applies each operation to a job in each state and tabulates the results. The full table is in `testdata`,
//! and `UPDATE_EXPECT=1 cargo test --lib operations_by_state` rewrites it.
//! `docs/guides/jobs.md` has a summary for users, which is checked here too.

use std::fmt::Write as _;

use raftsman_domain::JobId;

use crate::fixture::Fixture;
use crate::schema::reply::{CancelReply, OperationReply, Rejection, Reply, SubmitReply, UpdateReply};
use crate::{JobState, ReadRows};

/// The name of a state, and the script lines that put job `trade/t` into it. The job's id is 3.0 if the job
/// exists.
struct State(&'static str, &'static [&'static str]);

const ONLINE: [&str; 2] = ["at 1000 online w1 trade 9", "at 1000 tick"];

const ONE_SHOT: &[State] = &[
    State("unknown", &[]),
    State("waiting for its time", &["submit t trade at=9000"]),
    State("ready", &["submit t trade"]),
    State("executing", &["submit t trade retries=3", "dispatch w1 1"]),
    State("waiting for its retry", &["submit t trade retries=3", "dispatch w1 1", "complete 4.0 later"]),
    State("suspended, held", &["submit t trade at=9000", "suspend trade/t"]),
    State("suspended, executing", &["submit t trade retries=3", "dispatch w1 1", "suspend trade/t"]),
    State("cancelled, executing", &["submit t trade", "dispatch w1 1", "cancel trade/t"]),
    State("finished: succeeded", &["submit t trade", "dispatch w1 1", "complete 4.0 success"]),
    State("finished: dead", &["submit t trade", "dispatch w1 1", "complete 4.0 exception"]),
    State("finished: cancelled", &["submit t trade at=9000", "cancel trade/t"]),
    State("deleted", &["submit t trade at=9000", "delete trade/t"]),
];

const PERIODIC: &[State] = &[
    State("between instants", &["submit t trade every=500 first=9000"]),
    State("ready", &["submit t trade every=500", "tick"]),
    State("executing", &["submit t trade every=500", "tick", "dispatch w1 1"]),
    State(
        "between instants, one is dead",
        &["submit t trade every=500", "tick", "dispatch w1 1", "complete 5.0 exception"],
    ),
    State(
        "waiting for its retry",
        &["submit t trade every=90000 retries=3", "tick", "dispatch w1 1", "complete 5.0 later"],
    ),
    State("suspended", &["submit t trade every=500 first=9000", "suspend trade/t"]),
    State("suspended, executing", &["submit t trade every=500", "tick", "dispatch w1 1", "suspend trade/t"]),
    State("cancelled, executing", &["submit t trade every=500", "tick", "dispatch w1 1", "cancel trade/t"]),
    State("finished", &["submit t trade every=500 count=1", "tick", "dispatch w1 1", "complete 5.0 success"]),
    State(
        "a newer one-shot revision waits",
        &["submit t trade every=500", "tick", "dispatch w1 1", "submit t trade replace"],
    ),
];

/// The name and script line of each operation.
const OPERATIONS: &[(&str, &str)] = &[
    ("submit, ignore", "submit t trade"),
    ("submit, reject", "submit t trade reject"),
    ("submit, replace", "submit t trade at=9000 replace"),
    ("cancel", "cancel trade/t"),
    ("update", "update trade/t priority=5"),
    ("suspend", "suspend trade/t"),
    ("resume", "resume trade/t"),
    ("trigger", "trigger trade/t"),
    ("retry the last dead run", "retry trade/t"),
    ("retry run 0", "retry 3.0/0"),
    ("terminate run 0", "terminate 3.0/0"),
    ("delete", "delete trade/t"),
];

/// The name of each state in `docs/guides/jobs.md`, with the corresponding states of a one-shot job and a
/// periodic job.
const DOCUMENTED_STATES: &[(&str, &str, &str)] = &[
    ("waits", "waiting for its time", "between instants"),
    ("ready", "ready", "ready"),
    ("executes", "executing", "executing"),
    ("waits for a retry", "waiting for its retry", "waiting for its retry"),
    ("suspended", "suspended, held", "suspended"),
    ("ended", "finished: dead", "finished"),
];

/// The name of each operation in `docs/guides/jobs.md`, with its name in [`OPERATIONS`].
const DOCUMENTED_OPERATIONS: &[(&str, &str)] = &[
    ("cancel", "cancel"),
    ("update", "update"),
    ("suspend", "suspend"),
    ("resume", "resume"),
    ("trigger", "trigger"),
    ("terminate", "terminate run 0"),
    ("retry", "retry run 0"),
    ("delete", "delete"),
];

impl Fixture {
    fn in_state(state: &State) -> Fixture {
        let mut it = Fixture::new().checked_at_the_end();
        ONLINE.iter().chain(state.1).for_each(|line| drop(it.play(line)));
        it
    }

    /// Returns the state of the job that holds the task key, or held it last.
    fn job_state(&self) -> String {
        let tables = self.machine.tables();
        let job: Option<JobId> = tables.find_job(&"trade".parse().unwrap(), &"t".parse().unwrap()).unwrap();
        match job.and_then(|job| tables.job_view(job).unwrap()) {
            None => "unknown".into(),
            Some(view) => match view.state {
                JobState::Ended(final_state) => {
                    let final_state = format!("{final_state:?}");
                    final_state.split(' ').next().unwrap_or_default().to_lowercase()
                }
                state => format!("{state:?}").to_lowercase(),
            },
        }
    }
}

fn result_name(reply: &Reply) -> &'static str {
    match reply {
        Reply::Submitted(results) => match &results[0] {
            SubmitReply::Accepted(_) => "ACCEPTED",
            SubmitReply::Exists(_) => "EXISTS",
            SubmitReply::Replaced(..) | SubmitReply::Unchanged(..) => "REPLACED",
            SubmitReply::Conflict(_) => "JOB_EXISTS",
            SubmitReply::Rejected | SubmitReply::Refused(_) | SubmitReply::KnownRow => "REFUSED",
        },
        Reply::Cancelled(result) => match result {
            CancelReply::Cancelled(_) => "CANCELLED",
            CancelReply::CancelRequested(_) => "CANCEL_REQUESTED",
            CancelReply::AlreadyFinished(..) => "ALREADY_FINISHED",
            CancelReply::NotFound => "NOT_FOUND",
        },
        Reply::Operation(result) => match result {
            OperationReply::Suspended(_) => "SUSPENDED",
            OperationReply::AlreadySuspended(_) => "ALREADY_SUSPENDED",
            OperationReply::Resumed(_) => "RESUMED",
            OperationReply::NotSuspended(_) => "NOT_SUSPENDED",
            OperationReply::Ended(_) => "ENDED",
            OperationReply::Triggered(_) => "TRIGGERED",
            OperationReply::AlreadyReady(_) => "ALREADY_READY",
            OperationReply::AlreadyRunning(_) => "ALREADY_RUNNING",
            OperationReply::Deleted(_) => "DELETED",
            OperationReply::Dismissed(_) => "DISMISSED",
            OperationReply::StillExecuting(_) => "EXECUTING",
            OperationReply::CancelRequested(_) => "CANCEL_REQUESTED",
            OperationReply::AlreadyFinished(..) => "ALREADY_FINISHED",
            OperationReply::NotFound => "NOT_FOUND",
        },
        Reply::Updated(result) => match result {
            UpdateReply::Updated(..) => "UPDATED",
            UpdateReply::RevisionConflict(..) => "REVISION_CONFLICT",
            UpdateReply::AlreadyFinished(..) => "ALREADY_FINISHED",
            UpdateReply::NotFound => "NOT_FOUND",
            UpdateReply::KeyTaken(_) => "KEY_TAKEN",
            UpdateReply::TypeDiffers(_)
            | UpdateReply::Invalid(_)
            | UpdateReply::Rejected
            | UpdateReply::Refused(_) => "REFUSED",
        },
        Reply::Terminating(_) => "REQUESTED",
        Reply::Retried(_) => "ACCEPTED",
        Reply::Rejected(Rejection::NotExecuting(_)) => "NOT_EXECUTING",
        Reply::Rejected(Rejection::StillActive(_) | Rejection::NoDeadRun(_)) => "NOT_DEAD",
        Reply::Rejected(Rejection::UnknownRun(_) | Rejection::UnknownJob) => "NOT_FOUND",
        Reply::Rejected(Rejection::KeyTaken(_)) => "JOB_EXISTS",
        other => panic!("unexpected reply {other:?}"),
    }
}

fn write_table(page: &mut String, states: &[State]) {
    let names: Vec<&str> = OPERATIONS.iter().map(|(name, _)| *name).collect();
    writeln!(page, "| state | {} |", names.join(" | ")).unwrap();
    writeln!(page, "|{}", "---|".repeat(names.len() + 1)).unwrap();
    for state in states {
        write!(page, "| {} |", state.0).unwrap();
        for (_, operation) in OPERATIONS {
            let mut it = Fixture::in_state(state);
            let before = it.job_state();
            let result = result_name(&it.play(operation).replies[0]);
            match it.job_state() {
                after if after == before => write!(page, " {result} |").unwrap(),
                after => write!(page, " {result}: {after} |").unwrap(),
            }
        }
        page.push('\n');
    }
}

/// Returns the result of the named operation in the named state.
fn result_in_state(states: &[State], state: &str, operation: &str) -> &'static str {
    let state = states.iter().find(|one| one.0 == state).expect("the state name is listed");
    let (_, line) = OPERATIONS.iter().find(|one| one.0 == operation).expect("the operation name is listed");
    result_name(&Fixture::in_state(state).play(line).replies[0])
}

/// Formats a cell of the documented table. It has a single result if both job types agree, or if the periodic
/// job has had no run yet.
fn documented_result(one_shot: &'static str, periodic: &'static str) -> String {
    match periodic {
        same if same == one_shot => one_shot.into(),
        "NOT_FOUND" => one_shot.into(),
        other => format!("{one_shot} / {other}"),
    }
}

#[test]
fn operations_by_state() {
    let mut all = String::from("One-shot jobs: real time, trigger time\n\n");
    write_table(&mut all, ONE_SHOT);
    all += "\nPeriodic jobs: cron, repeat\n\n";
    write_table(&mut all, PERIODIC);
    expect_test::expect_file!["../testdata/operations_by_state.txt"].assert_eq(&all);
}

#[test]
fn jobs_guide_shows_the_results_by_state() {
    let states: Vec<&str> = DOCUMENTED_STATES.iter().map(|(name, _, _)| *name).collect();
    let mut shown = format!("| | {} |\n|{}\n", states.join(" | "), "---|".repeat(states.len() + 1));
    for (name, operation) in DOCUMENTED_OPERATIONS {
        let results = DOCUMENTED_STATES.iter().map(|(_, one_shot, periodic)| {
            documented_result(
                result_in_state(ONE_SHOT, one_shot, operation),
                result_in_state(PERIODIC, periodic, operation),
            )
        });
        writeln!(shown, "| {name} | {} |", results.collect::<Vec<_>>().join(" | ")).unwrap();
    }
    let page = include_str!("../../../docs/guides/jobs.md");
    assert!(page.contains(&shown), "docs/guides/jobs.md must contain this table:\n{shown}");
}
