//! Applies each operation to a job in each state and tabulates the results. The full table is in `testdata`,
//! and `UPDATE_EXPECT=1 cargo test --no-default-features --features machine operations_by_state` rewrites it.
//! `docs/guides/jobs.md` has a summary for users, which is checked here too.

use std::fmt::Write as _;
use std::sync::Arc;

use super::script::{self, Names};
use crate::domain::JobId;
use crate::machine::reply::{ActAnswer, CancelAnswer, Refusal, Reply, SubmitAnswer, UpdateAnswer};
use crate::machine::{JobState, Machine, NoBase};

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
const SHOWN_STATES: &[(&str, &str, &str)] = &[
    ("waits", "waiting for its time", "between instants"),
    ("ready", "ready", "ready"),
    ("executes", "executing", "executing"),
    ("waits for a retry", "waiting for its retry", "waiting for its retry"),
    ("suspended", "suspended, held", "suspended"),
    ("ended", "finished: dead", "finished"),
];

/// The name of each operation in `docs/guides/jobs.md`, with its name in [`OPERATIONS`].
const SHOWN_OPERATIONS: &[(&str, &str)] = &[
    ("cancel", "cancel"),
    ("update", "update"),
    ("suspend", "suspend"),
    ("resume", "resume"),
    ("trigger", "trigger"),
    ("terminate", "terminate run 0"),
    ("retry", "retry run 0"),
    ("delete", "delete"),
];

struct Player {
    machine: Machine,
    names: Names,
}

impl Player {
    fn in_state(state: &State) -> Player {
        let mut player =
            Player { machine: Machine::open(Arc::new(NoBase)).unwrap(), names: Names::default() };
        player.names.sessions.insert("w1".into(), "1.0".parse().unwrap());
        ONLINE.iter().for_each(|line| drop(player.play(line)));
        state.1.iter().for_each(|line| drop(player.play(&format!("at 1000 {line}"))));
        player
    }

    fn play(&mut self, line: &str) -> Reply {
        let entry = script::entry(line, &self.names, self.machine.tables().meta().limits);
        let applied = self.machine.apply(self.machine.applied_index() + 1, &entry).unwrap();
        let broken = self.machine.check().unwrap();
        assert!(broken.is_empty(), "{line}: {broken:?}");
        applied.replies.into_iter().next().unwrap()
    }

    /// Returns the state of the job that holds the task key, or held it last.
    fn state(&self) -> String {
        let tables = self.machine.tables();
        let job: Option<JobId> = tables.find_job(&"trade".parse().unwrap(), &"t".parse().unwrap()).unwrap();
        match job.and_then(|job| tables.job_view(job).unwrap()) {
            None => "unknown".into(),
            Some(view) => match view.state {
                JobState::Ended(fate) => {
                    let fate = format!("{fate:?}");
                    fate.split(' ').next().unwrap_or_default().to_lowercase()
                }
                state => format!("{state:?}").to_lowercase(),
            },
        }
    }
}

fn word(reply: &Reply) -> &'static str {
    match reply {
        Reply::Submitted(answers) => match &answers[0] {
            SubmitAnswer::Accepted(_) => "ACCEPTED",
            SubmitAnswer::Exists(_) => "EXISTS",
            SubmitAnswer::Replaced(..) | SubmitAnswer::Unchanged(..) => "REPLACED",
            SubmitAnswer::Conflict(_) => "JOB_EXISTS",
            SubmitAnswer::Refused => "REFUSED",
        },
        Reply::Cancelled(answer) => match answer {
            CancelAnswer::Cancelled(_) => "CANCELLED",
            CancelAnswer::CancelRequested(_) => "CANCEL_REQUESTED",
            CancelAnswer::AlreadyFinished(..) => "ALREADY_FINISHED",
            CancelAnswer::NotFound => "NOT_FOUND",
        },
        Reply::Acted(answer) => match answer {
            ActAnswer::Suspended(_) => "SUSPENDED",
            ActAnswer::AlreadySuspended(_) => "ALREADY_SUSPENDED",
            ActAnswer::Resumed(_) => "RESUMED",
            ActAnswer::NotSuspended(_) => "NOT_SUSPENDED",
            ActAnswer::Ended(_) => "ENDED",
            ActAnswer::Triggered(_) => "TRIGGERED",
            ActAnswer::AlreadyReady(_) => "ALREADY_READY",
            ActAnswer::AlreadyRunning(_) => "ALREADY_RUNNING",
            ActAnswer::Deleted(_) => "DELETED",
            ActAnswer::Dismissed(_) => "DISMISSED",
            ActAnswer::StillExecuting(_) => "EXECUTING",
            ActAnswer::CancelRequested(_) => "CANCEL_REQUESTED",
            ActAnswer::AlreadyFinished(..) => "ALREADY_FINISHED",
            ActAnswer::NotFound => "NOT_FOUND",
        },
        Reply::Updated(answer) => match answer {
            UpdateAnswer::Updated(..) => "UPDATED",
            UpdateAnswer::RevisionConflict(..) => "REVISION_CONFLICT",
            UpdateAnswer::AlreadyFinished(..) => "ALREADY_FINISHED",
            UpdateAnswer::NotFound => "NOT_FOUND",
            UpdateAnswer::KeyTaken(_) => "KEY_TAKEN",
            UpdateAnswer::TypeDiffers(_) | UpdateAnswer::Wrong(_) | UpdateAnswer::Refused => "REFUSED",
        },
        Reply::Terminating(_) => "REQUESTED",
        Reply::Retried(_) => "ACCEPTED",
        Reply::Refused(Refusal::NotExecuting(_)) => "NOT_EXECUTING",
        Reply::Refused(Refusal::StillLive(_) | Refusal::NoDeadRun(_)) => "NOT_DEAD",
        Reply::Refused(Refusal::UnknownRun(_) | Refusal::UnknownJob) => "NOT_FOUND",
        Reply::Refused(Refusal::KeyTaken(_)) => "JOB_EXISTS",
        other => panic!("unexpected reply {other:?}"),
    }
}

fn table(page: &mut String, states: &[State]) {
    let names: Vec<&str> = OPERATIONS.iter().map(|(name, _)| *name).collect();
    writeln!(page, "| state | {} |", names.join(" | ")).unwrap();
    writeln!(page, "|{}", "---|".repeat(names.len() + 1)).unwrap();
    for state in states {
        write!(page, "| {} |", state.0).unwrap();
        for (_, operation) in OPERATIONS {
            let mut player = Player::in_state(state);
            let before = player.state();
            let answer = word(&player.play(&format!("at 1000 {operation}")));
            match player.state() {
                after if after == before => write!(page, " {answer} |").unwrap(),
                after => write!(page, " {answer}: {after} |").unwrap(),
            }
        }
        page.push('\n');
    }
}

/// Returns the result of the named operation in the named state.
fn answer(states: &[State], state: &str, operation: &str) -> &'static str {
    let state = states.iter().find(|one| one.0 == state).expect("the state name is listed");
    let (_, line) = OPERATIONS.iter().find(|one| one.0 == operation).expect("the operation name is listed");
    word(&Player::in_state(state).play(&format!("at 1000 {line}")))
}

/// Formats a cell of the documented table. It has a single result if both job types agree, or if the periodic
/// job has had no run yet.
fn shown_answer(one_shot: &'static str, periodic: &'static str) -> String {
    match periodic {
        same if same == one_shot => one_shot.into(),
        "NOT_FOUND" => one_shot.into(),
        other => format!("{one_shot} / {other}"),
    }
}

#[test]
fn operations_by_state() {
    let mut all = String::from("One-shot jobs: real time, trigger time\n\n");
    table(&mut all, ONE_SHOT);
    all += "\nPeriodic jobs: cron, repeat\n\n";
    table(&mut all, PERIODIC);
    expect_test::expect_file!["../testdata/operations_by_state.txt"].assert_eq(&all);
}

#[test]
fn the_page_of_jobs_shows_the_answers_by_state() {
    let states: Vec<&str> = SHOWN_STATES.iter().map(|(name, _, _)| *name).collect();
    let mut shown = format!("| | {} |\n|{}\n", states.join(" | "), "---|".repeat(states.len() + 1));
    for (name, operation) in SHOWN_OPERATIONS {
        let answers = SHOWN_STATES.iter().map(|(_, one_shot, periodic)| {
            shown_answer(answer(ONE_SHOT, one_shot, operation), answer(PERIODIC, periodic, operation))
        });
        writeln!(shown, "| {name} | {} |", answers.collect::<Vec<_>>().join(" | ")).unwrap();
    }
    let page = include_str!("../../../docs/guides/jobs.md");
    assert!(page.contains(&shown), "docs/guides/jobs.md must contain this table:\n{shown}");
}
