//! Plots the runs with the most attempts, one per row. Each bar is an attempt as its TaskTracker recorded it.
//! A bar fades out if no end was recorded.

use std::collections::BTreeMap;

use super::svg::{Axis, LEFT, Plot};
use crate::checker::{Analysis, End, Execution, RunRef};
use crate::history::format::ExecEvent;

const ROW: f64 = 14.0;
const ROWS_MAX: usize = 50;

pub(super) fn draw(analysis: &Analysis<'_>, axis: &Axis) -> String {
    let mut runs: BTreeMap<RunRef, Vec<&Execution>> = BTreeMap::new();
    for execution in &analysis.trace.executions {
        runs.entry(execution.run).or_default().push(execution);
    }
    let of = runs.len();
    let mut runs: Vec<(RunRef, Vec<&Execution>)> = runs.into_iter().collect();
    // Select the runs with the most attempts, and show them in id order.
    runs.sort_by_key(|(run, attempts)| (std::cmp::Reverse(attempts.len()), *run));
    runs.truncate(ROWS_MAX);
    runs.sort_by_key(|(run, _)| *run);
    if runs.is_empty() {
        return "<p>None in this run.</p>".into();
    }
    #[expect(clippy::cast_precision_loss, reason = "pixels")]
    let height = ROW * runs.len() as f64 + 4.0;
    let mut plot = Plot::new(analysis, axis, height);
    let mut y = 2.0;
    for (run, attempts) in &runs {
        plot.label(y + ROW * 0.75, &format!("{} {run}", attempts[0].task_id));
        plot.line("grid", LEFT, y + ROW, axis.x(axis.seconds()), y + ROW);
        attempts.iter().for_each(|attempt| bar(analysis, axis, &mut plot, y, attempt));
        y += ROW;
    }
    format!("<p>The {} of {of} runs with the most attempts.</p>{}", runs.len(), plot.done())
}

fn bar(analysis: &Analysis<'_>, axis: &Axis, plot: &mut Plot, y: f64, attempt: &Execution) {
    let at =
        |ev: ExecEvent| analysis.observations_of(attempt.id).find(|exec| exec.ev == ev).map(|exec| exec.t);
    let Some(begun) = at(ExecEvent::Begin) else { return };
    let interrupted = at(ExecEvent::Interrupted);
    let end = at(ExecEvent::End).or(interrupted);
    let class = match attempt.ended {
        Some((_, End::Completed(action))) if action.is_success() => "ok",
        Some((_, End::Completed(_))) => "late",
        Some((_, End::Reclaimed)) => "bad",
        Some((_, End::Returned | End::Interrupted)) | None => "unknown",
    };
    let ended = match attempt.ended {
        Some((index, how)) => format!("{how:?} at index {index}"),
        None => "never ended in the log".into(),
    };
    let tracker =
        analysis.trace.trackers.get(&attempt.session).map_or("?", |session| session.identity.as_str());
    let tooltip = format!(
        "{} attempt {} on {tracker}, dispatched at index {}, started at {}; {ended}",
        attempt.id,
        attempt.attempt,
        attempt.dispatched,
        analysis.when(begun)
    );
    let (from, to) = (axis.x_of(begun), end.map(|end| axis.x_of(end)));
    let class = if to.is_some() { class.to_owned() } else { format!("{class} open") };
    let width = to.map_or(6.0, |to| (to - from).max(1.6));
    plot.rect(&class, from, y + 3.0, width, ROW - 6.0, &tooltip);
    if let Some(interrupted_at) = interrupted {
        plot.line("interrupt", axis.x_of(interrupted_at), y + 1.0, axis.x_of(interrupted_at), y + ROW - 1.0);
    }
}
