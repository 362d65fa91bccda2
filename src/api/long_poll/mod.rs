//! Long polling for TaskTrackers and feedback listeners that cannot keep a stream open.

pub(crate) mod feedback;
pub(crate) mod tasktracker;
