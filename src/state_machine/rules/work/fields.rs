//! The table that says which fields are work, with one column for each purpose. A field without a row does not compile, unless
//! it is declared as metadata, which counts for no purpose.
//!
//! Job sets store a hash of the `Rerun` fields, so a released field never changes its mark in that column. `apply` reads the
//! other columns too, so changing their marks needs a feature level.

use std::sync::Arc;

use raftsman_domain::extension::JobExtension;
use raftsman_domain::{FanOut, JobSpec, NodeGroup, Step, TaskId, Workflow};

/// The reason for which two definitions are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// What runs and when. Only a change of these fields makes a job file run an ended job again.
    Rerun,
    /// What a person approves. While these fields stay the same, a run keeps its approvals, follows rotated secrets and
    /// survives a replacement.
    Approval,
    /// What checkpoints are computed from.
    Input,
    /// When the occurrences of a schedule start.
    Times,
}

/// A struct that has a table.
pub(super) trait Fields {
    /// Gives the fields that do not count for `purpose` the values of `plain`.
    fn keep(&mut self, purpose: Purpose, plain: Self);

    /// Names the fields that count for `purpose` and differ, in the order of the table.
    fn differences(&self, other: &Self, purpose: Purpose) -> Vec<&'static str>;
}

macro_rules! mark {
    (x) => {
        true
    };
    (-) => {
        false
    };
}

/// The pattern that binds the fields of a table.
macro_rules! fields {
    ($type:ident [$($field:ident)*] [$($nested:ident)?]) => { $type { $($field,)* $($nested: _)? } };
    ($type:ident [$($field:ident)*] [] $rows:ident) => { $type { $($field,)* .. } };
}

/// Implements [`Fields`]. `except` names a field that has a table of its own. `rows` gives the number of rows of a table that
/// leaves fields out.
macro_rules! table {
    ($type:ident $(except $nested:ident)? $(rows $rows:ident)?: [$($column:ident)*] $($field:ident [$($mark:tt)*])*) => {
        const _: () = {
            let _rows = [$(stringify!($field)),*].len();
            $(assert!(_rows == $type::$rows, "every field that is not metadata needs a row");)?
        };

        impl Fields for $type {
            fn keep(&mut self, purpose: Purpose, plain: Self) {
                let fields!($type [$($field)*] [$($nested)?] $($rows)?) = plain;
                let columns = [$(Purpose::$column),*];
                $(if !counts(columns, [$(mark!($mark)),*], purpose) {
                    self.$field = $field;
                })*
            }

            fn differences(&self, other: &Self, purpose: Purpose) -> Vec<&'static str> {
                let (columns, mut names) = ([$(Purpose::$column),*], Vec::new());
                $(if counts(columns, [$(mark!($mark)),*], purpose) && self.$field != other.$field {
                    names.push(stringify!($field));
                })*
                names
            }
        }
    };
}

table! {
    JobSpec except extension: [Rerun Approval Input Times]
    task_id                   [  -      -       -     -  ]
    node_group                [  -      x       -     -  ]
    kind                      [  x      x       x     -  ]
    payload                   [  x      x       x     -  ]
    content_type              [  -      x       -     -  ]
    params                    [  x      x       x     -  ]
    // Only the names count, because the hash omits the values.
    secret_params             [  x      -       -     -  ]
    schedule                  [  x      -       -     x  ]
    priority                  [  -      -       -     -  ]
    retry                     [  -      -       -     -  ]
    run_timeout               [  -      -       -     -  ]
    start_deadline            [  -      -       -     -  ]
    rely_on_previous_cycle    [  -      -       -     -  ]
    misfire                   [  -      -       -     -  ]
    misfire_after             [  -      -       -     -  ]
    on_conflict               [  -      -       -     -  ]
    submit_node_group         [  -      -       -     -  ]
    need_feedback             [  -      -       -     -  ]
    trace                     [  -      -       -     -  ]
    submitted_by              [  -      -       -     -  ]
}

table! {
    JobExtension rows WORK_FIELDS:
                              [Rerun Approval Input Times]
    route                     [  -      x       -     -  ]
    workflow                  [  x      x       -     -  ]
    sharding                  [  x      x       -     -  ]
    calendar                  [  x      -       -     x  ]
    shift                     [  x      -       -     x  ]
    start                     [  x      -       -     x  ]
    end                       [  x      -       -     x  ]
    fixed_delay               [  x      -       -     x  ]
    spread                    [  -      -       -     x  ]
    on_demand                 [  x      -       -     -  ]
    count_runs                [  x      -       -     x  ]
    backfill                  [  -      -       -     -  ]
    may_spawn                 [  -      -       -     -  ]
    parent                    [  -      -       -     -  ]
    gate                      [  -      -       -     -  ]
    debounce                  [  -      -       -     -  ]
    failure_handler           [  -      -       -     -  ]
    failure                   [  -      -       -     -  ]
    reclaims_max              [  -      -       -     -  ]
    at_most_once              [  -      -       -     -  ]
}

table! {
    Workflow except steps:    [Rerun Approval]
    on_failure                [  -      -    ]
}

table! {
    Step except fan_out:      [Rerun Approval]
    name                      [  x      x    ]
    kind                      [  x      x    ]
    node_group                [  x      x    ]
    payload                   [  x      x    ]
    payload_from              [  x      x    ]
    params                    [  x      x    ]
    after                     [  x      x    ]
    when                      [  x      x    ]
    only_if                   [  x      x    ]
    delay                     [  x      x    ]
    approval                  [  x      x    ]
    signal                    [  x      x    ]
    workflow                  [  x      x    ]
    content_type              [  -      x    ]
    labels                    [  -      x    ]
    sticky                    [  -      x    ]
    may_spawn                 [  -      x    ]
    need_feedback             [  -      x    ]
    optional                  [  -      x    ]
    secrets                   [  -      x    ]
    approvers                 [  -      x    ]
    priority                  [  -      -    ]
    retry                     [  -      -    ]
    run_timeout               [  -      -    ]
    start_deadline            [  -      -    ]
    gate                      [  -      -    ]
    at_most_once              [  -      -    ]
}

table! {
    FanOut:                   [Rerun Approval]
    children                  [  x      x    ]
    parallel                  [  -      -    ]
    tolerate                  [  -      -    ]
}

/// Names the fields of two jobs that count for `purpose` and differ. Steps are compared whole, so reduce them first.
pub(super) fn differences(old: &JobSpec, new: &JobSpec, purpose: Purpose) -> Vec<&'static str> {
    let mut names = old.differences(new, purpose);
    names.extend(JobExtension::differences(&old.extension, &new.extension, purpose));
    names
}

/// Resets the fields that do not count for `purpose`. The values that they get are part of the stored hash.
pub(super) fn reduce_job(mut spec: JobSpec, purpose: Purpose) -> JobSpec {
    let group = NodeGroup::new("work").expect("the name is valid");
    let plain = JobSpec::new(group, TaskId::new("work").expect("the name is valid"), spec.kind.clone());
    spec.keep(purpose, plain);
    let mut fields = JobExtension::clone(&spec.extension);
    fields.clear_metadata();
    fields.keep(purpose, JobExtension::default());
    fields.workflow = fields.workflow.as_deref().map(|workflow| reduce_workflow(workflow, purpose));
    if let Some(fan_out) = &mut fields.sharding {
        reduce_fan_out(fan_out, purpose);
    }
    JobSpec { extension: fields.into(), ..spec }
}

pub(super) fn reduce_workflow(workflow: &Workflow, purpose: Purpose) -> Arc<Workflow> {
    let steps = workflow.steps.iter().map(|step| reduce_step(step.clone(), purpose)).collect();
    let mut reduced = Workflow { steps, on_failure: workflow.on_failure };
    reduced.keep(purpose, Workflow::default());
    Arc::new(reduced)
}

pub(super) fn reduce_step(mut step: Step, purpose: Purpose) -> Step {
    let plain = Step::new(step.name.clone());
    step.keep(purpose, plain);
    step.workflow = step.workflow.as_deref().map(|nested| reduce_workflow(nested, purpose));
    reduce_fan_out(&mut step.fan_out, purpose);
    step
}

fn reduce_fan_out(fan_out: &mut FanOut, purpose: Purpose) {
    fan_out.keep(purpose, FanOut { parallel: 0, tolerate: 0, ..FanOut::default() });
}

/// Both arrays have the same length, so a row with a missing mark does not compile.
fn counts<const N: usize>(columns: [Purpose; N], marks: [bool; N], purpose: Purpose) -> bool {
    columns.into_iter().zip(marks).any(|(column, is_marked)| is_marked && column == purpose)
}
