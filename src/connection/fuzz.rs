//! The fuzz target for the FailStore file format.

use super::fail_store::{frames, replay};

/// Decodes arbitrary bytes, and checks that truncating or rewriting the file preserves the decoded records.
#[doc(hidden)]
pub fn fail_store(data: &[u8]) {
    let (live, valid_length) = replay(data);
    let prefix = &data[..usize::try_from(valid_length).expect("the valid prefix is within the input")];
    assert_eq!(
        replay(prefix),
        (live.clone(), valid_length),
        "truncating the invalid tail must not change the records"
    );
    let again = frames(&live);
    assert_eq!(replay(&again), (live, again.len() as u64), "a rewritten file must have the same records");
}
