//! Measures how long disk operations take, including one that has not returned. Reading the result never waits for the disk.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The typical latency is the median of this many operations, so that one stall does not change it.
const SAMPLES: usize = 5;
/// An operation counts for the peak during one to two of these periods after its end.
const PEAK_PERIOD: Duration = Duration::from_secs(5);

/// The latency of a series of operations that run one at a time.
#[derive(Debug, Default)]
pub struct Latency(Mutex<History>);

/// The latencies of the state's operations.
#[derive(Debug, Default)]
pub struct StateLatency {
    /// Applying one entry, including the wait for a free write buffer.
    pub apply: Latency,
    /// Installing a snapshot, which takes long on a healthy disk too.
    pub install: Latency,
}

/// The state of a [`Latency`] at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencyReading {
    /// The age of the operation in progress, or zero.
    pub pending: Duration,
    /// The median of the last few operations.
    pub typical: Duration,
    /// The longest operation of the last few seconds. It is never below the other two.
    pub peak: Duration,
}

#[derive(Debug, Default)]
struct History {
    pending_since: Option<Instant>,
    samples: [Duration; SAMPLES],
    /// The start and the longest operation of the current period and of the one before it.
    peaks: [Option<(Instant, Duration)>; 2],
}

/// An operation in progress. Dropping it ends the operation.
#[must_use = "dropping the timer ends the operation"]
pub(crate) struct Timer<'a> {
    latency: &'a Latency,
    is_sample: bool,
}

impl Latency {
    pub(crate) fn start(&self) -> Timer<'_> {
        self.0.lock().pending_since = Some(Instant::now());
        Timer { latency: self, is_sample: true }
    }

    /// Starts an operation that can hang, but does not count for the typical latency.
    pub(crate) fn start_unsampled(&self) -> Timer<'_> {
        let mut timer = self.start();
        timer.is_sample = false;
        timer
    }

    pub fn read(&self) -> LatencyReading {
        self.0.lock().read(Instant::now())
    }
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.latency.0.lock().finish(Instant::now(), self.is_sample);
    }
}

impl History {
    fn finish(&mut self, now: Instant, is_sample: bool) {
        let Some(took) = self.pending_since.take().map(|since| now - since) else { return };
        if is_sample {
            self.samples.rotate_right(1);
            self.samples[0] = took;
        }
        match &mut self.peaks[0] {
            Some((start, peak)) if now - *start < PEAK_PERIOD => *peak = took.max(*peak),
            _ => self.peaks = [Some((now, took)), self.peaks[0]],
        }
    }

    fn read(&self, now: Instant) -> LatencyReading {
        let pending = self.pending_since.map_or(Duration::ZERO, |since| now - since);
        let mut samples = self.samples;
        samples.sort_unstable();
        let typical = samples[SAMPLES / 2];
        let recent = self.peaks.iter().flatten().filter(|(start, _)| now - *start < 2 * PEAK_PERIOD);
        let peak = recent.map(|(_, peak)| *peak).fold(pending.max(typical), Duration::max);
        LatencyReading { pending, typical, peak }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stall_is_forgotten_but_repeated_slow_operations_are_not() {
        let (mut history, start) = (History::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let read = |history: &History, second| {
            let LatencyReading { pending, typical, peak } = history.read(at(second));
            [pending, typical, peak].map(|value| value.as_secs())
        };
        history.pending_since = Some(at(0));
        assert_eq!(read(&history, 30), [30, 0, 30]);
        history.finish(at(60), true);
        assert_eq!((read(&history, 65), read(&history, 70)), ([0, 0, 60], [0, 0, 0]));
        for second in [80, 90] {
            history.pending_since = Some(at(second));
            history.finish(at(second + 2), true);
        }
        assert_eq!(read(&history, 900), [0, 2, 2]);
    }
}
