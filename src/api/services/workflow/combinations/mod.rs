//! Every operation is defined in every state: crosses the operations on jobs with their shapes and their reasons to wait,
//! and adds random further operations. Afterwards, every run must end without being cancelled.
//!
//! `RAFTSMAN_SEEDS=n` runs more cases; 14,000 cover the whole product. `RAFTSMAN_LEVEL=12` shows the faults of that
//! level. `RAFTSMAN_STATES=Parked,Dead` limits the additional cases to those states.

/// Defines an enum with the list of its variants, so that none can be left out of the cases.
macro_rules! dimension {
    ($name:ident: $($variant:ident),+ $(,)?) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum $name { $($variant),+ }

        impl $name {
            pub(super) const ALL: &[$name] = &[$($name::$variant),+];
        }
    };
}

mod alarms;
mod checkpoints;
mod cluster;
mod operations;
mod rules;
mod shapes;
mod states;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{JobRef, RaiseLevel, SetLimits};
use raftsman_state_machine::schema::level::{CHECKPOINTS, COMPOSITION, HEALTH, HISTORY_BYTES, NEWEST};
use raftsman_test_seeds::Seeds;

use super::subject::Target;
use cluster::Cluster;
use operations::Operation;
use shapes::{Shape, Timing};
use states::{Reason, State};

#[derive(Clone, Debug)]
struct Case {
    shape: Shape,
    timing: Timing,
    state: State,
    /// The feature level at which the state is reached. The operations follow an upgrade.
    first_level: u32,
    /// Whether the approval, if there is one, names its approvers.
    has_approvers: bool,
    operations: Vec<Operation>,
}

impl Case {
    /// Consecutive seeds enumerate the pairs of a shape and a state, each time with another first operation.
    fn of(seed: usize, level: u32) -> Case {
        let random = |throw: usize| {
            let mut hasher = DefaultHasher::new();
            (seed, throw).hash(&mut hasher);
            (hasher.finish() >> 40) as usize
        };
        let (shape, state) = (pick(Shape::ALL, seed), pick(State::ALL, seed / Shape::ALL.len()));
        let timing = state.timing().unwrap_or(pick(Timing::ALL, random(0)));
        let is_new = timing == Timing::OnDemand || matches!(shape, Shape::Optional | Shape::Conditional);
        let first_level = match random(1) % 4 {
            _ if timing == Timing::FixedDelay || state.needs_checkpoints() => level.max(CHECKPOINTS),
            _ if is_new => level.max(COMPOSITION),
            0 => HISTORY_BYTES,
            _ => level,
        };
        let mut operations = vec![pick(Operation::ALL, seed / PAIRS + seed % PAIRS)];
        operations.extend((0..random(2) % 6).map(|number| pick(Operation::ALL, random(3 + number))));
        let has_approvers = first_level >= HEALTH && random(9) % 2 == 0;
        Case { shape, timing, state, first_level, has_approvers, operations }
    }
}

const PAIRS: usize = Shape::ALL.len() * State::ALL.len();

fn pick<T: Copy>(all: &[T], number: usize) -> T {
    all[number % all.len()]
}

#[test]
fn every_operation_is_defined_in_every_state() {
    let seeds = Seeds::select(0..PAIRS as u64);
    let level = std::env::var("RAFTSMAN_LEVEL").map_or(NEWEST, |text| text.parse().unwrap());
    let states = std::env::var("RAFTSMAN_STATES").ok();
    let (mut reasons, mut faults) = (BTreeSet::new(), BTreeMap::<&str, Vec<String>>::new());
    for seed in seeds.iter().map(|seed| seed as usize) {
        let case = Case::of(seed, level);
        let state = format!("{:?}", case.state);
        if seed >= PAIRS && states.as_ref().is_some_and(|names| names.split(',').all(|name| name != state)) {
            continue;
        }
        let Ok((reached, broken)) = std::panic::catch_unwind(|| run(&case, level)) else {
            faults.entry("nothing panics").or_default().push(format!("seed {seed}: {case:?}"));
            continue;
        };
        reasons.extend(reached);
        for (rule, detail) in broken {
            faults.entry(rule).or_default().push(format!("seed {seed}: {case:?}: {detail}"));
        }
    }
    for (rule, cases) in &mut faults {
        cases.sort_by_key(String::len);
        println!("{} cases break the rule that {rule}: {:#?}", cases.len(), &cases[..cases.len().min(5)]);
    }
    if seeds.are_complete() {
        assert_eq!(Vec::from_iter(reasons), Reason::ALL, "the cases must reach every reason to wait");
    }
    assert!(faults.is_empty(), "broken rules: {:?}", faults.keys());
}

/// Returns the reasons to wait that the first operation met, and the broken rules.
fn run(case: &Case, level: u32) -> (Vec<Reason>, BTreeMap<&'static str, String>) {
    let mut cluster = Cluster::new(case.clone());
    cluster.reach_state();
    cluster.apply(Command::RaiseLevel(RaiseLevel { to: level }));
    let reasons = cluster.reasons();
    for operation in &case.operations {
        cluster.perform(*operation);
        cluster.apply(Command::Tick);
        cluster.check_rules();
    }
    cluster.remove_obstacles();
    cluster.finish(raftsman_domain::Action::ExecuteSuccess);
    cluster.check_rules();
    (reasons, cluster.faults)
}

#[test]
fn rerunning_a_step_prefers_the_dead_run_to_a_later_success() {
    let operations = vec![Operation::Trigger, Operation::Finish, Operation::Rerun];
    let case = Case {
        shape: Shape::Step,
        timing: Timing::Cron,
        state: State::Dead,
        first_level: NEWEST,
        has_approvers: false,
        operations,
    };
    assert_eq!(run(&case, NEWEST).1, BTreeMap::new());
}

#[test]
fn the_rules_detect_the_rare_faults_of_level_11() {
    use Operation::{Correct, PassTimeout, Replace};
    for (state, operation, rule) in [
        (State::Approval, Replace, "replaced work cannot be approved"),
        (State::Suspended, PassTimeout, "a halted workflow without cleanup ends"),
        (State::DeadAfterApproval, Correct, "only approved work runs"),
    ] {
        let operations = vec![operation];
        let case = Case {
            shape: Shape::Chain,
            timing: Timing::Cron,
            state,
            first_level: HISTORY_BYTES,
            has_approvers: false,
            operations,
        };
        assert!(run(&case, HISTORY_BYTES).1.contains_key(rule), "{case:?}");
        assert_eq!(run(&case, NEWEST).1, BTreeMap::new(), "{case:?}");
    }
}

#[test]
fn no_operation_of_another_caller_decides_a_restricted_approval() {
    for (number, operation) in Operation::ALL.iter().enumerate() {
        let case = Case {
            shape: pick(&[Shape::Chain, Shape::Nested, Shape::ReturnedByStep], number),
            timing: Timing::Once,
            state: State::Approval,
            first_level: NEWEST,
            has_approvers: true,
            operations: vec![*operation],
        };
        assert_eq!(run(&case, NEWEST).1, BTreeMap::new(), "{case:?}");
    }
}

#[test]
fn a_job_whose_runs_were_purged_names_retention() {
    let case = Case {
        shape: Shape::Plain,
        timing: Timing::Cron,
        state: State::Succeeded,
        first_level: NEWEST,
        has_approvers: false,
        operations: Vec::new(),
    };
    let mut cluster = Cluster::new(case);
    cluster.reach_state();
    let mut limits = cluster.machine.tables().meta().limits;
    limits.extension.schedule_runs_min = Some(0);
    cluster.apply(Command::SetLimits(SetLimits { limits, expected: None }));
    cluster.now = cluster.now + limits.finished_kept + cluster::HOUR;
    cluster.apply(Command::Expire);
    let job = JobRef::Id(*cluster.jobs.first().unwrap());
    assert_eq!(cluster.causes_of(&Target::Newest(job)), ["runs_expired"]);
}
