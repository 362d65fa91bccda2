//! Strategies for the commands, replies and rows of feature level 9. They are separate from the other strategies,
//! because those choose the samples of the released golden files.

use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{
    Children, FanOut, Item, JobPatch, JobSpec, Labels, OnFailure, Parent, Route, SpawnTarget, Step, When,
    Workflow,
};

use super::commands::bare;
use super::{
    active_run, actor, duration, execution, final_state, history_row, job, meta, online, payload, position,
    request, retry, run, spec, timestamp, update,
};
use crate::Envelope;
use crate::schema::audit::{AuditEvent, AuditRow, AuditedJob};
use crate::schema::command::{Command, Retry, RetryFrom, RetryTarget, Submit, TrackerOnline, Update};
use crate::schema::guard::Guard;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{ActiveState, OldSpecRow, Row};
use crate::schema::workflow::{
    ChildEnd, ChildLink, ChildRow, Emit, Halt, ItemBatch, ParentState, Resumption, StagedOutput, StepChoices,
    StepRow, StepState, TreeId, WorkflowId, WorkflowRow,
};

/// A name or a text. A workflow has dozens of them, so they come from a list, which is faster than a pattern.
fn word<T>() -> BoxedStrategy<T>
where
    T: std::str::FromStr + std::fmt::Debug + 'static,
    T::Err: std::fmt::Debug,
{
    prop::sample::select(vec!["a", "load", "eu-west", "report"])
        .prop_map(|word| word.parse::<T>().unwrap())
        .boxed()
}

fn labels() -> BoxedStrategy<Labels> {
    btree_map(word::<String>(), word::<String>(), 0..2).boxed()
}

fn route() -> BoxedStrategy<Route> {
    (labels(), option::of(word()), option::of(word()))
        .prop_map(|(labels, sticky_key, pin)| Route { labels, sticky_key, pin })
        .boxed()
}

fn spawn_targets() -> BoxedStrategy<Vec<SpawnTarget>> {
    let target = (word(), option::of(word())).prop_map(|(kind, node_group)| SpawnTarget { kind, node_group });
    vec(target, 0..2).boxed()
}

fn fan_out() -> BoxedStrategy<FanOut> {
    let children = prop_oneof![
        Just(Children::One),
        word().prop_map(Children::ItemsFrom),
        Just(Children::EachItem),
        any::<u32>().prop_map(Children::Shards),
        Just(Children::AutoShards),
        Just(Children::Broadcast),
        vec(timestamp(), 0..3).prop_map(|times| Children::PlannedTimes(Arc::new(times))),
    ];
    (children, any::<(u32, u32)>())
        .prop_map(|(children, (parallel, tolerate))| FanOut { children, parallel, tolerate })
        .boxed()
}

fn step(nested: BoxedStrategy<Option<Arc<Workflow>>>) -> BoxedStrategy<Step> {
    let target = (word(), option::of(word()), option::of(word()), labels(), spawn_targets());
    let input = (option::of(word()), option::of(payload()), option::of(word()), labels());
    let limits = (any::<Option<i32>>(), retry(), option::of(duration()), option::of(duration()));
    let when = prop::sample::select(vec![When::Success, When::Failure, When::Always]);
    let order = (vec(word(), 0..2), when, option::of(duration()));
    (target, input, limits, order, fan_out(), any::<[bool; 3]>(), nested)
        .prop_map(|(target, input, limits, order, fan_out, flags, workflow)| {
            let (name, kind, node_group, labels, may_spawn) = target;
            let (content_type, payload, payload_from, params) = input;
            let (priority, retry, run_timeout, start_deadline) = limits;
            let (after, when, delay) = order;
            let [approval, sticky, need_feedback] = flags;
            Step {
                name,
                kind,
                node_group,
                content_type,
                payload,
                payload_from,
                params,
                priority,
                retry,
                run_timeout,
                start_deadline,
                after,
                when,
                delay,
                approval,
                fan_out,
                labels,
                sticky,
                may_spawn,
                need_feedback,
                workflow,
                gate: None,
                only_if: None,
                optional: false,
                secrets: None,
                approvers: Vec::new(),
                signal: None,
                at_most_once: false,
            }
        })
        .boxed()
}

fn workflow() -> BoxedStrategy<Arc<Workflow>> {
    let of = |step: BoxedStrategy<Step>| {
        (vec(step, 0..3), prop::sample::select(vec![OnFailure::Continue, OnFailure::Stop]))
            .prop_map(|(steps, on_failure)| Arc::new(Workflow { steps, on_failure }))
            .boxed()
    };
    let nested = of(step(Just(None).boxed()));
    of(step(option::weighted(0.2, nested).boxed()))
}

fn workflow_spec() -> BoxedStrategy<Arc<JobSpec>> {
    let parent = (run(), run(), word(), any::<u32>())
        .prop_map(|(root, run, step, index)| Box::new(Parent { root, run, step, index }));
    (spec(), option::of(workflow()), option::of(fan_out()), route(), spawn_targets(), option::of(parent))
        .prop_map(|(mut spec, workflow, sharding, route, may_spawn, parent)| {
            let fields = &mut Arc::make_mut(&mut spec).extension;
            (fields.workflow, fields.sharding) = (workflow, sharding.map(Box::new));
            (fields.route, fields.may_spawn, fields.parent) = (route.unless_empty(), may_spawn, parent);
            spec
        })
        .boxed()
}

fn item() -> BoxedStrategy<Item> {
    (payload(), word()).prop_map(|(payload, key)| Item { payload, key }).boxed()
}

fn choices() -> BoxedStrategy<StepChoices> {
    (vec(word(), 0..3), vec(word(), 0..3)).prop_map(|(rerun, skip)| StepChoices { rerun, skip }).boxed()
}

fn workflow_update() -> BoxedStrategy<Update> {
    let steps = (option::of(option::of(workflow())), option::of(option::of(fan_out().prop_map(Box::new))));
    (update(), steps, labels(), option::of(option::of(word())), option::of(spawn_targets()))
        .prop_map(|(update, steps, labels, sticky_key, may_spawn)| {
            let mut patch = JobPatch::default();
            let fields = &mut patch.extension;
            (fields.workflow, fields.sharding) = steps;
            (fields.labels, fields.sticky_key, fields.may_spawn) = (Some(labels), sticky_key, may_spawn);
            Update { patch: Some(Box::new(patch)), ..update }
        })
        .boxed()
}

pub(in crate::tests) fn command() -> BoxedStrategy<Envelope> {
    let submit = (request(), workflow_spec())
        .prop_map(|(request, job)| Command::Submit(Submit::new(request, vec![job])));
    let emit = (execution(), any::<u32>(), vec(item(), 0..3), option::of(workflow()))
        .prop_map(|(execution, first, items, steps)| Command::Emit(Emit { execution, first, items, steps }));
    let retry_steps = (request(), run(), word(), choices())
        .prop_map(|(request, run, reason, steps)| {
            Command::Retry(Retry {
                request,
                target: RetryTarget::Run(run),
                reason,
                from: RetryFrom::Steps(steps),
            })
        })
        .boxed();
    let audited = (actor(), retry_steps.clone())
        .prop_map(|(actor, inner)| Envelope::from(inner).with_guard(Guard::default()).with_actor(actor));
    let labelled = (online(), labels()).prop_map(|(online, labels)| {
        Command::TrackerOnline(TrackerOnline { labels: Some(labels), ..online })
    });
    prop_oneof![
        bare(submit),
        bare(workflow_update().prop_map(Command::Update)),
        bare(emit),
        bare(retry_steps),
        audited,
        bare(labelled)
    ]
    .boxed()
}

pub(in crate::tests) fn reply() -> BoxedStrategy<Reply> {
    prop_oneof![
        any::<u32>().prop_map(Reply::Emitted),
        word().prop_map(|problem| Reply::Rejected(Rejection::Workflow(problem))),
        execution().prop_map(|execution| Reply::Rejected(Rejection::UnknownExecution(execution))),
    ]
    .boxed()
}

fn workflow_id() -> BoxedStrategy<WorkflowId> {
    (position(), position()).prop_map(|(tree, node)| WorkflowId { tree: TreeId(tree), node }).boxed()
}

fn batch() -> BoxedStrategy<ItemBatch> {
    (position(), any::<u32>()).prop_map(|(id, count)| ItemBatch { id, count }).boxed()
}

fn step_row() -> BoxedStrategy<StepRow> {
    use StepState::{Blocked, Cancelled, Failed, NotNeeded, Pending, Running, Skipped, Succeeded};
    let state = prop::sample::select(vec![
        Pending, Running, Succeeded, Failed, Blocked, NotNeeded, Skipped, Cancelled,
    ]);
    let numbers = any::<([u32; 7], [bool; 2], Option<u32>, (u32, u32), u64)>();
    (word(), state, numbers, option::of(position()), option::of(timestamp()), option::of(timestamp()), word())
        .prop_map(|(name, state, numbers, batch, started, ended, error)| {
            let (counts, [skip, keeps_results], total, source, bytes) = numbers;
            let [slot, next, created, active, succeeded, failed, items] = counts;
            StepRow {
                name,
                slot,
                state,
                skip,
                keeps_results,
                total,
                next,
                created,
                active,
                succeeded,
                failed,
                items,
                batch,
                source,
                bytes,
                started,
                ended,
                error,
            }
        })
        .boxed()
}

fn workflow_row() -> BoxedStrategy<WorkflowRow> {
    let halt = prop_oneof![word().prop_map(Halt::Failure), Just(Halt::Timeout), Just(Halt::Restore)];
    (run(), timestamp(), vec(step_row(), 0..3), any::<u32>(), option::of(halt), option::of(batch()))
        .prop_map(|(run, started, steps, next_slot, halt, returned)| WorkflowRow {
            run,
            started,
            steps,
            next_slot,
            halt,
            returned,
            extension: crate::schema::workflow::WorkflowExtension::default(),
        })
        .boxed()
}

fn child_row() -> BoxedStrategy<ChildRow> {
    let end = (timestamp(), final_state(), payload(), word(), option::of(batch()), option::of(position()))
        .prop_map(|(at, final_state, result, error, items, node)| ChildEnd {
            at,
            final_state,
            result,
            error,
            items,
            node,
        });
    (job(), word(), timestamp(), option::of(end))
        .prop_map(|(job, key, created, end)| ChildRow {
            job,
            key,
            created,
            end,
            extension: Default::default(),
        })
        .boxed()
}

fn active_row() -> BoxedStrategy<Row> {
    let state = (timestamp(), option::of(timestamp()), option::of(position()), option::of(run())).prop_map(
        |(since, deadline, queued, propagate_after)| ParentState { since, deadline, queued, propagate_after },
    );
    let link = (run(), run(), workflow_id(), any::<[u32; 3]>()).prop_map(
        |(root, parent, workflow, [slot, index, depth])| {
            Arc::new(ChildLink { root, parent, workflow, slot, index, depth })
        },
    );
    let output = (execution(), position(), any::<(u32, u64, bool)>(), option::of(word())).prop_map(
        |(execution, tree, (items, bytes, has_steps), error)| {
            Box::new(StagedOutput { execution, tree: TreeId(tree), items, bytes, has_steps, error })
        },
    );
    let resumption = (any::<u64>(), choices()).prop_map(|(from, steps)| Arc::new(Resumption { from, steps }));
    let links = (option::of(workflow_id()), option::of(link), option::of(output), option::of(resumption));
    (active_run(), option::of(state), links, option::of(route()))
        .prop_map(|(mut run, state, links, route)| {
            let fields = &mut run.extension;
            (fields.workflow, fields.child, fields.output, fields.resumption) = links;
            (fields.is_workflow, fields.route) = (state.is_some(), route.map(Into::into));
            if let Some(state) = state {
                run.state = ActiveState::Parent(Box::new(state));
            }
            Row::Active(Arc::new(run))
        })
        .boxed()
}

/// Rows of earlier tables with the fields and variants that level 9 added.
fn extended_row() -> BoxedStrategy<Row> {
    let history = (history_row(), workflow_id(), any::<Option<u64>>()).prop_map(|(mut run, id, resumes)| {
        (run.extension.workflow, run.extension.resumes) = (Some(id), resumes);
        Row::History(Arc::new(run))
    });
    let meta_row = (meta(), any::<u64>()).prop_map(|(mut meta, trees)| {
        meta.extension.owned_trees = trees;
        Row::Meta(Box::new(meta))
    });
    let event = (run(), word(), word(), choices()).prop_map(|(run, node_group, task_id, steps)| {
        AuditEvent::StepsRetried { job: AuditedJob { id: run.job, node_group, task_id }, run, steps }
    });
    let audit = (timestamp(), actor(), event, word()).prop_map(|(at, actor, event, reason)| {
        Row::Audit(Box::new(AuditRow { at, actor, event, signed_by: String::new(), reason }))
    });
    let old_spec = workflow_spec().prop_map(|spec| Row::OldSpec(OldSpecRow { users: 1, spec }));
    prop_oneof![active_row(), history, meta_row, audit, old_spec].boxed()
}

pub(in crate::tests) fn row() -> BoxedStrategy<Row> {
    prop_oneof![
        1 => labels().prop_map(|labels| Row::TrackerLabels(Arc::new(labels))),
        1 => workflow_id().prop_map(Row::TreeOwner),
        1 => Just(Row::UnusedTree),
        1 => any::<u64>().prop_map(Row::TreeBytes),
        1 => workflow_row().prop_map(|row| Row::Workflow(Arc::new(row))),
        1 => workflow().prop_map(Row::Definition),
        1 => child_row().prop_map(|row| Row::Child(Arc::new(row))),
        1 => item().prop_map(|item| Row::Item(Arc::new(item))),
        3 => extended_row(),
    ]
    .boxed()
}
