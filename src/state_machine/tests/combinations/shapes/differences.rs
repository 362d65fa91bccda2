//! The intended differences between the shapes of a job. The manual's table is generated from this one.
//!
//! Each row has a rule that says how the comparison allows for it. The tests fail on any other difference, and on a rule
//! that never applies.

use bytes::Bytes;
use raftsman_domain::{Children, GateHold, JobSpec, OnFailure, When};

use super::Reached;
use super::cluster::{Feedback, View};
use super::groups::{Case, EXIT};
use crate::schema::row::FinalState;
use crate::schema::workflow::{StepRow, StepState};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Shard,
    Broadcast,
    Step,
    Nested,
    Returned,
    Backfill,
    /// Several steps in a group, which are compared with the same steps without it.
    Group,
}

pub(super) struct Difference {
    shapes: &'static [Shape],
    text: &'static str,
    pub(super) rule: Rule,
}

#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// Removes the options that the shape rejects.
    Unsupported(fn(&mut JobSpec)),
    /// The shape behaves like a plain job with these other options.
    Job(fn(&mut JobSpec)),
    /// Turns what is seen of the plain job into what must be seen of the shape.
    View(fn(&mut View, &JobSpec)),
    /// Changes a generated workflow so that the difference cannot arise.
    BothWorkflows(fn(&mut Case)),
    /// A group that ended with this row behaves like this other flat workflow.
    FlatWorkflow(fn(&mut Case, &StepRow)),
    /// Removes what may differ from the views of both workflows.
    BothViews(fn(&mut View, &Case, &StepRow)),
}

static DIFFERENCES: &[Difference] = &[
    Difference {
        shapes: &Shape::OF_JOBS,
        text: "If the child fails or is skipped, the run that you submitted is DEAD. The child keeps its own final state.",
        rule: Rule::View(|view, _| {
            if matches!(view.end.state, FinalState::Failed | FinalState::Skipped { .. }) {
                view.end.state = FinalState::Dead;
            }
        }),
    },
    Difference {
        shapes: &[Shape::Shard, Shape::Broadcast, Shape::Backfill],
        text: "Only the children have results. The run has none.",
        rule: Rule::View(|view, _| view.end.result = Bytes::new()),
    },
    Difference {
        shapes: &[Shape::Backfill],
        text: "The job's `start_deadline` is ignored. That of its steps applies.",
        rule: Rule::Job(|job| job.start_deadline = None),
    },
    Difference {
        shapes: &[Shape::Shard, Shape::Broadcast],
        text: "The worker also gets the params `shard.index` and `shard.total`.",
        rule: Rule::View(|view, _| {
            for execution in &mut view.executions {
                execution
                    .params
                    .extend([("shard.index".into(), "0".into()), ("shard.total".into(), "1".into())]);
            }
        }),
    },
    Difference {
        shapes: &[Shape::Shard, Shape::Broadcast],
        text: "Feedback describes the whole run and counts one execution, even if the run is cancelled before a child starts.",
        rule: Rule::View(|view, job| {
            if job.need_feedback {
                view.feedback
                    .insert((job.kind.clone(), None), Feedback { end: view.end.clone(), executions: 1 });
            }
        }),
    },
    Difference {
        shapes: &[Shape::Broadcast],
        text: "The sticky key is ignored, because each child is pinned to its TaskTracker.",
        rule: Rule::View(|view, _| {
            view.executions.iter_mut().for_each(|execution| execution.sticky_key = None)
        }),
    },
    Difference {
        shapes: &[Shape::Broadcast],
        text: "A gate whose permits are held per execution is rejected. Use one that holds them per run.",
        rule: Rule::Unsupported(|job| {
            job.extension
                .gate
                .take_if(|gate| gate.limits.is_some_and(|limits| limits.hold == GateHold::Execution));
        }),
    },
    Difference {
        shapes: &[Shape::Backfill],
        text: "The worker sees the backfill's task id and no trace context. The priority value is 100 higher, so that scheduled runs go first.",
        rule: Rule::View(|view, _| {
            for execution in &mut view.executions {
                (execution.task_id, execution.trace) = ("backfill".parse().unwrap(), None);
                execution.priority += 100;
            }
        }),
    },
    Difference {
        shapes: &[Shape::Backfill],
        text: "The job's `need_feedback` applies only while the periodic job exists. That of its steps always applies.",
        rule: Rule::View(|view, job| view.feedback.retain(|(kind, _), _| *kind != job.kind)),
    },
    Difference {
        shapes: &[Shape::Group],
        text: "If the group does not start, none of its steps runs. This includes its `always` and `failure` steps.",
        rule: Rule::FlatWorkflow(keep_only_the_first_step),
    },
    Difference {
        shapes: &[Shape::Group],
        text: "A step after the group follows all of the group's steps.",
        rule: Rule::FlatWorkflow(follow_all_steps),
    },
    Difference {
        shapes: &[Shape::Group],
        text: "The inputs from a group are those from the step that provides its result. A group that did not succeed may be one input instead, as is each group of a fan-out.",
        rule: Rule::BothViews(hide_inner_inputs),
    },
    Difference {
        shapes: &[Shape::Group],
        text: "The items of a group are those of all its steps, except for the items that the group consumes itself. A job that returns steps passes on its own items first. Without any, the failure of an optional step in it counts as missing data.",
        rule: Rule::BothWorkflows(drop_unconsumed_items),
    },
    Difference {
        shapes: &[Shape::Group],
        text: "A group has its own `on_failure`. A failure in it stops the enclosing workflow only once the group has ended, after its cleanup steps.",
        rule: Rule::BothWorkflows(avoid_failures_before_cleanup),
    },
];

impl Shape {
    pub(super) const OF_JOBS: [Shape; 6] =
        [Shape::Shard, Shape::Broadcast, Shape::Step, Shape::Nested, Shape::Returned, Shape::Backfill];
}

pub(super) fn of(shape: Shape) -> impl Iterator<Item = &'static Difference> {
    DIFFERENCES.iter().filter(move |difference| difference.shapes.contains(&shape))
}

pub(super) fn of_jobs() -> impl Iterator<Item = &'static str> {
    Shape::OF_JOBS.into_iter().flat_map(of).map(|difference| difference.text)
}

pub(super) fn of_groups() -> impl Iterator<Item = &'static str> {
    of(Shape::Group).map(|difference| difference.text)
}

impl Difference {
    /// Applies the rule, and notes whether it changed anything.
    pub(super) fn apply<T: Clone + PartialEq>(
        &self,
        value: &mut T,
        rule: impl FnOnce(&mut T),
        reached: &mut Reached,
    ) {
        let before = (!reached.contains(self.text)).then(|| value.clone());
        rule(value);
        if before.is_some_and(|before| before != *value) {
            reached.insert(self.text);
        }
    }
}

fn keep_only_the_first_step(flat: &mut Case, group: &StepRow) {
    if group.started.is_none() && flat.part.len() > 1 {
        let first = flat.part.start;
        flat.steps.drain(first + 1..flat.part.end);
        (flat.steps[first].name, flat.steps[first].fan_out) = (group.name.clone(), Default::default());
        flat.part.end = first + 1;
    }
}

fn follow_all_steps(flat: &mut Case, group: &StepRow) {
    let names: Vec<_> = flat.steps[flat.part.clone()].iter().map(|step| step.name.clone()).collect();
    for successor in flat.steps[flat.part.end..].iter_mut().filter(|step| step.after.contains(&group.name)) {
        successor.after.clone_from(&names);
    }
}

fn hide_inner_inputs(view: &mut View, case: &Case, group: &StepRow) {
    for execution in view.executions.iter_mut().filter(|execution| !case.is_inside(execution.kind.as_str())) {
        execution.inputs.retain(|input| {
            !case.is_inside(input.step.as_str())
                || input.step == group.name && group.state == StepState::Succeeded
        });
        // In a fan-out of groups, a child that failed is a DEAD workflow.
        for input in execution
            .inputs
            .iter_mut()
            .filter(|input| input.step == group.name && input.state == FinalState::Failed)
        {
            input.state = FinalState::Dead;
        }
    }
}

fn drop_unconsumed_items(case: &mut Case) {
    if case.steps[case.part.end..].iter().any(|step| step.items_from().is_some()) {
        for step in &mut case.steps[case.part.clone()] {
            step.optional &= step.name.as_str() == EXIT;
        }
    }
    let part = &case.steps[case.part.clone()];
    for step in part.iter().filter(|step| step.name.as_str() != EXIT) {
        if !part.iter().any(|other| other.fan_out.children == Children::ItemsFrom(step.name.clone())) {
            case.programs.get_mut(step.kind.as_ref().unwrap()).unwrap().items = 0;
        }
    }
}

fn avoid_failures_before_cleanup(case: &mut Case) {
    let Some((last, others)) = case.steps[case.part.clone()].split_last_mut() else { return };
    if case.on_failure == OnFailure::Stop && last.when != When::Success {
        for step in others {
            let program = case.programs.get_mut(step.kind.as_ref().unwrap()).unwrap();
            (program.attempts, program.result, step.run_timeout) =
                (Vec::new(), step.name.to_string().into(), None);
        }
    }
}

/// `UPDATE_EXPECT=1` rewrites the table.
#[test]
fn manual_shows_the_intended_differences() {
    const HEADER: &str = "| Shapes | Difference |\n|---|---|\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/workflows.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (introduction, _) = page.split_once(HEADER).expect("the page ends with the table");
    let row = |difference: &Difference| {
        let shapes: Vec<String> = difference.shapes.iter().map(|shape| format!("{shape:?}")).collect();
        format!("| {} | {} |\n", shapes.join(", "), difference.text)
    };
    let rows: String = DIFFERENCES.iter().map(row).collect();
    expect_test::expect_file![path].assert_eq(&format!("{introduction}{HEADER}{rows}"));
}
