//! The tags of the frames that are not a command of the command table: the wrappers that hold the fields of an envelope, and the
//! forms of a command that have one more field. Only the codec knows them.
//!
//! Add no form. A new field of a command belongs in its extension block.

use crate::schema::command_table::CommandKind;

macro_rules! tags {
    ($($name:ident = $tag:literal,)*) => {$(
        pub(super) const $name: u8 = $tag;
        const _: () = assert!(CommandKind::from_tag($tag).is_none(), "the command table uses this tag");
    )*};
}

tags! {
    DEDUPLICATED = 44,
    AUDITED = 46,
    GUARDED = 55,
    CONDITIONAL = 90,
    IN_BULK = 180,
    IF_HOLDER = 200,

    DISPATCH_ONLY = 60,
    TRIGGER_WITH_OVERRIDES = 63,
    RETRY_STEPS = 67,
    TRACKER_ONLINE_WITH_LABELS = 68,
    TERMINATE_WITH_CLEANUP = 75,
    RETRY_FROM_START = 84,
    PAUSE_QUEUE_UNTIL = 150,
    SUSPEND_WITH_DETAILS = 151,
    CANCEL_APPROVAL = 201,
    SUBMIT_FROM_OUTBOX = 210,
}
