//! Appends lines from user code to the job log (LTS log type BIZ).
//!
//! Only the current execution of a run may write. Each line is stored once, up to a byte limit per execution.
//! Adjacent lines that exceed the limit or were lost in transit are replaced by a marker that holds their count.

use raftsman_domain::{BizLogLine, RunId, Timestamp};

use crate::ReadRows;
use crate::schema::command::{BizLog, ExecutionLines};
use crate::schema::level::Rule;
use crate::schema::reply::Reply;
use crate::schema::row::{ActiveRun, JobLogKind, JobLogRow};
use crate::tables::base_store::BaseError;
use crate::tables::job_log::{self, LineWriter};
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, log: &BizLog) -> Result<Reply, BaseError> {
    for lines in &log.lines {
        let Some((run, _)) = change.indexes().execution(lines.execution) else { continue };
        let Some(live) = change.active_run(run)? else { continue };
        if live.execution().is_some_and(|(current, _)| current == lines.execution) {
            append(change, run, ActiveRun::clone(&live), lines)?;
        }
    }
    Ok(Reply::Done)
}

fn append(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
    lines: &ExecutionLines,
) -> Result<(), BaseError> {
    let already_seen = usize::try_from(live.log_lines.saturating_sub(lines.first)).unwrap_or(usize::MAX);
    // Lines that were lost in transit keep their numbers. A resent line is therefore recognized by its
    // number, and a gap in the numbers is reported as dropped lines. Numbering starts at 1.
    let mut dropped = lines.first.saturating_sub(live.log_lines.max(1));
    live.log_lines = live.log_lines.max(lines.first);
    let limit = change.limits().biz_log_bytes_max;
    let mut written = LineWriter::for_run(run);
    for line in lines.lines.iter().skip(already_seen) {
        // The line terminator counts as one byte, so that a loop that writes empty lines also reaches the
        // limit.
        let bytes = u32::try_from(line.text.len()).unwrap_or(u32::MAX).saturating_add(1);
        live.log_lines = live.log_lines.saturating_add(1);
        if live.log_bytes.saturating_add(bytes) > limit {
            live.log_bytes = limit;
            dropped += 1;
        } else {
            if Rule::LogGapsAreMarkedInPlace.applies_at(change.feature_level()) {
                mark_gap(change, (run, &mut live), &mut written, std::mem::take(&mut dropped), line.at)?;
                live.log_dropped = None;
            }
            live.log_bytes += bytes;
            written.add(change, log_row(lines, line));
        }
    }
    let now = change.now();
    mark_gap(change, (run, &mut live), &mut written, dropped, now)?;
    written.finish(change);
    change.put_active(run, live)
}

/// Adds dropped lines to the run's current marker, or writes a new one.
fn mark_gap(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    written: &mut LineWriter,
    dropped: u64,
    at: Timestamp,
) -> Result<(), BaseError> {
    if dropped == 0 {
        return Ok(());
    }
    let dropped_total = live.log_dropped.map_or(0, |(_, before)| before) + dropped;
    let execution = live.execution().map(|(execution, _)| execution);
    let row = JobLogRow { at, execution, kind: JobLogKind::BizDropped { lines: dropped_total } };
    let line = match live.log_dropped {
        Some((line, _)) if job_log::rewrite(change, run, line, &row)? => line,
        Some(_) | None => written.add(change, row),
    };
    live.log_dropped = Some((line, dropped_total));
    // The counter is updated only in this rare case, so that storing lines does not also cost a write of the group's row.
    change.count(&live.node_group, |group| {
        group.log_lines_dropped = group.log_lines_dropped.saturating_add(dropped);
    })
}

fn log_row(batch: &ExecutionLines, line: &BizLogLine) -> JobLogRow {
    let kind = JobLogKind::Biz { level: line.level, text: line.text.clone() };
    JobLogRow { at: line.at, execution: Some(batch.execution), kind }
}
