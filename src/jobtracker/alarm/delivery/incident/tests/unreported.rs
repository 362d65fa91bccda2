//! Tests that sharing an alarm or an incident leaves no problem unreported.

use super::*;

#[test]
fn job_that_keeps_failing_does_not_hide_a_later_failure_with_its_error() {
    for later in [repeating("payroll", 86_400), one_shot("payroll")] {
        let mut world = world();
        world.errors.insert("", REFUSED);
        world.submit([repeating("broken", 60)]);
        world.run_until(700);
        world.submit([later]);
        world.run_until(730);
        assert_eq!(labels(&world), ["WARNING"; 2]);
        assert!(world.receivers[CHAT].messages[1].text.contains("payroll"));
    }
}
