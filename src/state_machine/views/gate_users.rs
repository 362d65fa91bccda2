//! Finds out whether a periodic job or a workflow may still create a run at a gate.
//!
//! That takes a scan of all active jobs. Its result is cached, so that pruning many gates scans once. The cache is local to a
//! node, and `apply` never reads it.

use std::collections::BTreeMap;
use std::ops::Bound;

use parking_lot::Mutex;
use raftsman_domain::{GateName, JobId, NodeGroup, RunId};

use crate::ReadRows;
use crate::rules::references::named_gates;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

type Gate = (NodeGroup, GateName);
/// For each gate that is in use, the key of one active run or periodic row whose job names it.
type Users = BTreeMap<Gate, Key>;

#[derive(Debug, Default)]
pub struct GateUsers {
    /// For each gate, the index of the last entry that may have given it a user.
    changed: Mutex<BTreeMap<Gate, u64>>,
    /// The last scan, and the index of the last entry that it saw.
    scanned: Mutex<Option<(u64, Users)>>,
}

impl GateUsers {
    /// Whether the gate has a user. `rows` must come from the state machine that owns this cache.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn is_named(&self, rows: &Rows<'_>, gate: &Gate) -> Result<bool, BaseError> {
        let changed = self.changed.lock().get(gate).copied().unwrap_or(0);
        let cached = self.scanned.lock().as_ref().map(|(index, users)| (*index, users.get(gate).cloned()));
        match cached {
            Some((index, None)) if changed <= index => return Ok(false),
            Some((_, Some(user))) => {
                if let Some(row) = rows.get(&user)?
                    && gates_of(rows, &user, &row)?.contains(gate)
                {
                    return Ok(true);
                }
            }
            Some(_) | None => {}
        }
        let users = scan(rows)?;
        let is_named = users.contains_key(gate);
        *self.scanned.lock() = Some((rows.meta().applied, users));
        Ok(is_named)
    }

    /// Notes a write of the entry at `index`. A job's row is written whenever the job changes or becomes active.
    #[inline]
    pub(crate) fn on_write(&self, index: u64, key: &Key, new: Option<&Row>) {
        match (key, new) {
            (_, Some(Row::Job(job))) if job.spec.is_periodic() || job.spec.is_workflow() => {
                for (group, gate) in named_gates(&job.spec) {
                    self.changed.lock().insert((group.clone(), gate.name.clone()), index);
                }
            }
            (Key::Gate(group, name), Some(_)) => {
                _ = self.changed.lock().insert((group.clone(), name.clone()), index)
            }
            (Key::Gate(group, name), None) => _ = self.changed.lock().remove(&(group.clone(), name.clone())),
            _ => {}
        }
    }
}

fn scan(rows: &Rows<'_>) -> Result<Users, BaseError> {
    // The table of periodic rows lies between those of the active and the finished runs.
    let (first, mut users) = (RunId { job: JobId::default(), number: 0 }, Users::new());
    for found in rows.scan(Bound::Included(&Key::Active(first)), &Key::History(first)) {
        let (key, row) = found?;
        users.extend(gates_of(rows, &key, &row)?.into_iter().map(|gate| (gate, key.clone())));
    }
    Ok(users)
}

/// Returns the gates at which an active run or a periodic row may create runs.
fn gates_of(rows: &Rows<'_>, key: &Key, row: &Row) -> Result<Vec<Gate>, BaseError> {
    let (job, old) = match (key, row) {
        (Key::Active(run), Row::Active(live)) if live.extension.is_workflow => {
            (run.job, rows.get(&Key::OldSpec(run.job, live.revision))?)
        }
        (Key::Periodic(job), _) => (*job, None),
        _ => return Ok(Vec::new()),
    };
    let old = if let Some(Row::OldSpec(old)) = old { Some(old.spec) } else { None };
    let newest = rows.job(job)?;
    let specs = old.as_deref().into_iter().chain(newest.as_ref().map(|job| &*job.spec));
    Ok(specs.flat_map(named_gates).map(|(group, gate)| (group.clone(), gate.name.clone())).collect())
}
