//! Examples of applying job files to a state machine in memory. `combinations` generates further cases.

use raftsman_domain::{JobId, JobPatch, Millis};
use raftsman_protocol::pb;

use super::super::plan::{BATCH_JOBS_MAX, SetFlags};
use super::in_memory::{DAY, MONTH, NEWEST_LEVEL, STORED_LEVEL, TestCluster};
use super::read;

const DAILY: &str = "cron: {expression: '@daily'}";

impl TestCluster {
    /// Applies documents that get a default node group and kind, and checks a part of the summary, warnings or refusals.
    #[track_caller]
    fn expect(&self, flags: &str, text: &str, expected: &str) {
        let documents = text.split("\n---\n").map(|it| format!("defaults: {{node_group: g, kind: k}}\n{it}"));
        let files =
            read("jobs.yaml", documents.collect::<Vec<_>>().join("\n---\n").replace("DAILY", DAILY)).unwrap();
        let [prune, allow_empty, all_sets, take_over] =
            ["--prune", "--allow-empty", "--all-sets", "--take-over"].map(|flag| flags.contains(flag));
        let allow_repeat = flags.contains("--allow-repeat").then(Vec::new);
        let output = match self.plan(
            &files,
            &SetFlags { prune, allow_empty, all_sets, take_over, allow_repeat, ..Default::default() },
        ) {
            Ok(mut changes) => self
                .write(&mut changes)
                .err()
                .unwrap_or_else(|| format!("{} {:?}", changes.summary(), changes.warnings())),
            Err(failure) => failure.message(),
        };
        assert!(output.contains(expected), "{output}");
        assert_eq!(self.state().violations(), [""; 0]);
    }

    fn first_job(&self) -> JobId {
        self.state().jobs()[0].job_id.parse().unwrap()
    }

    fn is_suspended(&self) -> bool {
        self.state().jobs()[0].suspend_time.is_some()
    }

    fn concurrency(&self) -> Option<i32> {
        self.state().gates().pop()?.limits?.concurrency
    }
}

fn cluster() -> TestCluster {
    TestCluster::at_level(NEWEST_LEVEL)
}

fn declaring(name: &str, limit: i32) -> String {
    format!(
        "set: {name}\njobs: [{{task_id: {name}, DAILY, gate: {{name: db, limits: {{concurrency: {limit}}}}}}}]"
    )
}

#[test]
fn tuning_repeats_no_job_even_in_the_first_apply_after_an_upgrade() {
    for (level, wait) in
        [STORED_LEVEL, NEWEST_LEVEL].into_iter().flat_map(|level| [(level, DAY), (level, MONTH)])
    {
        let it = TestCluster::at_level(level);
        it.expect("", "jobs: [{task_id: a, run_timeout: 1h}]", "1 created");
        it.state().work("g");
        it.state().wait(wait);
        assert_eq!(it.state().jobs().is_empty(), wait == MONTH);
        it.state().raise_level(NEWEST_LEVEL);
        let is_unknown = (level, wait) == (STORED_LEVEL, MONTH);
        it.fork().expect(
            "",
            "jobs: [{task_id: a, payload: new}]",
            if is_unknown { "before the upgrade" } else { "undo its edit" },
        );
        it.fork().expect("", "jobs: [{task_id: a, trigger_time: '2040-01-01T00:00:00Z'}]", "1 created");
        it.fork().expect(
            "",
            "jobs: [{task_id: b, renamed_from: a, run_timeout: 1h}]",
            "1 ended, 0 pruned; 1 job renamed []",
        );
        it.expect("", "jobs: [{task_id: a, run_timeout: 2h}]", "1 ended");
        it.expect("--allow-repeat", "jobs: [{task_id: a, payload: new}]", "1 created");
    }
}

#[test]
fn expired_job_stays_ended_and_the_others_apply() {
    let it = cluster();
    let file = "jobs: [{task_id: a, payload: old, repeat: {interval: 1h}, end_time: '2030-01-01T00:30:00Z'}, {task_id: b, payload: old, DAILY}]";
    it.expect("", file, "2 created");
    it.state().wait(DAY);
    it.fork().expect("", &file.replace("old", "new"), "2 updated");
    it.state().work("g");
    it.expect("", &file.replace("00:30", "00:40"), "leaves no occurrence");
    it.expect("", &file.replace("old", "new"), "1 updated, 0 unchanged, 1 ended");
    it.state().wait(MONTH);
    it.expect("", file, "1 updated, 0 unchanged, 1 ended");
}

#[test]
fn gates_are_validated_across_sets_and_calls() {
    cluster().expect("", &[declaring("a", 2), declaring("b", 50)].join("\n---\n"), "declares other limits");
    let users: Vec<_> =
        (0..=BATCH_JOBS_MAX).map(|n| format!("{{task_id: t{n}, gate: {{name: db}}}}")).collect();
    cluster().expect("", &format!("jobs: [{}]\n---\n{}", users.join(","), declaring("z", 2)), "502 created");
}

#[test]
fn neither_rollback_nor_export_brings_old_limits_back() {
    let it = cluster();
    it.expect("", &declaring("a", 40), "1 created");
    it.expect("", &declaring("b", 2), "1 created");
    let id = it.first_job();
    it.state().update(id, JobPatch { priority: Some(5), ..JobPatch::default() });
    it.state().roll_back(id);
    assert_eq!(it.concurrency(), Some(2));
    it.expect("", &it.export().0, "0 created, 1 updated");
    assert_eq!(it.concurrency(), Some(2));
}

#[test]
fn export_omits_a_pruned_job_whose_last_run_is_active() {
    let it = cluster();
    it.expect("", "set: s\njobs: [{task_id: a, repeat: {interval: 1h}}]", "1 created");
    it.expect("--prune --allow-empty", "set: s", "1 pruned");
    assert_eq!(it.state().jobs()[0].end_time, None);
    assert_eq!(it.export().0, "jobs: []\n");
}

#[test]
fn an_operators_limits_stay_until_they_are_restored_or_taken_over() {
    let (it, file) =
        (cluster(), |limit: i32| format!("gates: [{{name: db, limits: {{concurrency: {limit}}}}}]"));
    let set =
        |limit| it.override_gate("db", pb::GateLimits { concurrency: Some(limit), ..Default::default() });
    set(1);
    it.expect("", &declaring("a", 2), "gate g/db are ignored, because an operator");
    it.expect("", &file(20), "are ignored");
    it.expect("--take-over", &file(20), "calendars: 0 created, 1 updated");
    it.expect("", &declaring("a", 2), "job set default defines the gate");
    set(1);
    it.expect("", &file(5), "are ignored");
    set(20);
    it.expect("", &file(5), "calendars: 0 created, 1 updated");
    it.expect("", &format!("set: other\n{}", file(6)), "belongs to job set default");
    assert_eq!(it.concurrency(), Some(5));
}

#[test]
fn file_that_owns_a_gate_sets_exports_and_removes_its_breaker() {
    let (it, file) = (cluster(), |breaker: &str| format!("gates: [{{name: db, limits: {{{breaker}}}}}]"));
    it.expect(
        "",
        &file("breaker: {failures: 5, probe: 30s..10m, give_up_after: 1h}"),
        "calendars: 1 created",
    );
    let exported = it.export().0;
    assert!(
        ["probe_initial: 30s", "probe_max: 10m", "give_up_after: 1h"].iter().all(|it| exported.contains(it)),
        "{exported}"
    );
    it.expect("", &exported, "0 created, 0 updated, 1 unchanged");
    it.expect("", &file(""), "calendars: 0 created, 1 updated");
    it.expect("", &file("breaker: {failures: 0}"), "0 created, 0 updated, 1 unchanged");
    assert!(!it.export().0.contains("breaker"));
    for (breaker, problem) in [
        ("probe: 1s", "breaker.failures: is required"),
        ("failures: 5, probe: soon", "breaker.probe: "),
        ("failures: 5, probe: 5m..1s", "must be at least the first delay of 300s"),
        ("failures: 5, probe: 1s, probe_max: 2s", "give only one of them"),
    ] {
        let errors =
            super::read("a.yaml", file(&format!("breaker: {{{breaker}}}"))).map(drop).unwrap_err().join("\n");
        assert!(errors.contains(problem), "{errors}");
    }
}

#[test]
fn pruning_deletes_only_unused_gates_and_calendars() {
    let (it, owner) = (cluster(), "set: z\ngates: [{name: db}]\ncalendars: [{name: office}]");
    let user =
        "set: a\njobs: [{task_id: a, gate: {name: db}, cron: {expression: '@daily', calendar: office}}]";
    it.expect("", &[user, owner].join("\n---\n"), "calendars: 2 created");
    it.expect("--prune", "set: a\ngates: [{name: other}]", "--allow-empty");
    it.expect("--prune", user, "1 job set alone that no file names (z)");
    for (flags, file, remaining) in
        [("--prune --all-sets", user, 1), ("--prune --all-sets --allow-empty", "set: a", 0)]
    {
        let it = it.fork();
        it.expect(flags, file, "0 unchanged, 2 pruned");
        let state = it.state();
        assert_eq!([state.gates().len(), state.calendars().len()], [remaining; 2]);
    }
}

#[test]
fn suspended_job_stays_suspended_in_another_set() {
    let it = cluster();
    it.expect("", "set: a\njobs: [{task_id: a, DAILY}]", "1 created");
    let id = it.first_job();
    it.state().suspend(id);
    it.expect("--prune --allow-empty", "set: a", "1 pruned");
    for expected in ["1 created", "1 unchanged"] {
        it.expect("", "set: b\njobs: [{task_id: a, DAILY}]", expected);
        assert!(it.is_suspended());
    }
}

#[test]
fn declared_suspension_holds_the_first_run_until_it_is_removed() {
    let it = cluster();
    it.expect("", "set: s\njobs: [{task_id: a, suspended: true}]", "1 created");
    it.state().work("g");
    assert!(it.export().0.contains("suspended: true"));
    let pruned = it.fork();
    pruned.expect("--prune --allow-empty", "set: s", "1 pruned");
    assert!(pruned.state().jobs()[0].end_time.is_some());
    it.expect("", "set: s\njobs: [{task_id: a}]", "1 updated");
    it.state().work("g");
    it.expect("", "set: s\njobs: [{task_id: a, suspended: true}]", "1 ended");
}

#[test]
fn job_that_is_resumed_with_a_new_type_keeps_its_first_occurrence() {
    let it = cluster();
    it.expect("", "set: s\njobs: [{task_id: a, DAILY, suspended: true}]", "1 created");
    it.expect("", "set: s\njobs: [{task_id: a, repeat: {interval: 1h, count: 1}}]", "1 updated");
    assert!(!it.is_suspended());
    assert!(it.state().jobs()[0].end_time.is_none());
}

#[test]
fn rename_keeps_the_job_and_respects_other_owners() {
    let (it, renamed) = (cluster(), "set: s\njobs: [{task_id: b, renamed_from: a, DAILY}]");
    cluster().expect("", renamed, "1 created");
    it.expect("", "set: s\njobs: [{task_id: a, DAILY}]", "1 created");
    let (id, taken, moved) = (it.first_job(), it.fork(), it.fork());
    it.expect("", &renamed.replace("set: s", "set: t"), "belongs to job set s");
    taken.state().submit(pb::Job {
        task_id: "b".into(),
        node_group: "g".into(),
        kind: "k".into(),
        ..Default::default()
    });
    taken.expect("", renamed, "another active job has the new task id");
    moved.state().update(id, JobPatch { node_group: "h".parse().ok(), ..JobPatch::default() });
    moved.expect("", renamed, "move it back");
    moved.expect("--prune", &renamed.replace("DAILY", "DAILY, node_group: h"), "1 updated");
    assert_eq!(moved.state().jobs()[0].end_time, None);
    it.expect("--prune", renamed, "1 updated, 0 unchanged, 0 ended, 0 pruned");
    it.expect("--prune", renamed, "1 unchanged");
    assert_eq!(it.first_job(), id);
}

#[test]
fn rename_that_would_duplicate_a_job_is_reported() {
    let (it, original) = (cluster(), "set: s\njobs: [{task_id: a}]");
    it.expect("", original, "1 created");
    it.state().work("g");
    it.expect("", "set: s\njobs: [{task_id: b, renamed_from: a, node_group: h}]", "a rename cannot move it");
    it.expect("", "set: s\njobs: [{task_id: b, renamed_from: a}]", "1 job renamed");
    it.fork().expect("", original, "was renamed to b");
    it.expect("--prune", original, "was renamed to b");
    it.expect("--prune", "set: s\njobs: [{task_id: a, renamed_from: b}]", "1 ended, 0 pruned");
}

#[test]
fn on_demand_job_returns_after_a_cancel_and_loses_held_runs_in_a_prune() {
    let (it, file) = (cluster(), "set: s\njobs: [{task_id: a, on_demand: true, suspended: true}]");
    it.expect("", file, "1 created");
    let id = it.first_job();
    it.state().cancel(id);
    it.expect("", file, "1 created");
    let id = it.first_job();
    it.state().trigger(id);
    it.fork().expect("--prune --allow-empty", "set: s", "can end its held runs");
    it.expect("--prune --allow-empty", "set: s", "1 pruned");
    assert!(it.state().jobs()[0].end_time.is_some());
}

#[test]
fn files_undo_neither_a_manual_suspension_nor_an_operators_limits() {
    let (it, file) = (cluster(), "set: s\ngates: [{name: db}]\njobs: [{task_id: a, DAILY}]");
    it.expect("", file, "1 created");
    let id = it.first_job();
    it.state().suspend(id);
    it.override_gate("db", pb::GateLimits { total_concurrency: Some(0), ..Default::default() });
    assert!(it.export().1[0].contains("an operator's limits"));
    it.expect("--prune", "set: s\njobs: [{task_id: a, DAILY, suspended: true}]", "1 pruned");
    it.expect("", file, "are ignored");
    assert!(it.is_suspended());
}

#[test]
fn gates_and_calendars_follow_the_callers_rights_and_scope() {
    let it = cluster();
    it.expect("", "set: s\ngates: [{name: db}]\ncalendars: [{name: c}]", "2 created");
    it.override_gate("free", pb::GateLimits::default());
    let scoped = |right: pb::Right| {
        it.fork_as(pb::GetCallerResponse {
            asked: true,
            node_groups: vec!["g".into()],
            rights: vec![right.into()],
            ..Default::default()
        })
    };
    scoped(pb::Right::Operate).expect("--prune", "set: s", "0 unchanged, 1 pruned");
    let submitter = scoped(pb::Right::Submit);
    submitter.expect("--prune", "set: s\njobs: [{task_id: a}]", "may not change or prune the gate g/db");
    submitter.expect("", "set: s\ngates: [{name: free}]", "1 unchanged");
    assert_eq!(submitter.state().log_length(), it.state().log_length());
}

#[test]
fn invalid_entries_are_reported_at_their_lines() {
    for (text, expected) in [
        ("gates: {name: db}", "gates: is a mapping; expected a list"),
        ("gates: [{name: db, limits: {concurrency: 0}}]", "2:29: gate.limits.concurrency"),
        ("gates: [{name: db}, {name: db}]", "gate g/db is already defined"),
        ("calendars: [{name: c, days: [{date: soon}]}]", "calendar.days[0].date"),
        ("calendars: [{name: c, take_over: true}]", "calendar.take_over: is not allowed"),
        ("jobs: [{task_id: a}, {task_id: b, renamed_from: a}]", "renamed_from: names a job"),
        ("jobs: [{task_id: b, renamed_from: a}, {task_id: a}]", "(by renamed_from)"),
        ("jobs: [{task_id: a, suspended: perhaps}]", "suspended: "),
    ] {
        let errors = read("jobs.yaml", format!("defaults: {{node_group: g, kind: k}}\n{text}")).unwrap_err();
        assert!(errors.len() == 1 && errors[0].contains(expected), "{text}: {errors:?}");
    }
}

#[test]
fn an_end_before_the_next_multiple_of_a_past_first_time_is_reported() {
    let repeat = "repeat: {interval: 300d, first_time: '2029-12-01T00:00:00Z'}";
    let file = format!("jobs: [{{task_id: a, {repeat}, end_time: '2030-02-01T00:00:00Z'}}]");
    cluster().expect("", &file, "no occurrence");
}

#[test]
fn export_warns_about_stopped_jobs_that_another_cluster_would_start() {
    let it = cluster();
    it.expect("", "set: s\njobs: [{task_id: a, DAILY}, {task_id: b, DAILY, suspended: true}]", "2 created");
    assert_eq!(it.export().1, [""; 0]);
    let job = it.first_job();
    it.state().suspend(job);
    let (text, warnings) = it.export();
    assert_eq!((text.matches("suspended: true").count(), warnings.len()), (2, 0));
    it.state().cancel(job);
    assert!(it.export().1[0].starts_with("job g/a has ended"));
}

#[test]
fn pruning_warns_only_if_it_stops_a_run_that_was_suspended_by_hand() {
    for (fields, warnings) in [
        (
            "steps: [{name: pause, delay: 1h}, {name: pay, kind: k, after: [pause]}]",
            "[\"job a is suspended, so",
        ),
        ("DAILY", "[]"),
    ] {
        let it = cluster();
        it.expect("", &format!("set: s\njobs: [{{task_id: a, {fields}}}]"), "1 created");
        it.state().wait(Millis::from_secs(1));
        let id = it.state().jobs().iter().find(|job| job.parent.is_none()).unwrap().job_id.parse().unwrap();
        it.state().suspend(id);
        it.expect("--prune --allow-empty", "set: s", &format!("1 pruned {warnings}"));
    }
}

#[test]
fn suspending_a_job_that_counts_skipped_occurrences_warns() {
    let text = "jobs: [{task_id: a, node_group: g, kind: k, repeat: {interval: 1h, count: 2, count_runs: false}, suspended: true}]";
    let (cluster, files) = (TestCluster::at_level(NEWEST_LEVEL), read("a.yaml", text).unwrap());
    let changes = cluster.plan(&files, &SetFlags::default()).unwrap();
    assert!(changes.steps[0].result.warnings.iter().any(|text| text.contains("use up repeat.count")));
}
