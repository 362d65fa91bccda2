//! Tracks the transfers on one connection. On a slow link, they delay the response to a health check.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Socket buffers hide the progress of an upload, so it gets the time that it would need at this rate.
const UPLOAD_BYTES_PER_MS: u64 = 32;
/// With this limit, a dead connection is still replaced before a call is retried for having stalled.
const UPLOAD_TIME_MAX: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub struct Traffic {
    pub(super) received_bytes: Arc<AtomicU64>,
    uploading_bytes: AtomicU64,
}

impl Traffic {
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Counts a request as being uploaded until the returned value is dropped.
    pub fn upload(&self, bytes: usize) -> impl Send {
        self.uploading_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        Upload { traffic: self, bytes: bytes as u64 }
    }

    /// Returns how long a new request may have to wait behind the current uploads.
    pub(super) fn upload_time(&self) -> Duration {
        Duration::from_millis(self.uploading_bytes.load(Ordering::Relaxed) / UPLOAD_BYTES_PER_MS)
            .min(UPLOAD_TIME_MAX)
    }
}

struct Upload<'a> {
    traffic: &'a Traffic,
    bytes: u64,
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        self.traffic.uploading_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
