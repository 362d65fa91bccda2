//! Purges the ids of the outbox rows whose deletion was confirmed more than `request_window` ago.

use raftsman_domain::Timestamp;

use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::V0_2_0;
use crate::schema::limits::EXPIRE_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn purge(change: &mut Change<'_>) -> Result<(), BaseError> {
    if change.feature_level() < V0_2_0 {
        return Ok(());
    }
    let cutoff = change.now() - change.limits().request_window;
    let old =
        change.scan(&Key::first_outbox_age(Timestamp::ZERO), &Key::first_outbox_age(cutoff), EXPIRE_MAX)?;
    if old.len() == EXPIRE_MAX {
        change.effect(Effect::MoreToExpire);
    }
    for (key, _) in old {
        if let Key::OutboxAge(_, row) = key {
            change.delete(Key::OutboxRow(row))?;
        }
        change.delete(key)?;
    }
    Ok(())
}
