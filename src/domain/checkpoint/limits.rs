//! The limits of checkpoints, waits and signals.

use crate::Millis;

/// The longest name of a checkpoint or signal. An idempotency key that contains it stays below 255 bytes.
pub const NAME_BYTES_MAX: usize = 128;
/// The largest value or signal. It equals the limit of a result, which a signal can become.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The maximum number of checkpoints of a run. Every later execution reads all of them.
pub const NAMES_MAX: u32 = 1000;
/// The maximum number of signals that a run has not received yet.
pub const UNREAD_SIGNALS_MAX: u32 = 100;
/// The maximum total size of a run's checkpoints and unread signals.
pub const RUN_BYTES_MAX: u64 = 4 << 20;
/// The longest wait, which is also the default timeout of a signal.
pub const WAIT_MAX: Millis = Millis::from_secs(366 * 24 * 3600);
