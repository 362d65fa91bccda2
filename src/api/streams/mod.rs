//! The streams of TaskTrackers and feedback listeners, as the leader serves them.

pub(crate) mod feedback_messages;
pub(crate) mod push_messages;
pub(crate) mod session_messages;
pub(crate) mod session_stream;
