//! Limits the nesting of steps while they are decoded, so that corrupt bytes cannot overflow the stack.

use std::cell::Cell;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Returned steps enter the log before their depth is validated, and every replica must be able to read them. This
/// limit therefore exceeds the 100 levels that a protobuf message can have.
const DECODED_DEPTH_MAX: u32 = 128;

thread_local! {
    /// The number of steps that this thread is decoding. Serde cannot pass it down as an argument.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Decodes a step, which may contain further steps.
pub(super) fn deserialize<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let depth = DEPTH.get();
    if depth >= DECODED_DEPTH_MAX {
        return Err(D::Error::custom(format!("the steps are nested more than {DECODED_DEPTH_MAX} deep")));
    }
    DEPTH.set(depth + 1);
    let nested = T::deserialize(deserializer);
    DEPTH.set(depth);
    nested
}
