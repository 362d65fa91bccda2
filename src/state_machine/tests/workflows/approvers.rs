//! Named approvers, and the record of decisions.

use std::sync::Arc;

use raftsman_domain::{
    Action, Actor, Children, FanOut, JobId, JobPatch, Millis, Principal, Role, RunId, RunOverrides, Scope,
    SpawnTarget, Step,
};

use super::data_flow::wrapped;
use super::operations::{new_payload, review};
use super::{job, name, nested, step, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::command::{
    Cancel, JobOperation, JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Terminate, Trigger, Update,
};
use crate::schema::level::HEALTH;
use crate::schema::reply::Rejection;
use crate::schema::row::FinalState;
use crate::schema::token::{NewToken, SetToken};
use crate::schema::workflow::{Decision, StepChoices, Verdict};
use crate::tests::helpers::{cancel, operation, round_trip, terminate};
use crate::{Command, Envelope, ReadRows, Reply};

const APPROVERS: &str = "(ann, eve@example.com)";

fn restricted() -> Step {
    Step { approvers: vec!["ann".into(), "eve@example.com".into()], ..review() }
}

fn by_token(id: &str, name: &str, command: Command) -> Envelope {
    let who = Principal::Token { id: id.parse().unwrap(), name: name.into(), role: Role::Admin };
    Envelope::from(command).with_actor(Actor { who, from: String::new() })
}

fn by(name: &str, command: Command) -> Envelope {
    by_token("abcdefgh", name, command)
}

fn update(job: JobId, patch: JobPatch) -> Command {
    let JobOperation { request, job, expected_revision, reason } = operation(job);
    Command::Update(Update { request, job, expected_revision, patch: Some(Box::new(patch)), reason })
}

fn retry(run: RunId, rerun: &[&str], skip: &[&str]) -> Command {
    let retry = Retry {
        request: RequestKey::None,
        target: RetryTarget::Run(run),
        reason: "urgent".into(),
        from: RetryFrom::Failure,
    };
    let [rerun, skip] = [rerun, skip].map(|names| names.iter().map(|text| name(text)).collect());
    Command::Retry(Retry { from: RetryFrom::Steps(StepChoices { rerun, skip }), ..retry })
}

fn reject(job: JobId) -> Command {
    Command::Cancel(Cancel {
        request: RequestKey::None,
        job: JobRef::Id(job),
        reason: "no".into(),
        rejects_approval: true,
    })
}

/// The commands that change the input of a child.
fn edits(job: JobId) -> [Command; 2] {
    let overrides = Arc::new(RunOverrides { payload: Some("900".into()), ..RunOverrides::default() });
    [
        Command::Trigger(Trigger { operation: operation(job), overrides: Some(overrides) }),
        update(job, new_payload()),
    ]
}

/// The commands that can end a child or change its input.
fn detours(job: JobId) -> Vec<Command> {
    let run = RunId { job, number: 0 };
    let stops = [
        cancel(job),
        Command::Delete(operation(job)),
        terminate(run),
        Command::Terminate(Terminate {
            request: RequestKey::None,
            run,
            reason: String::new(),
            cleanup: true,
        }),
    ];
    stops.into_iter().chain(edits(job)).collect()
}

impl Fixture {
    /// Asserts that neither an admin who is no approver nor an unauthenticated caller may make the command.
    #[track_caller]
    fn expect_refusal(&mut self, command: &Command) {
        for command in [by("bob", command.clone()), command.clone().into()] {
            let reply = self.run(command.clone());
            let is_refused =
                matches!(&reply, Reply::Rejected(Rejection::OutOfScope(text)) if text.contains(APPROVERS));
            assert!(is_refused, "{command:?}: {reply:?}");
        }
    }

    /// Returns the first child of the step at this position, followed by its first descendants down to `depth`.
    fn descendants(&self, root: RunId, position: usize, depth: usize) -> Vec<JobId> {
        let mut jobs = vec![self.first_child(root, position)];
        for level in 0..depth {
            jobs.push(self.first_child(RunId { job: jobs[level], number: 0 }, 0));
        }
        jobs
    }

    fn decision(&self, run: RunId) -> Option<Decision> {
        let slot = self.progress(run).steps[0].slot;
        let child = self.machine.tables().child(self.workflow_id(run), slot, 0).unwrap().unwrap();
        child.extension.decision.as_deref().cloned()
    }
}

#[test]
fn only_an_approver_decides_or_changes_the_child() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![restricted(), step("pay", &["review"])]));
    let child = it.first_child(root, 0);
    let decisions = [Command::Resume(operation(child)), Command::trigger(operation(child)), reject(child)];
    decisions.iter().chain(&detours(child)).for_each(|command| it.expect_refusal(command));
    assert_eq!((it.dispatch().len(), it.decision(root)), (0, None));
    it.run(by("ann", Command::Resume(operation(child))));
    assert_eq!(steps_of(&it.finish(root)), ["pay"]);
}

#[test]
fn rejection_changes_nothing_after_a_decision() {
    let refusal = |job: JobId, state: &str| {
        Reply::Rejected(Rejection::Workflow(format!("job {job} {state}; nothing changed")))
    };
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![Step { approval: true, ..step("pay", &[]) }]));
    let child = it.first_child(root, 0);
    assert_eq!(it.run(reject(root.job)), refusal(root.job, "is not waiting for an approval"));
    it.run(by("ann", Command::Resume(operation(child))));
    assert_eq!(it.run(by("bob", reject(child))), refusal(child, "was already approved by ann"));
    assert_eq!(steps_of(&it.finish(root)), ["pay"]);
    assert_eq!(it.run(by("bob", reject(child))), refusal(child, "was already approved by ann"));

    let root = it.submit(job(vec![Step { approval: true, ..step("pay", &[]) }]));
    let child = it.first_child(root, 0);
    it.run(by("bob", reject(child)));
    assert_eq!(it.decision(root).map(|it| (it.verdict, it.reason)), Some((Verdict::Rejected, "no".into())));
    assert_eq!(it.run(by("ann", reject(child))), refusal(child, "was already rejected by bob"));
    assert_eq!(
        format!("{:x}", round_trip(&reject("4.0".parse().unwrap()))),
        "c9010a000000000000000000fc00004000026e6f"
    );
}

#[test]
fn approved_work_can_be_cancelled_but_not_changed_by_others() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![Step { kind: Some("pay".parse().unwrap()), ..restricted() }]));
    let child = it.first_child(root, 0);
    it.run(by("ann", Command::Resume(operation(child))));
    it.expect_refusal(&update(child, new_payload()));
    it.run(by("bob", cancel(child)));
    assert_eq!(it.final_state(root), FinalState::Dead);
    assert_eq!(it.decision(root).map(|it| (it.verdict, it.by)), Some((Verdict::Approved, "ann".into())));
}

#[test]
fn only_an_approver_changes_work_that_depends_on_the_approval() {
    for (review_depth, pay_depth) in [(0, 0), (0, 2), (1, 0)] {
        let mut it = Fixture::with_tracker();
        let pay = Step { after: vec![name("build")], ..wrapped(step("pay", &[]), pay_depth) };
        let root = it.submit(job(vec![wrapped(restricted(), review_depth), step("build", &["review"]), pay]));
        let approval = it.descendants(root, 0, review_depth)[review_depth];
        it.run(by("ann", Command::Resume(operation(approval))));
        for command in edits(it.first_child(root, 1)) {
            it.expect_refusal(&command);
        }
        let push = it.start("build");
        it.complete(&push, Action::ExecuteSuccess);
        let children = it.descendants(root, 2, pay_depth);
        for command in children.iter().copied().flat_map(edits) {
            it.expect_refusal(&command);
        }
        let reply = it.run(by("ann", update(children[pay_depth], new_payload())));
        assert!(matches!(reply, Reply::Updated(_)), "{reply:?}");
    }
}

#[test]
fn only_an_approver_changes_the_steps_that_approved_work_returns() {
    let mut it = Fixture::with_tracker();
    let may_spawn = vec![SpawnTarget { kind: "pay".parse().unwrap(), node_group: None }];
    let root = it.submit(job(vec![Step { kind: Some("plan".parse().unwrap()), may_spawn, ..restricted() }]));
    it.run(by("ann", Command::Resume(operation(it.first_child(root, 0)))));
    let push = it.start("review");
    it.emit(&push, 0..0, Some(workflow(vec![step("pay", &[])])));
    it.complete(&push, Action::ExecuteSuccess);
    for command in edits(it.descendants(root, 0, 1)[1]) {
        it.expect_refusal(&command);
    }
}

#[test]
fn others_may_change_work_that_does_not_depend_on_the_approval() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![restricted(), step("lint", &[])]));
    let reply = it.run(by("bob", update(it.first_child(root, 1), new_payload())));
    assert!(matches!(reply, Reply::Updated(_)), "{reply:?}");
}

#[test]
fn a_person_matches_by_the_verified_email_address() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![restricted()]));
    let resume = Command::Resume(operation(it.first_child(root, 0)));
    // An API token has its creator's name in the same field, which must not count.
    for (id, is_approver) in [("abcdefgh", false), ("ssoabcdefgh", true)] {
        let token = NewToken {
            name: "eve".parse().unwrap(),
            role: Role::Operator,
            scope: Scope::default(),
            hash: [0; 32],
            expires: None,
            by: r#"{"method":"oidc","subject":"7","email":"Eve@Example.com","roles":[]}"#.into(),
            extension: Default::default(),
        };
        it.run(Command::SetToken(SetToken::Create(id.parse().unwrap(), token)));
        it.run(by_token(id, "eve", resume.clone()));
        assert_eq!(it.decision(root).map(|decision| decision.by), is_approver.then(|| "eve".into()));
    }
}

#[test]
fn others_may_stop_the_workflow_but_not_a_group_around_the_approval() {
    for (depth, delay) in [(1, None), (2, None), (1, Some(Millis::from_secs(60)))] {
        let mut it = Fixture::with_tracker();
        let group = Step { optional: true, delay, ..wrapped(restricted(), depth) };
        let root = it.submit(job(vec![group, step("pay", &["review"])]));
        detours(it.first_child(root, 0)).iter().for_each(|command| it.expect_refusal(command));
        it.run(by("bob", cancel(root.job)));
        assert!(it.finish(root).is_empty());
        assert_eq!((it.final_state(root), it.decision(root)), (FinalState::Cancelled, None));
    }
}

#[test]
fn approvers_of_returned_steps_protect_their_ancestors() {
    for depth in 0..2 {
        let mut it = Fixture::with_tracker();
        let may_spawn = vec![SpawnTarget { kind: "pay".parse().unwrap(), node_group: None }];
        let root = it.submit(job(vec![wrapped(Step { may_spawn, ..step("plan", &[]) }, depth)]));
        let push = it.start("plan");
        it.emit(&push, 0..0, Some(workflow(vec![restricted()])));
        it.complete(&push, Action::ExecuteSuccess);
        it.expect_refusal(&cancel(it.first_child(root, 0)));
        it.run(cancel(root.job));
        it.finish(root);
        it.expect_refusal(&retry(root, &[], &["plan"]));
    }
}

#[test]
fn only_an_approver_skips_the_approval_and_is_recorded() {
    for depth in 0..2 {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![wrapped(restricted(), depth), step("pay", &["review"])]));
        it.run(cancel(root.job));
        it.finish(root);
        it.expect_refusal(&retry(root, &[], &["review"]));
        let Reply::Retried(run) = it.run(by("ann", retry(root, &[], &["review"]))) else { panic!() };
        assert_eq!(steps_of(&it.finish(run)), ["pay"]);
        let skips = Vec::from_iter(it.progress(run).extension.skip_decisions.values().cloned());
        let (by, reason) = ("ann".into(), "urgent".into());
        assert_eq!(skips, [Decision { verdict: Verdict::Approved, by, reason, at: it.now }]);
    }
}

#[test]
fn skipping_the_source_of_its_items_would_skip_the_approval() {
    let mut it = Fixture::with_tracker();
    let fan_out = FanOut::of(Children::ItemsFrom(name("list")));
    let root = it.submit(job(vec![step("list", &[]), Step { fan_out, ..restricted() }]));
    it.finish_failing(root, "list");
    it.expect_refusal(&retry(root, &[], &["list"]));
}

#[test]
fn others_may_retry_approved_work_but_not_repeat_its_success() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![restricted(), step("pay", &["review"])]));
    it.run(by("ann", Command::Resume(operation(it.first_child(root, 0)))));
    it.finish_failing(root, "pay");
    let run = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(run)), ["pay"]);
    it.expect_refusal(&retry(run, &["pay"], &[]));
    let Reply::Retried(again) = it.run(by("bob", retry(run, &["review"], &[]))) else { panic!() };
    assert_eq!((it.dispatch().len(), it.decision(again)), (0, None));
}

#[test]
fn others_may_not_repeat_the_successful_part_of_a_failed_group() {
    let mut it = Fixture::with_tracker();
    let ship = nested("ship", Children::One, vec![step("publish", &[]), step("verify", &["publish"])]);
    let root = it.submit(job(vec![restricted(), Step { after: vec![name("review")], ..ship }]));
    it.run(by("ann", Command::Resume(operation(it.first_child(root, 0)))));
    it.finish_failing(root, "verify");
    it.expect_refusal(&retry(root, &["ship"], &[]));
    let run = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(run)), ["verify"]);
}

#[test]
fn every_decision_is_recorded_and_outlives_the_child() {
    type Decide = fn(JobOperation) -> Command;
    let commands: [(Decide, Verdict); 3] = [
        (Command::Resume, Verdict::Approved),
        (Command::trigger, Verdict::Approved),
        (Command::Delete, Verdict::Rejected),
    ];
    for (command, verdict) in commands {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![review()]));
        let child = it.first_child(root, 0);
        it.run(by("bob", command(JobOperation { reason: "checked".into(), ..operation(child) })));
        let expected = Decision { verdict, by: "bob".into(), reason: "checked".into(), at: it.now };
        it.run(by("ann", Command::Delete(operation(child))));
        it.wait(1);
        it.reopen();
        assert_eq!(it.decision(root), Some(expected));
    }
}

#[test]
fn no_decision_is_recorded_before_the_upgrade() {
    let mut it = Fixture::with_tracker_at(HEALTH - 1);
    let root = it.submit(job(vec![review()]));
    it.run(by("bob", Command::Resume(operation(it.first_child(root, 0)))));
    assert_eq!((it.final_state(root), it.decision(root)), (FinalState::Succeeded, None));
}
