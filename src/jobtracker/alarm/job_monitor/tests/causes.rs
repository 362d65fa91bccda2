//! Tests which failures share a problem, and which runs its selection has.

use raftsman_domain::ErrorOrigin;
use raftsman_state_machine::schema::extension::CompletionExtension;
use raftsman_state_machine::views::failure_selection::FailureSelection;
use raftsman_state_machine::{JobFilter, JobListRequest, Order, Queue};

use super::*;

impl Harness {
    /// Submits a job and fails it with an exception. The line 0 stands for an error without an origin.
    fn throw(&mut self, second: u64, spec: JobSpec, error: &str, line: u32) {
        self.submit(spec);
        self.start_runs(second);
        let origin = ErrorOrigin { type_name: "E".into(), file: "app.py".into(), function: "f".into(), line };
        let extension = CompletionExtension {
            error_origin: (line > 0).then(|| origin.into()),
            ..CompletionExtension::default()
        };
        let (action, error) = (Action::ExecuteException, error.to_owned());
        let outcome = Outcome { action, result: bytes::Bytes::new(), error, retry_after: None };
        let (execution, run) = self.fixture.machine.tables().indexes().executing_after(None).next().unwrap();
        let results = vec![Completion { execution, run, outcome, resent: false, extension }];
        self.apply(second, Command::Complete(Complete { results }));
    }

    /// Returns the sorted task ids of the runs that the text selects.
    fn selected(&self, text: &str) -> Vec<String> {
        let failure_group = Some(text.parse::<FailureSelection>().unwrap());
        let filter = JobFilter { open_failures: true, failure_group, ..JobFilter::default() };
        let list =
            JobListRequest { queue: Queue::Finished, filter, order: Order::Oldest, after: None, limit: 100 };
        let page = self.fixture.machine.tables().list(&list).unwrap();
        let mut tasks = Vec::from_iter(page.rows.iter().map(|entry| entry.view.row.spec.task_id.to_string()));
        tasks.sort();
        tasks
    }
}

fn selection(problem: &Problem) -> String {
    problem.failure_selection().unwrap().to_string()
}

#[test]
fn origin_decides_the_cause_within_one_kind_and_owner() {
    let mut harness = Harness::new();
    let mut owned = one_shot("owned");
    owned.extension.owner = Some("sales".parse().unwrap());
    harness.throw(1, one_shot("a"), "bad address ann", 7);
    harness.throw(2, one_shot("b"), "bad address bob", 7);
    harness.throw(3, one_shot("elsewhere"), "bad address ann", 9);
    harness.throw(4, JobSpec { kind: "other".parse().unwrap(), ..one_shot("other") }, "bad address ann", 7);
    harness.throw(5, owned, "bad address ann", 7);
    let selected = Vec::from_iter(harness.problems(5).iter().map(|it| harness.selected(&selection(it))));
    assert_eq!(selected, [&["a", "b"][..], &["elsewhere"], &["other"], &["owned"]]);
    assert_eq!(harness.problems(5)[0].runs, 2);
}

#[test]
fn selection_has_only_the_counted_runs_and_an_old_id_selects_what_it_did() {
    let mut harness = Harness::new();
    harness.throw(1, one_shot("old"), "no order 1", 0);
    harness.throw(2, one_shot("new"), "no order 2", 7);
    harness.throw(3, one_shot("newer"), "no customer", 7);
    let [old, new] = &harness.problems(3)[..] else { panic!("the origin separates two causes") };
    harness.throw(4, one_shot("later"), "no order 3", 7);
    assert_eq!(harness.selected(&selection(old)), ["old"]);
    assert_eq!(harness.selected(&selection(new)), ["new", "newer"]);
    assert_eq!(harness.selected(old.failure_group.as_ref().unwrap()), ["later", "new", "old"]);
    assert_eq!(harness.selected(new.failure_group.as_ref().unwrap()), ["later", "new", "newer"]);
}

#[test]
fn unknown_outcomes_have_their_own_problem_and_no_selection() {
    for line in [0, 7] {
        let mut harness = Harness::new();
        let mut payment = one_shot("payment");
        payment.extension.at_most_once = true;
        harness.throw(1, payment, "timed out", line);
        let error = harness.problems(1)[0].error.clone();
        harness.throw(2, one_shot("plain"), &error, line);
        let [unknown, known] = &harness.problems(2)[..] else { panic!("the outcome separates two problems") };
        assert!(unknown.outcome_unknown && unknown.runs == 1 && unknown.failure_selection().is_none());
        assert_eq!((known.runs, harness.selected(&selection(known))), (1, vec!["plain".to_owned()]));
    }
}

#[test]
fn programs_separate_scripts_with_a_bare_exit_code_and_their_old_id_selects_all() {
    let (mut harness, kind) = (Harness::new(), raftsman_domain::shell_command::SHELL_KIND);
    for (second, task, command, error) in [
        (1, "ann", "./sync.sh ann", "exit code 1"),
        (2, "bob", "./sync.sh bob", "exit code 1"),
        (3, "backup", "./backup.sh", "exit code 1"),
        (4, "load", "./load.sh", "exit code 1: disk full"),
        (5, "store", "./store.sh", "exit code 1: disk full"),
    ] {
        harness.throw(
            second,
            JobSpec { kind: kind.parse().unwrap(), payload: command.into(), ..one_shot(task) },
            error,
            0,
        );
    }
    let selected = Vec::from_iter(harness.problems(5).iter().map(|it| harness.selected(&selection(it))));
    assert_eq!(selected, [&["ann", "bob"][..], &["backup"], &["load", "store"]]);
    // Release 0.1.1 returns this id.
    assert_eq!(harness.selected("4392f5df9c7e7ca4"), ["ann", "backup", "bob"]);
}
