//! Decides how long a poll waits for something to deliver.

use std::time::Duration;

use tokio::time::Instant;

/// The polls of one process stop waiting at the same moment of each period, so that its idle TaskTrackers can send their
/// next polls in one call. The process number spreads the processes over the period.
#[derive(Debug)]
pub(super) struct WaitLimit {
    epoch: Instant,
    period: Duration,
}

impl WaitLimit {
    pub(super) fn new(heartbeat: Duration) -> WaitLimit {
        WaitLimit { epoch: Instant::now(), period: heartbeat.min(crate::long_poll::WAIT_MAX) }
    }

    /// Returns the end of a wait that begins at `now`. `process` is 0 if it is unknown.
    pub(super) fn deadline(&self, now: Instant, process: u64) -> Instant {
        if process == 0 {
            return now + self.period;
        }
        let phase = (now - self.epoch).as_nanos() + u128::from(process);
        now + self.period - Duration::from_nanos_u128(phase % self.period.as_nanos())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polls_of_one_process_end_together_and_within_the_period() {
        let limit = WaitLimit::new(Duration::from_secs(5));
        let at = |millis| limit.epoch + Duration::from_millis(millis);
        let process = 7_300_000_000;
        assert_eq!([0, 250, 699].map(|began| limit.deadline(at(began), process)), [at(700); 3]);
        assert_eq!(limit.deadline(at(700), process), at(1700));
        assert_eq!(limit.deadline(at(250), 0), at(1250));
    }
}
