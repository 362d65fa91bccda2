//! The slots that a node group could use now.

use raftsman_domain::{GateLimits, Rate};

use super::{ordered, per_key};
use crate::fixture::Fixture;
use crate::tests::helpers::{group, plain_job};
use crate::tests::workflows::{job, step};

impl Fixture {
    /// Returns the executing and the startable runs.
    pub(super) fn usable_slots(&self) -> (u64, u64) {
        let slots = self.machine.tables().usable_slots_of(&group()).unwrap().unwrap();
        (slots.executing, slots.startable)
    }
}

#[test]
fn runs_count_as_far_as_their_gate_would_start_them() {
    let rate = Some(Rate { burst: Some(2), ..("1/h".parse().unwrap()) });
    let unlimited = GateLimits::default();
    for (limits, expected) in [
        (per_key(1), 2),
        (per_key(3), 4),
        (ordered(), 2),
        (GateLimits { total_concurrency: Some(3), ..per_key(3) }, 3),
        (GateLimits { total_concurrency: Some(0), ..unlimited }, 0),
        (GateLimits { rate, ..unlimited }, 3),
        (GateLimits { total_rate: rate, ..unlimited }, 2),
    ] {
        let mut it = Fixture::with_gate(limits);
        it.submit_all(&["a1", "a2", "a3", "a4", "a5", "b1"]);
        assert_eq!(it.usable_slots(), (0, expected), "{limits:?}");
        it.dispatch();
        assert_eq!(it.usable_slots(), (expected, 0), "{limits:?}");
    }
}

#[test]
fn new_limits_apply_to_keys_that_never_started_a_run() {
    let mut it = Fixture::with_gate(per_key(1));
    it.submit_all(&["a1", "a2", "a3"]);
    it.set_limits(per_key(2));
    assert_eq!(it.usable_slots(), (0, 2));
}

#[test]
fn a_workflow_needs_no_slot_and_an_unknown_group_has_no_count() {
    let mut it = Fixture::with_tracker();
    assert_eq!(it.usable_slots(), (0, 0));
    it.submit(job(vec![step("first", &[]), step("next", &["first"])]));
    it.submit(plain_job("plain"));
    assert_eq!(it.usable_slots(), (0, 2));
    assert_eq!(it.machine.tables().usable_slots_of(&"other".parse().unwrap()).unwrap(), None);
}
