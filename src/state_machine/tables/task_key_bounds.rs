//! Caches the greatest task key of each node group on disk. Every new job must check whether its task key is
//! taken. Most task ids ascend, as the ones that the SDK generates do, so a new key is usually beyond the
//! greatest one and needs no disk read.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftsman_domain::{NodeGroup, TaskId};

use super::base_store::{BaseError, BaseStore};
use super::write_buffer::WriteBuffer;
use crate::schema::key::Key;

/// The maximum number of cached node groups. The cache is cleared when it is full.
const GROUPS_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(crate) struct TaskKeyBounds(Mutex<BTreeMap<NodeGroup, Option<TaskId>>>);

impl TaskKeyBounds {
    /// Whether the task key is greater than all of the group's keys on disk, and so cannot be there.
    pub(crate) fn is_beyond(
        &self,
        base: &dyn BaseStore,
        group: &NodeGroup,
        task: &TaskId,
    ) -> Result<bool, BaseError> {
        let is_after = |end: &Option<TaskId>| end.as_ref().is_none_or(|end| task > end);
        let mut ends = self.0.lock();
        if let Some(end) = ends.get(group) {
            return Ok(is_after(end));
        }
        let end = last_on_disk(base, group)?;
        if ends.len() >= GROUPS_MAX {
            ends.clear();
        }
        Ok(is_after(ends.entry(group.clone()).or_insert(end)))
    }

    /// Updates the bounds after this write buffer was flushed.
    pub(crate) fn flushed(&mut self, buffer: &WriteBuffer) {
        let ends = self.0.get_mut();
        for (group, last) in buffer.last_task_ids() {
            if let Some(end) = ends.get_mut(group)
                && end.as_ref().is_none_or(|end| last > end)
            {
                *end = Some(last.clone());
            }
        }
    }
}

fn last_on_disk(base: &dyn BaseStore, group: &NodeGroup) -> Result<Option<TaskId>, BaseError> {
    let (from, to) = Key::encoded_task_key_range(group);
    let Some((key, _)) = base.scan_back(&from, &to, 1)?.pop() else { return Ok(None) };
    match Key::from_bytes(&key) {
        Some(Key::TaskKey(_, task)) => Ok(Some(task)),
        _ => Err(BaseError::Corrupt {
            key: format!("{key:02x?}"),
            problem: "the key is not a task key".to_owned(),
        }),
    }
}
