//! Circuit breakers: tripping, probes, free retries, giving up, and the commands that keep or remove a breaker.

use raftsman_domain::{
    Action, Backoff, Breaker, GateHold, GateLimits, JobPatch, JobSpec, KeyLimits, Millis, RepeatSchedule,
    RetryPolicy, RunId, Schedule,
};

use super::{at_gate, gated, key, ordered, per_key};
use crate::fixture::Fixture;
use crate::schema::command::{Complete, Reclaim, ReclaimReason};
use crate::schema::gate::GateChange;
use crate::schema::level::{URL_JOBS, V0_1_3, V0_2_0};
use crate::schema::reply::{Push, Rejection};
use crate::schema::row::FinalState;
use crate::tests::helpers::{cancel, completion, operation, terminate};
use crate::tests::workflows::{job, step};
use crate::{Command, GateCause, Reply, TripStatus};

const GIVE_UP_SECONDS: u64 = 1000;

/// Two failures trip a key. Its probes follow after 10, 20 and then 40 seconds.
pub(super) fn with_breaker(limits: GateLimits) -> GateLimits {
    let breaker = Breaker::new(2).with_probes(Some(Millis::from_secs(10)), Some(Millis::from_secs(40)));
    GateLimits { breaker: Some(breaker.giving_up_after(Millis::from_secs(GIVE_UP_SECONDS))), ..limits }
}

/// The key of the job is the first letter of its task id.
pub(super) fn retrying(task: &str, retries_max: u32) -> JobSpec {
    JobSpec {
        retry: RetryPolicy { retries_max, backoff: Backoff::Fixed(Millis::from_secs(3)) },
        ..gated(task)
    }
}

impl Fixture {
    fn with_breaker() -> Fixture {
        Fixture::with_gate(with_breaker(GateLimits::default()))
    }

    /// Trips key `a` with the jobs `a1` and `a2`, of which only the first has used one of its five retries.
    fn tripped(limits: GateLimits) -> (Fixture, [RunId; 2]) {
        let mut it = Fixture::with_gate(with_breaker(limits));
        let runs = it.trip_with_two_jobs();
        (it, runs)
    }

    fn trip_with_two_jobs(&mut self) -> [RunId; 2] {
        let runs = ["a1", "a2"].map(|task| self.submit(retrying(task, 5)));
        self.expect_results(&["a1", "a2"], Action::ExecuteException);
        assert_eq!(runs.map(|run| self.active(run).unwrap().retries), [1, 0]);
        runs
    }

    #[track_caller]
    fn expect_results(&mut self, tasks: &[&str], action: Action) {
        for push in self.expect_starts(tasks) {
            self.complete(&push, action);
        }
    }

    /// Asserts that nothing starts for exactly this long, and then only the task.
    #[track_caller]
    fn expect_probe(&mut self, seconds: u64, task: &str) -> Push {
        self.advance_ms(seconds * 1000 - 1);
        self.expect_starts(&[]);
        self.advance_ms(1);
        self.expect_starts(&[task]).remove(0)
    }

    #[track_caller]
    fn fail_probe(&mut self, seconds: u64, task: &str) {
        let probe = self.expect_probe(seconds, task);
        self.complete(&probe, Action::ExecuteLater);
    }

    pub(super) fn trip(&self, text: &str) -> Option<TripStatus> {
        self.gate()?.key_status(&key(text)).trip
    }

    fn stored_breaker(&self) -> Option<u32> {
        self.gate()?.row()?.limits.breaker.map(|breaker| breaker.failures)
    }
}

#[test]
fn tripped_key_starts_only_probes_which_use_no_retries() {
    let (mut it, runs) = Fixture::tripped(GateLimits::default());
    it.submit(retrying("a3", 5));
    it.submit(gated("b1"));
    it.expect_results(&["b1"], Action::ExecuteSuccess);
    for (seconds, task) in [(10, "a3"), (20, "a1"), (40, "a2"), (40, "a3"), (40, "a1")] {
        it.reopen();
        it.fail_probe(seconds, task);
    }
    assert_eq!(runs.map(|run| it.active(run).unwrap().retries), [1, 0]);
    assert_eq!(it.obstacle(runs[1]), Some((GateCause::Tripped, Vec::new())));
    assert_eq!(it.trip("a").unwrap().error, "disk full");
    let probe = it.expect_probe(40, "a2");
    it.complete(&probe, Action::ExecuteSuccess);
    it.expect_starts(&["a1", "a3"]);
    assert_eq!(it.gate().unwrap().usage().tripped_keys, 0);
}

#[test]
fn key_loses_its_last_error_when_the_job_with_that_error_is_deleted() {
    let (mut it, [first, second]) = Fixture::tripped(GateLimits::default());
    let probe = it.expect_probe(10, "a1");
    let mut result = completion(&probe, Action::ExecuteException);
    result.outcome.error = "no mailbox for ada".into();
    it.run(Command::Complete(Complete { results: vec![result] }));
    it.erase(second.job);
    assert_eq!(it.trip("a").unwrap().error, "no mailbox for ada");
    it.erase(first.job);
    assert_eq!((it.trip("a").unwrap().error.as_str(), it.count_quotes("no mailbox")), ("", 0));
}

#[test]
fn bad_job_with_ten_retries_delays_nobody() {
    let mut it = Fixture::with_breaker();
    let bad = it.submit(retrying("a1", 10));
    for _ in 0..=10 {
        it.expect_results(&["a1"], Action::ExecuteException);
        it.wait(3);
    }
    assert_eq!((it.final_state(bad), it.trip("a")), (FinalState::Dead, None));
    it.submit_all(&["a2", "a3"]);
    it.expect_starts(&["a2", "a3"]);
}

#[test]
fn key_with_one_job_at_a_time_trips_and_is_reset() {
    let mut it = Fixture::with_breaker();
    for task in ["a1", "a2"] {
        it.wait(60);
        let run = it.submit(gated(task));
        it.expect_results(&[task], Action::ExecuteException);
        assert_eq!(it.final_state(run), FinalState::Dead, "an execution without retries left is the last");
    }
    let run = it.submit(retrying("a3", 1));
    it.fail_probe(10, "a3");
    it.fail_probe(20, "a3");
    let probe = it.expect_probe(40, "a3");
    it.complete(&probe, Action::ExecuteSuccess);
    assert_eq!((it.final_state(run), it.trip("a")), (FinalState::Succeeded, None));
    it.wait(2);
    assert_eq!(it.gate().unwrap().key_row(&key("a")), None);
}

#[test]
fn probe_that_hangs_does_not_keep_the_key_tripped() {
    let (mut it, runs) = Fixture::tripped(GateLimits::default());
    it.expect_probe(10, "a1");
    assert_eq!(it.obstacle(runs[1]), Some((GateCause::Tripped, vec![runs[0]])));
    let probe = it.expect_probe(20, "a2");
    it.complete(&probe, Action::ExecuteSuccess);
    assert_eq!(it.trip("a"), None);
}

#[test]
fn probes_obey_the_limits_of_the_gate() {
    let (mut it, _) = Fixture::tripped(per_key(2));
    it.set_key("a", KeyLimits { concurrency: Some(1), ..KeyLimits::default() });
    let hanging = it.expect_probe(10, "a1");
    it.wait(100);
    it.expect_starts(&[]);
    it.complete(&hanging, Action::ExecuteException);
    it.expect_starts(&["a2"]);
}

#[test]
fn probes_keep_to_the_permits_that_runs_hold_before_the_upgrade() {
    let limits = GateLimits { hold: GateHold::Run, total_concurrency: Some(3), ..GateLimits::default() };
    let mut it = Fixture::with_gate_at(V0_1_3, with_breaker(limits));
    it.trip_with_two_jobs();
    it.submit(retrying("a3", 5));
    for (seconds, task) in [(10, "a1"), (20, "a2"), (40, "a1")] {
        it.fail_probe(seconds, task);
    }
    it.submit(gated("b1"));
    it.expect_results(&["b1"], Action::ExecuteSuccess);
    let probe = it.expect_probe(40, "a2");
    it.complete(&probe, Action::ExecuteSuccess);
    it.expect_starts(&["a1", "a3"]);
}

#[test]
fn workflow_that_holds_a_permit_is_a_probe_and_resets_its_key() {
    let mut it =
        Fixture::with_gate(with_breaker(GateLimits { hold: GateHold::Run, ..GateLimits::default() }));
    it.submit_all(&["a1", "a2"]);
    it.expect_results(&["a1", "a2"], Action::ExecuteException);
    let mut workflow = JobSpec { task_id: "w".parse().unwrap(), ..job(vec![step("x", &[])]) };
    workflow.extension.gate = at_gate("a");
    it.submit(workflow);
    let probe = it.expect_probe(10, "w");
    it.complete(&probe, Action::ExecuteSuccess);
    assert_eq!(it.trip("a"), None);
}

#[test]
fn ordered_key_is_tripped_and_probed_by_its_first_run_and_a_reset_lifts_no_halt() {
    let mut it = Fixture::with_gate(with_breaker(GateLimits { halt_on_failure: true, ..ordered() }));
    let runs = ["a1", "a2"].map(|task| it.submit(retrying(task, 5)));
    it.expect_results(&["a1"], Action::ExecuteException);
    it.fail_probe(3, "a1");
    it.fail_probe(10, "a1");
    let probe = it.expect_probe(20, "a1");
    it.complete(&probe, Action::ExecuteFailed);
    for is_tripped in [true, false] {
        assert_eq!(it.change_gate(GateChange::ResetBreaker { key: key("a") }), Reply::Changed(is_tripped));
        assert_eq!(it.obstacle(runs[1]), Some((GateCause::Halted, vec![runs[0]])));
    }
}

#[test]
fn at_most_once_run_is_a_probe_only_if_no_other_can_be() {
    let (mut it, runs) = Fixture::tripped(GateLimits::default());
    let mut once = gated("a3");
    once.extension.at_most_once = true;
    let last = it.submit(once);
    for (seconds, task) in [(10, "a1"), (20, "a2"), (40, "a1")] {
        it.fail_probe(seconds, task);
    }
    it.run(cancel(runs[0].job));
    let backoff = Some(Backoff::Fixed(Millis::from_secs(500)));
    it.update(runs[1].job, JobPatch { backoff, ..JobPatch::default() });
    it.fail_probe(40, "a2");
    it.wait(40);
    it.fail_probe(40, "a3");
    assert_eq!(it.final_state(last), FinalState::Dead);
}

#[test]
fn bad_jobs_delay_an_untried_run_only_by_the_first_delay() {
    let (mut it, _) = Fixture::tripped(GateLimits::default());
    for (seconds, task) in [(10, "a1"), (20, "a2"), (40, "a1")] {
        it.fail_probe(seconds, task);
    }
    for (seconds, task) in [(10, "a3"), (20, "a4")] {
        it.submit(retrying(task, 1));
        assert_eq!(it.trip("a").unwrap().next_probe, Some(it.now + Millis::from_secs(seconds)));
        it.reopen();
        it.fail_probe(seconds, task);
    }
    it.submit(retrying("a5", 1));
    let probe = it.expect_probe(40, "a5");
    it.complete(&probe, Action::ExecuteSuccess);
    assert_eq!(it.trip("a"), None);
}

#[test]
fn one_run_without_retries_probes_in_each_longest_delay_besides_the_others() {
    let (mut it, _) = Fixture::tripped(GateLimits::default());
    it.submit_all(&["a3", "a4", "a5"]);
    for (seconds, task) in [(10, "a1"), (20, "a2"), (10, "a3"), (30, "a1"), (10, "a4"), (30, "a2")] {
        it.fail_probe(seconds, task);
    }
    let probe = it.expect_probe(10, "a5");
    it.complete(&probe, Action::ExecuteSuccess);
    assert_eq!(it.trip("a"), None);
}

#[test]
fn schedule_is_one_job_and_each_triggered_run_is_another() {
    let workflow =
        |spec: &mut JobSpec| spec.extension.workflow = job(vec![step("x", &[])]).extension.workflow.clone();
    let shapes: [&dyn Fn(&mut JobSpec); 2] = [&|_| {}, &workflow];
    for (level, shape) in [V0_1_3, V0_2_0].into_iter().flat_map(|level| shapes.map(|shape| (level, shape))) {
        let mut it = Fixture::with_gate_at(level, with_breaker(GateLimits::default()));
        let interval = Millis::from_secs(60);
        let schedule =
            Schedule::Repeat(RepeatSchedule { interval, count: None, first: Some(it.now + interval) });
        let mut spec = JobSpec { schedule, ..gated("a1") };
        shape(&mut spec);
        let id = it.submit(spec).job;
        let fail = |it: &mut Fixture| {
            let push = it.only_push();
            it.complete(&push, Action::ExecuteException);
        };
        for _ in 0..2 {
            it.wait(60);
            fail(&mut it);
        }
        assert_eq!(it.trip("a").is_some(), level == V0_1_3);
        if level == V0_2_0 {
            it.run(Command::trigger(operation(id)));
            it.wait(0);
            fail(&mut it);
            assert!(it.trip("a").is_some());
        }
    }
}

#[test]
fn waiting_run_of_a_tripped_key_leaves_its_place_in_the_total_and_needs_one_again() {
    let mut it = Fixture::with_gate(with_breaker(GateLimits { total_concurrency: Some(1), ..ordered() }));
    let run = it.submit(retrying("a1", 5));
    it.expect_results(&["a1"], Action::ExecuteException);
    let healthy = it.submit(gated("b1"));
    it.fail_probe(3, "a1");
    let push = it.expect_starts(&["b1"]).remove(0);
    it.wait(10);
    it.expect_starts(&[]);
    assert_eq!(it.obstacle(run), Some((GateCause::TotalConcurrency(1), vec![healthy])));
    it.change_gate(GateChange::ResetBreaker { key: key("a") });
    it.reopen();
    it.expect_starts(&[]);
    it.complete(&push, Action::ExecuteSuccess);
    it.expect_results(&["a1"], Action::ExecuteException);
    it.submit(gated("b2"));
    it.expect_starts(&[]);
}

#[test]
fn trip_frees_the_places_of_all_runs_of_its_key() {
    let limits = GateLimits { hold: GateHold::Run, total_concurrency: Some(2), ..GateLimits::default() };
    let (mut it, _) = Fixture::tripped(limits);
    it.submit_all(&["b1", "b2", "b3"]);
    it.expect_starts(&["b1", "b2"]);
}

#[test]
fn runs_of_unlisted_tripped_keys_are_counted() {
    let mut it = Fixture::with_gate(with_breaker(GateLimits::default()));
    for number in 0..140 {
        let mut spec = retrying(&format!("a{number}"), 5);
        spec.extension.gate = at_gate(&format!("key-{}", number / 2));
        it.submit(spec);
        let push = it.only_push();
        it.complete(&push, Action::ExecuteException);
    }
    it.wait(3);
    let keys = Vec::from_iter(it.machine.tables().indexes().gates().tripped_keys());
    assert_eq!((keys.len(), keys.iter().map(|key| key.ready_runs + key.unlisted_runs).sum()), (64, 140));
}

#[test]
fn run_that_no_tasktracker_takes_does_not_block_the_probes() {
    let (mut it, _) = Fixture::tripped(GateLimits::default());
    let mut unserved = JobSpec { priority: 1, ..retrying("a3", 5) };
    let labels = [("gpu".to_owned(), "yes".to_owned())].into();
    unserved.extension.route = raftsman_domain::Route { labels, ..Default::default() }.unless_empty();
    it.submit(unserved);
    it.wait(10);
    it.fail_probe(40, "a1");
}

#[test]
fn only_failures_that_could_be_retried_and_timeouts_count() {
    let mut it = Fixture::with_breaker();
    it.submit_all(&["a1", "a2"]);
    it.expect_results(&["a1", "a2"], Action::ExecuteFailed);
    let runs = it.submit_all(&["a3", "a4"]);
    it.expect_starts(&["a3", "a4"]);
    it.lose_tracker();
    let pushes = it.expect_starts(&["a3", "a4"]);
    it.entry(vec![cancel(runs[0].job), terminate(runs[1])]);
    pushes.iter().for_each(|push| it.complete(push, Action::ExecuteException));
    assert_eq!(it.trip("a"), None);
    it.submit_all(&["a5", "a6"]);
    let executions = it.dispatch().iter().map(|push| push.execution).collect();
    it.run(Command::Reclaim(Reclaim { executions, reason: ReclaimReason::TimedOut }));
    assert_eq!(it.trip("a").unwrap().error, "did not stop after its run timeout");
}

#[test]
fn success_that_started_before_the_trip_resets_nothing() {
    let mut it = Fixture::with_breaker();
    it.submit_all(&["a1", "a2", "a3"]);
    let actions = [Action::ExecuteLater, Action::ExecuteException, Action::ExecuteSuccess];
    it.dispatch().iter().zip(actions).for_each(|(push, action)| it.complete(push, action));
    assert!(it.trip("a").is_some());
}

#[test]
fn breaker_gives_up_and_forgets_an_idle_key() {
    let (mut it, runs) = Fixture::tripped(GateLimits::default());
    it.wait(GIVE_UP_SECONDS);
    it.expect_results(&["a1", "a2"], Action::ExecuteException);
    assert_eq!(runs.map(|run| it.active(run).unwrap().retries), [2, 1]);
    it.entry(runs.map(|run| cancel(run.job)).to_vec());
    it.wait(GIVE_UP_SECONDS - 1);
    assert_eq!(it.trip("a").map(|trip| trip.next_probe), Some(None));
    it.wait(1);
    it.wait(1);
    assert_eq!(it.gate().unwrap().key_row(&key("a")), None);
}

#[test]
fn older_apply_keeps_the_breaker_of_an_operator_instead_of_failing() {
    let apply = |set: &str, limits| GateChange::Apply { set: set.parse().unwrap(), limits, take_over: false };
    let mut it = Fixture::with_tracker();
    it.change_gate(apply("files", per_key(2)));
    it.set_limits(with_breaker(per_key(2)));
    assert_eq!(it.change_gate(apply("files", per_key(2))), Reply::Changed(false));
    let without = GateLimits { breaker: Some(Breaker::new(0)), ..per_key(2) };
    for refused in [apply("files", per_key(3)), apply("files", without), apply("others", per_key(2))] {
        let reply = it.change_gate(refused);
        assert!(matches!(reply, Reply::Rejected(Rejection::GateConflict(_))), "{reply:?}");
    }
    assert_eq!(it.stored_breaker(), Some(2));
}

#[test]
fn breaker_is_removed_only_by_zero_failures_or_by_the_file_that_owns_the_gate() {
    let declaring = |task: &str, limits| {
        let mut spec = gated(task);
        spec.extension.gate.as_mut().unwrap().limits = Some(limits);
        spec
    };
    let without = GateLimits { breaker: Some(Breaker::new(0)), ..per_key(3) };
    let mut it = Fixture::with_tracker();
    for (task, limits, stored) in [
        ("a1", without, None),
        ("a2", with_breaker(per_key(1)), Some(2)),
        ("a3", per_key(2), Some(2)),
        ("a4", without, None),
    ] {
        it.submit(declaring(task, limits));
        assert_eq!(it.stored_breaker(), stored, "{task}");
    }
    let apply = GateChange::Apply { set: "files".parse().unwrap(), limits: per_key(3), take_over: true };
    for removal in [GateChange::Set { limits: without, expected_revision: None }, apply] {
        let (mut it, _) = Fixture::tripped(GateLimits::default());
        assert_eq!(it.set_limits(GateLimits::default()), Reply::Changed(false));
        it.set_limits(per_key(3));
        it.wait(3);
        it.expect_starts(&[]);
        it.change_gate(removal);
        it.expect_starts(&["a1", "a2"]);
        assert_eq!((it.stored_breaker(), it.gate().unwrap().usage().tripped_keys), (None, 0));
        it.set_limits(with_breaker(per_key(3)));
        assert_eq!(it.trip("a"), None, "a new breaker starts without the failures of the old one");
    }
}

#[test]
fn runs_are_unchanged_below_the_level_of_breakers() {
    let mut it = Fixture::with_gate_at(URL_JOBS, GateLimits::default());
    let run = it.submit(retrying("a1", 5));
    it.expect_results(&["a1"], Action::ExecuteException);
    assert!(!it.active(run).unwrap().extension.can_retry);
}
