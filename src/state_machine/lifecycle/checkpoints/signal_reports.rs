//! Records signals in the job log, and reports those that were acknowledged but never received.

use std::collections::BTreeSet;

use raftsman_domain::{BizLogLevel, RunId};

use super::store;
use crate::lifecycle::job_alarms;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, JobLogKind, JobLogRow};
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

/// The number of names that fit in the text of an alarm.
const NAMES_MAX: usize = 3;

pub(crate) fn on_accepted(change: &mut Change<'_>, run: RunId, name: &str) {
    if Rule::SignalsAreReported.applies_at(change.feature_level()) {
        log(change, run, BizLogLevel::Info, format!("signal \"{name}\" arrived"));
    }
}

/// Reports the unread signals of a run that is ending. They stay in its store for a retry.
#[inline]
pub(crate) fn on_run_ended(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<(), BaseError> {
    let Some(id) =
        live.extension.store.filter(|_| Rule::SignalsAreReported.applies_at(change.feature_level()))
    else {
        return Ok(());
    };
    let unread = store::unread_signals(change, id)?;
    let names: BTreeSet<&str> = unread.iter().map(|signal| signal.name.as_str()).collect();
    let shown: Vec<String> = names.iter().take(NAMES_MAX).map(|name| format!("\"{name}\"")).collect();
    let signals = match unread.len() {
        0 => return Ok(()),
        1 => format!("signal {}", shown[0]),
        count => format!("{count} signals, including {}", shown.join(", ")),
    };
    let text = format!("run {run} ended without receiving {signals}");
    let root = live.extension.child.as_ref().map_or(run, |link| link.root);
    job_alarms::on_unread_signals(change, root, &format!("{text}; see `raftsman job checkpoints {run}`"))?;
    log(change, run, BizLogLevel::Warn, text);
    Ok(())
}

fn log(change: &mut Change<'_>, run: RunId, level: BizLogLevel, text: String) {
    let row = JobLogRow { at: change.now(), execution: None, kind: JobLogKind::Biz { level, text } };
    job_log::write(change, run, row);
}
