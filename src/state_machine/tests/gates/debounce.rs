//! Debounced submits.

use raftsman_domain::{Action, Debounce, GateLimits, JobSpec, Millis, OnConflict};

use crate::fixture::Fixture;
use crate::schema::reply::Push;
use crate::tests::helpers::plain_job;

fn event(number: u32) -> JobSpec {
    let mut spec =
        JobSpec { payload: number.to_string().into(), on_conflict: OnConflict::Replace, ..plain_job("sync") };
    spec.extension.debounce = Some(Debounce::new(Millis::from_secs(5), Some(Millis::from_secs(12))));
    spec
}

fn payloads(pushes: &[Push]) -> Vec<String> {
    pushes.iter().map(|push| String::from_utf8_lossy(&push.spec.payload).into_owned()).collect()
}

#[test]
fn continuous_submits_share_one_run_that_starts_by_the_maximum_wait() {
    let mut it = Fixture::with_gate(GateLimits::default());
    let run = it.submit(event(0));
    for number in 1..4 {
        it.wait(3);
        it.expect_starts(&[]);
        it.submit(event(number));
    }
    it.wait(2);
    it.expect_starts(&[]);
    it.wait(1);
    // The run is ready now, and a further submit does not postpone it.
    it.submit(event(4));
    let pushes = it.dispatch();
    assert_eq!((payloads(&pushes), pushes[0].run), (vec!["4".to_owned()], run));
}

#[test]
fn submits_during_an_execution_cause_one_more_run() {
    let mut it = Fixture::with_gate(GateLimits::default());
    it.submit(event(0));
    it.wait(5);
    let push = it.dispatch().remove(0);
    it.submit(event(1));
    it.submit(event(2));
    it.wait(20);
    it.expect_starts(&[]);
    it.complete(&push, Action::ExecuteSuccess);
    it.wait(5);
    let pushes = it.dispatch();
    assert_eq!(payloads(&pushes), ["2"]);
    it.complete(&pushes[0], Action::ExecuteSuccess);
    it.wait(20);
    it.expect_starts(&[]);
}
