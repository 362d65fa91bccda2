//! Limits the results in flight while streams keep ending before any result is acknowledged. A proxy that limits the size of
//! a request ends a stream at that size, so a larger backlog would never arrive if it were always resent at once.

/// One lost stream is an ordinary failover, which must not slow the delivery down.
const FAILURES_TOLERATED: u32 = 1;

#[derive(Debug, Default)]
pub(super) struct ResultWindow {
    /// The streams that ended with results in flight since the last acknowledgement.
    failures: u32,
    limit: Option<usize>,
}

impl ResultWindow {
    pub(super) fn has_room(&self, in_flight: usize) -> bool {
        self.limit.is_none_or(|limit| in_flight < limit)
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > FAILURES_TOLERATED
    }

    pub(super) fn on_stream_lost(&mut self, in_flight: usize) {
        if in_flight > 0 {
            self.failures = self.failures.saturating_add(1);
            if self.is_failing() {
                self.limit = Some(in_flight.div_ceil(2));
            }
        }
    }

    pub(super) fn on_acknowledged(&mut self, remaining: usize) {
        self.failures = 0;
        self.limit = self.limit.map(|limit| limit * 2).filter(|limit| *limit < remaining);
    }
}
