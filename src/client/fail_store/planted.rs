//! Checks that the SDK's tests detect its planted bugs, which reproduce LTS's FailStore and feedback bugs.

use std::panic::catch_unwind;

use super::{spool, tests};
use crate::client::listen;
use crate::fault_injection::planted::{ALL, Bug, Suite, plant_in_thread};

/// Returns the test that must fail when `bug` is planted.
fn test_for(bug: Bug) -> Option<fn()> {
    match bug {
        Bug::FailStoreByTaskId => Some(spool::tests::submissions_with_the_same_task_id_are_all_saved),
        Bug::FailStoreOfEachStart => Some(tests::restarted_client_keeps_its_identity_and_sends_saved_jobs),
        Bug::ReplayUnderANewKey => Some(tests::saved_submit_with_a_lost_response_is_applied_once),
        Bug::FailedHandlerIsAcknowledged => Some(listen::tests::failed_handler_is_not_acknowledged),
        _ => None,
    }
}

#[test]
fn each_bug_of_the_sdk_is_caught() {
    let sdk_bugs = ALL.iter().filter(|planting| planting.suite == Suite::Sdk);
    let mut checked = 0;
    for planting in sdk_bugs {
        let test =
            test_for(planting.bug).unwrap_or_else(|| panic!("no test is assigned to {}", planting.name));
        test();
        plant_in_thread(Some(planting.bug));
        let caught = catch_unwind(test);
        plant_in_thread(None);
        assert!(caught.is_err(), "{} was not detected", planting.name);
        println!("{:<30} promise {} {:<4} caught", planting.name, planting.guarantee, planting.lts);
        checked += 1;
    }
    assert!(checked >= 4, "only {checked} planted bugs were checked");
}
