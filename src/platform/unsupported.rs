//! The fallback for systems other than Linux, which reports all values as 0.

use super::Reading;

pub(super) fn read() -> Reading {
    Reading::default()
}
