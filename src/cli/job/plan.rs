//! Prints the plans and warnings of responses.

use raftsman_protocol::pb;

use crate::GlobalOptions;
use crate::common::failure::CommandResult;
use crate::common::json::{enum_name, time, to_json};
use crate::common::output::{Format, Row, Shape, column, counted, print_stderr, printable, warn};

#[derive(Clone, Copy, Debug, clap::Args)]
#[group(skip)]
pub(super) struct DryRunFlag {
    /// Show what would run, be kept, be dropped or repeat, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

#[derive(Clone, Copy, Debug, Default, clap::Args)]
#[group(skip)]
pub(super) struct RepeatFlag {
    /// Go ahead even if successful work that the command does not name runs again
    #[arg(long)]
    pub(super) allow_repeat: bool,
}

/// Prints the result of a dry run.
pub(super) fn print_plan(global: &GlobalOptions, plan: Option<&pb::Plan>) -> CommandResult {
    let plan = plan.cloned().unwrap_or_default();
    if matches!(global.output, Format::Json | Format::Jsonl) {
        global.output().print(
            Shape::One,
            &[],
            &[Row { id: String::new(), cells: Vec::new(), json: to_json(&plan) }],
        )?;
    } else if global.output != Format::Id {
        let row = |item: &pb::PlanItem| Row {
            id: String::new(),
            cells: vec![effect(item).into(), work(item), time(item.scheduled_time), item.run_id.clone()],
            json: (),
        };
        let columns = [column("EFFECT"), column("WORK"), column("SCHEDULED"), column("OF_RUN")];
        global.output().print(Shape::Many, &columns, &Vec::from_iter(plan.items.iter().map(row)))?;
    }
    print_plan_warnings(Some(&plan));
    print_stderr("dry run, nothing changed");
    Ok(())
}

/// Prints the warnings of a request that has taken effect.
pub(super) fn print_warnings(plan: Option<&pb::Plan>) {
    warning_lines(unexpected(plan).as_ref()).for_each(warn);
}

/// Prints all warnings of a dry run.
pub(super) fn print_plan_warnings(plan: Option<&pb::Plan>) {
    warning_lines(plan).for_each(warn);
}

/// Leaves out the warnings that are usual for the request, which only a dry run shows.
pub(crate) fn unexpected(plan: Option<&pb::Plan>) -> Option<pb::Plan> {
    let mut plan = plan?.clone();
    plan.warnings.retain(|warning| !warning.expected);
    Some(plan).filter(|plan| !plan.warnings.is_empty() || plan.omitted > 0)
}

pub(crate) fn warning_lines(plan: Option<&pb::Plan>) -> impl Iterator<Item = String> {
    let warnings = plan.into_iter().flat_map(|plan| &plan.warnings);
    let omitted =
        plan.filter(|plan| plan.omitted > 0).map(|plan| format!("the plan omits {} entries", plan.omitted));
    let line = |it: &pb::Warning| {
        let can_confirm =
            it.needs_confirmation && it.code != raftsman_domain::WarningCode::StillExecuting.as_str();
        let need = if can_confirm { "; this needs --allow-repeat" } else { "" };
        printable(&format!("{}{need} [{}]", it.message, it.code))
    };
    warnings.map(line).chain(omitted)
}

/// Describes the items in one line each, for commands whose output is about something else.
pub(crate) fn item_lines(plan: Option<&pb::Plan>) -> impl Iterator<Item = String> {
    plan.into_iter().flat_map(|plan| &plan.items).map(|item| {
        let details =
            [item.run_id.clone(), time(item.scheduled_time)].into_iter().filter(|text| !text.is_empty());
        let line = format!("plan: {} {}", effect(item), work(item));
        printable(&details.fold(line, |line, detail| format!("{line}, {detail}")))
    })
}

fn effect(item: &pb::PlanItem) -> &'static str {
    enum_name(item.effect().as_str_name(), "PLAN_EFFECT_")
}

fn work(item: &pb::PlanItem) -> String {
    let text = match (item.step.as_str(), item.count) {
        (_, count) if item.checkpoints => counted(count, "checkpoint", "checkpoints"),
        ("", count) => counted(count, "run", "runs"),
        (step, 0 | 1) => format!("step {step}"),
        (step, count) => format!("{count} children of step {step}"),
    };
    if item.conditional { format!("{text} (conditional)") } else { text }
}
