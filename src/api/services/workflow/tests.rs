//! Tests of the workflow queries and their explanations, on a state machine without a cluster.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Children, Debounce, FanOut, GateKey, GateLimits, GateName, Identity, JobGate, JobId, JobSpec,
    Kind, Millis, NodeGroup, Outcome, Route, RunId, Schedule, Scope, Step, StepName, TaskId, Timestamp, When,
    Workflow,
};
use raftsman_protocol::pb;
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::rules::backfills;
use raftsman_state_machine::rules::steps::ChildOutcome;
use raftsman_state_machine::schema::command::{
    Cancel, Complete, Completion, Dispatch, Drain, JobOperation, JobRef, PauseQueue, RequestKey, RetryTarget,
    Submit, Terminate, TrackerOnline,
};
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, JobFilter, JobListRequest, Order, Queue, ReadRows, Reply};

use super::explainer::Explainer;
use super::subject::{Subject, Target, oldest_children};
use super::{execution, steps};

struct Harness {
    fixture: Fixture,
}

fn group() -> NodeGroup {
    NodeGroup::new("trade").unwrap()
}

fn job(task: &str) -> JobSpec {
    JobSpec::new(group(), TaskId::new(task).unwrap(), Kind::new("work").unwrap())
}

fn step(name: &str, children: u32, after: &[&str]) -> Step {
    Step {
        kind: Some(Kind::new("work").unwrap()),
        after: after.iter().map(|name| StepName::new(name).unwrap()).collect(),
        fan_out: FanOut::of(if children == 1 { Children::One } else { Children::Shards(children) }),
        ..Step::new(StepName::new(name).unwrap())
    }
}

fn workflow(task: &str, steps: Vec<Step>) -> JobSpec {
    let mut spec = job(task);
    spec.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
    spec
}

impl Harness {
    fn new() -> Harness {
        Harness { fixture: Fixture::new() }
    }

    fn submit(&mut self, spec: JobSpec) -> RunId {
        let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
        let Reply::Submitted(replies) = self.fixture.run(Command::Submit(submit)) else {
            panic!("the submit failed")
        };
        let [SubmitReply::Accepted(job)] = replies[..] else { panic!("{replies:?}") };
        RunId { job, number: 0 }
    }

    fn suspend(&mut self, job: JobId, reason: &str) {
        let (job, reason) = (JobRef::Id(job), reason.to_owned());
        self.fixture.run(Command::suspend(JobOperation {
            request: RequestKey::None,
            job,
            expected_revision: 0,
            reason,
        }));
    }

    fn connect(&mut self, capacity: u32, kind: &str) {
        self.connect_as("w1", capacity, kind);
    }

    fn connect_as(&mut self, identity: &str, capacity: u32, kind: &str) {
        let (identity, kinds) = (Identity::new(identity).unwrap(), vec![Kind::new(kind).unwrap()]);
        self.fixture.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity,
            incarnation: 1,
            capacity,
            held_executions: Vec::new(),
            extension: Default::default(),
            kinds,
            labels: None,
        }));
    }

    fn dispatch(&mut self) {
        let (session, _) = self.fixture.machine.tables().indexes().sessions().next().unwrap();
        self.fixture.run(Command::Dispatch(Dispatch { session, runs_max: 100, only: None }));
    }

    /// Dispatches the ready runs and ends them with `action`.
    fn execute(&mut self, action: Action) {
        self.dispatch();
        let outcome =
            Outcome { action, result: Bytes::from_static(b"7"), error: String::new(), retry_after: None };
        let executions = self.fixture.machine.tables().indexes().executing_after(None);
        let results = executions
            .map(|(execution, run)| Completion {
                execution,
                run,
                outcome: outcome.clone(),
                resent: false,
                extension: Default::default(),
            })
            .collect();
        self.fixture.run(Command::Complete(Complete { results }));
    }

    fn read<T>(&self, run: RunId, read: impl FnOnce(&Explainer<'_>, &Subject) -> T) -> T {
        let tables = self.fixture.machine.tables();
        let mut subject = Target::Run(run).find(tables, &Scope::default()).unwrap().unwrap();
        subject.children = oldest_children(tables, run);
        let (load, indexes) =
            (tables.load_snapshot(), |read: &mut dyn FnMut(&raftsman_state_machine::Tables)| read(tables));
        let explainer = Explainer::new(
            tables,
            &load,
            &indexes,
            (tables.meta().now, raftsman_domain::Millis::from_secs(60)),
            false,
        );
        read(&explainer, &subject)
    }

    fn causes(&self, run: RunId) -> Vec<pb::Cause> {
        self.read(run, |explainer, subject| explainer.explain(subject, "").unwrap().unwrap().causes)
    }

    fn codes(&self, run: RunId) -> Vec<String> {
        self.causes(run).into_iter().map(|cause| cause.code).collect()
    }

    fn steps(&self, run: RunId) -> Vec<pb::StepStatus> {
        self.read(run, |explainer, subject| steps::read_steps(explainer, subject).unwrap().steps)
    }

    /// Reads all pages of a listing, one entry at a time.
    fn list(&self, queue: Queue, filter: JobFilter, order: Order) -> Vec<JobId> {
        let mut request = JobListRequest { queue, filter, order, after: None, limit: 1 };
        let mut jobs = Vec::new();
        loop {
            let page = self.fixture.machine.tables().list(&request).unwrap();
            jobs.extend(page.rows.iter().map(|entry| entry.view.id));
            request.after = page.next;
            if request.after.is_none() {
                return jobs;
            }
        }
    }
}

#[test]
fn plain_run_is_explained_from_its_submit_to_its_late_start() {
    let mut it = Harness::new();
    let later = it.fixture.now + Millis::from_secs(3600);
    let delayed = it.submit(JobSpec { schedule: Schedule::TriggerTime(later), ..job("delayed") });
    assert_eq!(it.codes(delayed), ["not_due"]);
    it.suspend(delayed.job, "stocktaking");
    let causes = it.causes(delayed);
    assert!(causes[0].description.ends_with(": stocktaking"), "{causes:?}");
    assert!(causes[0].remedy.contains(&format!("raftsman job resume {}", delayed.job)), "{causes:?}");

    let (first, second) = (it.submit(job("first")), it.submit(job("second")));
    assert_eq!(it.codes(first), ["no_tasktracker"]);
    it.fixture.now = it.fixture.now + Millis::from_secs(60);
    it.connect(1, "work");
    it.dispatch();
    assert_eq!(it.codes(second), ["slots_busy"]);
    let late = &it.causes(first)[0];
    assert!(
        late.description.contains("60s after") && late.description.contains("w1 came online"),
        "{late:?}"
    );

    let other = it.submit(JobSpec { kind: Kind::new("other").unwrap(), ..job("other") });
    assert_eq!(it.codes(other), ["kind_not_accepted"]);
    let mut labelled = job("labelled");
    labelled.extension.route =
        Route { labels: [("gpu".into(), "a100".into())].into(), ..Route::default() }.unless_empty();
    let labelled = it.submit(labelled);
    assert!(it.causes(labelled)[0].remedy.contains("--label gpu=a100"));
}

#[test]
fn workflow_quotes_only_the_pause_of_its_own_node_group() {
    let mut it = Harness::new();
    let bank = NodeGroup::new("bank").unwrap();
    let foreign = Step { node_group: Some(bank.clone()), ..step("pay", 1, &[]) };
    let run = it.submit(workflow("order", vec![step("pack", 1, &[]), foreign]));
    for node_group in [group(), bank] {
        it.fixture.run(Command::PauseQueue(PauseQueue {
            node_group,
            by: "ada".into(),
            reason: "audit".into(),
            until: None,
        }));
    }
    let causes = it.causes(run);
    let description =
        |step: &str| causes.iter().find(|cause| cause.step == step).unwrap().description.clone();
    assert!(description("pack").ends_with("by ada: audit"), "{causes:?}");
    assert_eq!(description("pay"), "node group bank is paused");
}

#[test]
fn steps_name_what_they_wait_for() {
    let mut it = Harness::new();
    let mut wide = step("wide", 3, &[]);
    wide.fan_out.parallel = 2;
    let approval = Step { approval: true, ..step("ok", 1, &[]) };
    let run = it.submit(workflow("flow", vec![step("last", 1, &["wide", "ok"]), wide, approval]));
    assert_eq!(it.codes(run), ["no_tasktracker", "parallel_limit", "awaiting_approval", "predecessors"]);
    let steps = it.steps(run);
    assert_eq!(steps[0].why, "it waits for steps wide, ok");
    assert_eq!((steps[1].total, steps[1].active, steps[1].awaiting_approval), (3, 2, false));
    assert!(steps[2].awaiting_approval);

    it.suspend(run.job, "");
    assert_eq!(it.codes(run)[..2], ["suspended", "ancestor_suspended"]);
    let unknown = it.read(run, |explainer, subject| explainer.explain(subject, "nope").unwrap());
    assert!(unknown.unwrap_err().problem.ends_with("its steps are last, wide, ok"));
}

#[test]
fn broadcast_names_the_tasktracker_that_a_child_waits_for() {
    let mut it = Harness::new();
    it.connect(8, "work");
    it.connect_as("w2", 8, "work");
    let everywhere = Step { fan_out: FanOut::of(Children::Broadcast), ..step("flush", 1, &[]) };
    let run = it.submit(workflow("flow", vec![everywhere]));
    // The first child is executing on w1, so it has nothing to explain.
    it.dispatch();
    it.fixture.run(Command::Drain(Drain {
        node_group: group(),
        identity: Identity::new("w2").unwrap(),
        by: String::new(),
        reason: String::new(),
        leave: false,
    }));
    let causes = it.causes(run);
    assert_eq!(causes[0].description, "child 1: it can run only on TaskTracker w2, which is drained");
    assert!(causes[0].remedy.contains("undrain -g trade w2"), "{causes:?}");
}

#[test]
fn failed_step_is_explained_before_the_steps_that_it_blocks() {
    let mut it = Harness::new();
    it.connect(8, "work");
    let run = it.submit(workflow("flow", vec![step("b", 1, &["a"]), step("a", 2, &[])]));
    it.execute(Action::ExecuteFailed);
    assert_eq!(it.codes(run)[1..], ["step_failed", "step_blocked"]);
    let tables = it.fixture.machine.tables();
    let steps =
        it.read(run, |_, subject| tables.steps_of(&subject.job, subject.run.as_ref()).unwrap().unwrap());
    let (id, row) = steps.progress.unwrap();
    let count = |outcome| tables.step_children((id, &row.steps[1]), Some(outcome), 0, 10).unwrap().rows.len();
    assert_eq!([ChildOutcome::Active, ChildOutcome::Succeeded, ChildOutcome::Failed].map(count), [0, 0, 2]);
}

#[test]
fn steps_of_a_cancelled_workflow_name_the_cancel() {
    let mut it = Harness::new();
    let mut wide = step("wide", 5, &[]);
    wide.fan_out.parallel = 2;
    let after = |name, when| Step { when, ..step(name, 1, &["wide"]) };
    let steps =
        vec![wide, after("next", When::Success), after("page", When::Failure), after("tidy", When::Always)];
    let run = it.submit(workflow("flow", steps));
    let (request, job) = (RequestKey::None, JobRef::Id(run.job));
    it.fixture.run(Command::Cancel(Cancel { request, job, reason: String::new(), rejects_approval: false }));
    it.fixture.run(Command::Tick);
    let reasons: Vec<String> = it.steps(run).into_iter().map(|step| step.why).collect();
    assert_eq!(
        reasons,
        [
            "it was cancelled, because the workflow was cancelled or terminated; 3 of 5 children were never created",
            "it did not start, because step wide did not succeed",
            "it did not start, because the workflow was cancelled or terminated",
            "it did not start, because the workflow was cancelled or terminated",
        ]
    );
}

#[test]
fn inputs_are_paged_by_step_and_index() {
    let mut it = Harness::new();
    it.connect(8, "work");
    let steps =
        vec![step("a", 3, &[]), step("unrelated", 1, &[]), step("b", 1, &[]), step("sum", 1, &["b", "a"])];
    let run = it.submit(workflow("flow", steps));
    it.execute(Action::ExecuteSuccess);
    let tables = it.fixture.machine.tables();
    let sum = tables.active_run(oldest_children(tables, run)[0]).unwrap().unwrap();
    let link = sum.extension.child.as_deref().unwrap();
    let scope = tables.input_scope(link, it.fixture.machine.feature_level(), None).unwrap().unwrap();
    for limit in 1..=5 {
        let (mut inputs, mut next) = (Vec::new(), Some((0, 0)));
        while let Some(first) = next {
            let page = tables.inputs(&scope, None, first, limit).unwrap();
            assert!(page.rows.len() <= limit);
            assert!(page.rows.iter().all(|(_, child)| child.row.end.as_ref().unwrap().result == "7"));
            inputs.extend(page.rows.iter().map(|(step, child)| format!("{step}{}", child.index)));
            next = page.next;
        }
        assert_eq!(inputs, ["a0", "a1", "a2", "b0"], "pages of {limit}");
    }
    let only = StepName::new("b").unwrap();
    assert_eq!(tables.inputs(&scope, Some(&only), (0, 0), 9).unwrap().rows.len(), 1);
}

#[test]
fn parents_are_in_the_executing_queue_and_hold_their_task_id() {
    let mut it = Harness::new();
    it.connect(8, "work");
    let roots = ["one", "two"].map(|task| it.submit(workflow(task, vec![step("a", 1, &[])])));
    it.dispatch();
    let mut oldest = it.list(Queue::Executing, JobFilter::default(), Order::Oldest);
    assert_eq!((oldest.len(), oldest[0], oldest[1]), (4, roots[0].job, roots[1].job));
    oldest.reverse();
    assert_eq!(it.list(Queue::Executing, JobFilter::default(), Order::Newest), oldest);
    let by_task = JobFilter { task_id: Some(TaskId::new("one").unwrap()), ..JobFilter::default() };
    assert_eq!(it.list(Queue::Executing, by_task, Order::Oldest), [roots[0].job]);
    let tables = it.fixture.machine.tables();
    assert_eq!(tables.groups(&tables.counts_snapshot()).unwrap()[0].live.executing, 4);
}

#[test]
fn top_level_listing_omits_children_and_never_counts_them() {
    let mut it = Harness::new();
    let top_level = || JobFilter { top_level_only: true, ..JobFilter::default() };
    let total = |it: &Harness, queue| {
        let request = JobListRequest { queue, filter: top_level(), limit: 1, ..JobListRequest::default() };
        it.fixture.machine.tables().list_snapshot(&request).total
    };
    it.connect(8, "work");
    let plain = it.submit(job("plain")).job;
    assert_eq!(total(&it, Queue::Ready), Some(1));

    let root = it.submit(workflow("flow", vec![step("a", 3, &[])])).job;
    assert_eq!(it.list(Queue::Jobs, JobFilter::default(), Order::Oldest).len(), 5);
    assert_eq!(it.list(Queue::Jobs, top_level(), Order::Oldest), [plain, root]);
    assert_eq!(it.list(Queue::Jobs, top_level(), Order::Newest), [root, plain]);
    assert_eq!(it.list(Queue::Ready, top_level(), Order::Oldest), [plain]);
    assert_eq!(total(&it, Queue::Ready), None);

    it.execute(Action::ExecuteSuccess);
    let mut finished = it.list(Queue::Finished, top_level(), Order::Newest);
    finished.sort();
    assert_eq!(finished, [plain, root]);
    assert_eq!(total(&it, Queue::Finished), None);
}

#[test]
fn child_is_told_why_its_workflow_was_cancelled() {
    let mut it = Harness::new();
    it.connect(8, "work");
    let run = it.submit(workflow("flow", vec![step("a", 1, &[])]));
    it.dispatch();
    let reason = "wrong day".to_owned();
    it.fixture.run(Command::Cancel(Cancel {
        request: RequestKey::None,
        job: JobRef::Id(run.job),
        reason,
        rejects_approval: false,
    }));
    let tables = it.fixture.machine.tables();
    let (execution, child) = tables.indexes().executing_after(None).next().unwrap();
    assert_eq!(
        tables.stop_reason(child, execution).unwrap(),
        format!("its workflow {run} was cancelled: wrong day")
    );
}

#[test]
fn child_is_visible_only_to_a_scope_that_has_its_root() {
    let mut it = Harness::new();
    let other = NodeGroup::new("other").unwrap();
    let run =
        it.submit(workflow("flow", vec![Step { node_group: Some(other.clone()), ..step("a", 1, &[]) }]));
    let tables = it.fixture.machine.tables();
    let child = Target::Run(oldest_children(tables, run)[0]);
    let is_visible =
        |group| child.find(tables, &Scope { groups: vec![group], kinds: Vec::new() }).unwrap().is_some();
    assert_eq!([group(), other].map(is_visible), [true, false]);
}

#[test]
fn backfill_runs_copies_of_the_job_at_its_scheduled_times() {
    let mut original = JobSpec {
        payload: Bytes::from_static(b"input"),
        run_timeout: Some(Millis::from_secs(9)),
        start_deadline: Some(Millis::from_secs(1)),
        ..job(&"x".repeat(64))
    };
    original.extension.route = Route { sticky_key: Some("k".into()), ..Route::default() }.unless_empty();
    let times = [1_000, 2_000].map(Timestamp::from_millis);
    let mut it = Harness::new();
    let task_until = |end| {
        it.fixture.machine.tables().backfill_task_id((JobId::default(), &original), &(times[0]..end)).unwrap()
    };
    assert_ne!(task_until(times[1]), task_until(Timestamp::MAX));
    let fan_out = FanOut::of(Children::PlannedTimes(Arc::new(times.to_vec())));
    let spec = backfills::backfill_job(&original, task_until(Timestamp::MAX), fan_out);
    assert_eq!(spec.check(), Ok(()));
    let run = it.submit(spec);
    let tables = it.fixture.machine.tables();
    let children = oldest_children(tables, run);
    let planned: Vec<_> =
        children.iter().map(|run| tables.active_run(*run).unwrap().unwrap().planned()).collect();
    assert_eq!(planned, times);
    let copy = Arc::clone(&tables.job(children[0].job).unwrap().unwrap().spec);
    assert_eq!(
        (&copy.kind, &copy.payload, copy.run_timeout),
        (&original.kind, &original.payload, original.run_timeout)
    );
    assert_eq!((copy.start_deadline, copy.priority), (None, original.priority + 100));
    assert_eq!(copy.extension.route, original.extension.route);
}

#[test]
fn successful_times_of_all_earlier_backfills_of_a_range_are_found() {
    let mut it = Harness::new();
    it.connect(8, "work");
    let (id, original) = (JobId::from_u64(7), job("nightly"));
    let times = [1_000, 2_000, 3_000].map(Timestamp::from_millis);
    let range = times[0]..Timestamp::from_millis(4_000);
    let task_id =
        |it: &Harness| it.fixture.machine.tables().backfill_task_id((id, &original), &range).unwrap();
    let found = |it: &Harness, id: JobId, from: Timestamp| {
        let times = it.fixture.machine.tables().covered_times((id, &original), &(from..range.end));
        Vec::from_iter(times.unwrap().unwrap().succeeded)
    };
    // In each backfill, the first time succeeds and the others fail.
    for first in 0..2 {
        let children = Children::PlannedTimes(Arc::new(times[first..].to_vec()));
        let task = task_id(&it);
        let mut spec =
            backfills::backfill_job(&original, task.clone(), FanOut { children, parallel: 1, tolerate: 0 });
        spec.extension.description =
            backfills::description(raftsman_domain::BackfillOrigin { job: id, missing_only: false }, &range);
        it.submit(spec);
        it.execute(Action::ExecuteSuccess);
        assert_eq!(task_id(&it), task, "the backfill is still active");
        it.execute(Action::ExecuteFailed);
        it.execute(Action::ExecuteFailed);
        assert_ne!(task_id(&it), task);
        assert_eq!(found(&it, id, times[0]), times[..=first]);
    }
    assert_eq!(found(&it, id, times[1]), [times[1]]);
    assert!(found(&it, JobId::from_u64(8), times[0]).is_empty());
}

#[test]
fn oversized_emit_is_rejected_before_it_is_proposed() {
    let invalid_fields = |items: Vec<pb::Item>| {
        let errors = execution::parse_emit(pb::EmitRequest { items, ..Default::default() }).err();
        errors.into_iter().flatten().map(|error| error.field.into_owned()).collect::<Vec<_>>()
    };
    let item = |bytes: usize, key: &str| pb::Item { payload: vec![0; bytes].into(), key: key.to_owned() };
    assert!(invalid_fields(vec![item(1, "k"); 1_000]).is_empty());
    assert_eq!(invalid_fields(vec![item(1, "k"); 1_001]), ["items"]);
    assert_eq!(invalid_fields(vec![item(1 << 20, "k")]), ["items"]);
    assert_eq!(invalid_fields(vec![item(0, ""), item(0, &"k".repeat(257))]), ["items[1].key"]);
    assert_eq!(invalid_fields(vec![item(0, "two\nlines")]), ["items[0].key"]);
}

#[test]
fn gate_is_explained_only_while_a_tasktracker_could_take_the_run() {
    let mut it = Harness::new();
    let gated = |task: &str| {
        let gate = JobGate::new(GateName::new("exports").unwrap(), GateKey::new("acme").unwrap());
        let limits = Some(GateLimits { concurrency: Some(1), ..GateLimits::default() });
        let mut spec = job(task);
        spec.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
        spec
    };
    let (first, second) = (it.submit(gated("first")), it.submit(gated("second")));
    assert_eq!(it.codes(second), ["no_tasktracker"]);
    it.connect(4, "work");
    it.dispatch();
    let cause = &it.causes(second)[0];
    assert_eq!((cause.code.as_str(), &cause.related_run_id), ("gate_concurrency", &first.to_string()));
    assert!(cause.description.starts_with(r#"key "acme" of gate exports"#), "{cause:?}");
    assert!(cause.remedy.contains("gate set exports -g trade --key acme --concurrency"), "{cause:?}");
}

#[test]
fn debounced_run_is_explained() {
    let mut it = Harness::new();
    let mut spec = job("reindex");
    spec.extension.debounce = Some(Debounce::new(Millis::from_secs(5), None));
    let run = it.submit(spec);
    assert_eq!(it.codes(run), ["debounced"]);
}

#[test]
fn a_job_stands_for_its_dead_run_and_not_for_a_later_terminated_one() {
    let mut it = Harness::new();
    it.connect(4, "work");
    let mut spec =
        JobSpec { schedule: Schedule::NEVER_DUE, ..workflow("deploy", vec![step("ship", 1, &[])]) };
    spec.extension.on_demand = true;
    let dead = it.submit(spec);
    let (request, job, reason) = (RequestKey::None, JobRef::Id(dead.job), String::new());
    let trigger = JobOperation { request, job: job.clone(), expected_revision: 0, reason };
    it.fixture.run(Command::trigger(trigger.clone()));
    it.execute(Action::ExecuteFailed);
    it.fixture.run(Command::trigger(trigger));
    let run = RunId { number: 1, ..dead };
    it.fixture.run(Command::Terminate(Terminate {
        request: RequestKey::None,
        run,
        reason: String::new(),
        cleanup: false,
    }));
    for names_steps in [false, true] {
        let rows = it.fixture.machine.tables();
        let target = rows.resolve_retry(rows.resolve_job(&job).unwrap().unwrap(), names_steps);
        assert_eq!(target.unwrap(), Some(RetryTarget::Unresolved(dead)));
    }
}

#[test]
fn a_nested_broadcast_leaves_out_tasktrackers_that_accept_none_of_its_kinds() {
    let mut it = Harness::new();
    it.connect_as("web", 4, "work");
    it.connect_as("mailer", 4, "mail");
    let nested = Some(Arc::new(Workflow { steps: vec![step("restart", 1, &[])], ..Workflow::default() }));
    let hosts = Step {
        kind: None,
        workflow: nested,
        fan_out: FanOut::of(Children::Broadcast),
        ..step("hosts", 1, &[])
    };
    let run = it.submit(workflow("deploy", vec![hosts]));
    it.execute(Action::ExecuteSuccess);
    assert_eq!(it.fixture.machine.tables().active_run(run).unwrap(), None);
    assert_eq!(it.fixture.machine.tables().last_dead_run(run.job).unwrap(), None);
}
