//! Fixed stories for the edits whose effect is rare in generated ones, or is meant to change the schedule.

use std::collections::BTreeSet;

use raftsman_domain::{JobPatch, JobSpec, MisfirePolicy, RepeatSchedule, Schedule};
use raftsman_state_machine::RunState;
use raftsman_state_machine::schema::level::{BACKUPS, NEWEST};
use raftsman_state_machine::schema::row::{FinalState, SkipReason};

use super::case::Event::{
    Dispatch, Edit, Finish, Holidays, Hours, Resume, Suspend, Trigger, UntilNextOccurrence,
};
use super::case::{Case, Event, Field, Shape, WAYS, Way, cron, hours, job, time};
use super::difference;
use super::world::World;

const SUCCEED: Event = Finish(raftsman_domain::Action::ExecuteSuccess);

fn case(spec: JobSpec, holidays: &[i8], events: &[Event]) -> Case {
    Case {
        seed: 0,
        spec,
        shape: Shape::Plain,
        holidays: holidays.to_vec(),
        is_upgraded: false,
        events: events.to_vec(),
    }
}

/// Runs on the 13th, or on the working day before it.
fn monthly() -> JobSpec {
    let mut spec = JobSpec { schedule: cron("0 0 9 13 * ?"), ..job("payroll") };
    (spec.extension.calendar, spec.extension.shift) = ("bank".parse().ok(), -1);
    spec
}

/// The earlier level must keep its behaviour, which also shows that the story reaches the fault.
#[track_caller]
fn assert_corrected(case: &Case) {
    assert_eq!(difference(case, NEWEST, &mut BTreeSet::new()), None, "{case}");
    assert!(difference(case, BACKUPS, &mut BTreeSet::new()).is_some(), "{case}");
}

/// Returns, for each run, the reason why it was skipped.
fn skips(world: &World) -> Vec<Option<SkipReason>> {
    let reason = |state| match state {
        RunState::Ended(row) => {
            if let FinalState::Skipped { reason, .. } = row.final_state {
                Some(reason)
            } else {
                None
            }
        }
        RunState::Active(_) => None,
    };
    world.runs().into_iter().map(|run| reason(run.state)).collect()
}

#[test]
fn occurrence_that_ran_early_is_not_repeated() {
    let ends = [Way::Update, Way::Replace, Way::Apply].map(|way| Edit(way, Field::DistantEnd));
    for edit in ends.into_iter().chain([Edit(Way::Replace, Field::Metadata)]) {
        let events =
            [UntilNextOccurrence, Dispatch, SUCCEED, Holidays(Vec::new(), None), Event::Upgrade, edit];
        assert_corrected(&Case { is_upgraded: true, ..case(monthly(), &[13], &events) });
    }
}

#[test]
fn occurrence_that_another_calendar_moves_into_the_past_runs() {
    for way in WAYS {
        assert_corrected(&case(monthly(), &[], &[Hours(12), Holidays(vec![13], Some(way))]));
    }
}

#[test]
fn occurrence_that_moves_into_the_past_and_may_not_run_is_recorded_once() {
    let switch = || Holidays(vec![13], Some(Way::Update));
    let strict = JobSpec { misfire: MisfirePolicy::Skip, ..monthly() };
    let misfired = case(strict, &[], &[Hours(12), switch(), switch(), Suspend]);
    assert_eq!(skips(&World::play(&misfired, NEWEST)), [Some(SkipReason::Misfired)]);
    let events =
        [Hours(12), Edit(Way::Update, Field::DistantEnd), Suspend, switch(), Resume, Hours(2), Suspend];
    assert_eq!(skips(&World::play(&case(monthly(), &[], &events), NEWEST)), [Some(SkipReason::Suspended)]);
}

#[test]
fn first_calendar_neither_drops_nor_repeats_an_occurrence() {
    for (elapsed, shift) in [(12, -1), (36, 1)] {
        let spec = JobSpec { schedule: monthly().schedule, ..job("payroll") };
        let mut world = World::new(&case(spec, &[13], &[]), NEWEST);
        world.handle(&Hours(elapsed));
        let mut patch = JobPatch::default();
        (patch.extension.calendar, patch.extension.shift) = (Some("bank".parse().ok()), Some(shift));
        world.revise(Way::Update, patch);
        [Hours(72), Dispatch].iter().for_each(|event| world.handle(event));
        assert_eq!(skips(&world), [None], "shift {shift}");
    }
}

#[test]
fn delayed_occurrence_survives_an_update_during_a_suspension() {
    let daily = RepeatSchedule { interval: hours(24), count: None, first: Some(time(12, 9)) };
    for schedule in [cron("0 0 9 * * ?"), Schedule::Repeat(daily)] {
        let mut spec = JobSpec { schedule, ..job("payroll") };
        spec.extension.spread = Some(hours(20));
        assert_corrected(&case(spec, &[], &[Hours(9), Suspend, Edit(Way::Update, Field::DistantEnd)]));
    }
}

#[test]
fn update_does_not_restore_the_deadline_that_a_trigger_lifted() {
    let schedule = Schedule::TriggerTime(time(20, 0));
    let spec = JobSpec { schedule, start_deadline: Some(hours(1)), ..job("payroll") };
    let edit = || Edit(Way::Update, Field::Priority);
    assert_corrected(&case(spec.clone(), &[], &[Trigger, edit()]));
    assert_corrected(&case(spec, &[], &[Trigger, Dispatch, edit(), Event::Return]));
}

#[test]
fn expired_run_does_not_displace_the_occurrence_that_an_update_settles() {
    let spec = JobSpec { schedule: cron("0 0 9 * * ?"), start_deadline: Some(hours(1)), ..job("payroll") };
    let events = [UntilNextOccurrence, UntilNextOccurrence, Edit(Way::Update, Field::Priority), Dispatch];
    assert_corrected(&case(spec, &[], &events));
}

/// Most of these stories edit a job between two occurrences and then change its holidays.
#[test]
fn time_of_an_edit_does_not_decide_which_occurrences_have_passed() {
    let seeds = [
        1049, 1165, 1263, 1382, 1391, 1776, 2165, 2523, 2916, 3077, 3703, 3869, 3983, 4148, 4358, 5245, 5744,
        6243, 6581, 6761, 7741, 7974, 8241, 8391, 9640, 9782,
    ];
    let failure = |seed| Some((seed, difference(&Case::generate(seed), NEWEST, &mut BTreeSet::new())?));
    assert_eq!(Vec::from_iter(seeds.into_iter().filter_map(failure)), []);
}
