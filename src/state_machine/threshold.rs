//! Thresholds that are small in tests, so that a few rows reach the code that production reaches with thousands.
//!
//! The unit tests of this crate always use the small values. Tests in other crates link the same build as the
//! binary, so they select them at run time. Without the `test-support` feature, every threshold is a constant.

use std::sync::atomic::{AtomicBool, Ordering};

static ARE_SMALL: AtomicBool = AtomicBool::new(false);

/// Selects the small thresholds for the whole process. They affect the result of `apply`, so every test of the
/// process must call this before it creates a state machine.
#[cfg(feature = "test-support")]
pub fn use_small_thresholds() {
    ARE_SMALL.store(true, Ordering::Relaxed);
}

pub(crate) struct Threshold {
    pub(crate) normal: usize,
    pub(crate) small: usize,
}

impl Threshold {
    #[inline]
    pub(crate) fn get(&self) -> usize {
        let is_small = cfg!(test) || (cfg!(feature = "test-support") && ARE_SMALL.load(Ordering::Relaxed));
        if is_small { self.small } else { self.normal }
    }
}
