//! The client-side submit rate limiter, a token bucket. A submit above the rate waits briefly, or is rejected
//! if the wait would be too long. LTS counted batches of ten jobs; this limiter counts jobs.
//!
//! It is disabled by default. The cluster protects itself with BUSY; the limiter only guards against an
//! application's own bursts.

use std::time::Duration;

use parking_lot::Mutex;
use raftsman_protocol::{Reason, RpcError};
use tokio::time::Instant;

use super::ClientError;

/// The burst size: after an idle period, one second's worth of jobs may be sent at once.
const BURST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Limiter {
    created_at: Instant,
    bucket: Mutex<Bucket>,
    wait_at_most: Duration,
}

/// The pure token bucket. Times are measured from the limiter's creation plus `BURST`, so that a new bucket
/// starts full.
#[derive(Debug)]
struct Bucket {
    jobs_per_second: u32,
    /// The time at which the tokens for all admitted jobs will have accrued.
    paid_until: Duration,
}

impl Bucket {
    /// Admits `jobs` and returns how long they must wait. If that is longer than `wait_at_most`, admits
    /// nothing and returns the wait as the error.
    ///
    /// A batch is admitted whole as soon as earlier batches are paid for. Its own cost delays later batches.
    fn take(&mut self, now: Duration, jobs: usize, wait_at_most: Duration) -> Result<Duration, Duration> {
        let paid_until = self.paid_until.max(now.saturating_sub(BURST));
        let wait = paid_until.saturating_sub(now);
        if wait > wait_at_most {
            return Err(wait);
        }
        let jobs = u32::try_from(jobs).unwrap_or(u32::MAX);
        self.paid_until = paid_until + BURST * jobs / self.jobs_per_second;
        Ok(wait)
    }
}

impl Limiter {
    /// `jobs_per_second` is at least 1.
    pub(super) fn new(jobs_per_second: u32, wait_at_most: Duration) -> Limiter {
        let bucket = Mutex::new(Bucket { jobs_per_second, paid_until: Duration::ZERO });
        Limiter { created_at: Instant::now(), bucket, wait_at_most }
    }

    /// Returns how long `jobs` must wait before they are sent.
    ///
    /// # Errors
    /// SUBMIT_LIMITED, with a retry delay, if the wait would be too long.
    pub(super) fn reserve(&self, jobs: usize) -> Result<Duration, ClientError> {
        let now = self.created_at.elapsed() + BURST;
        let taken = self.bucket.lock().take(now, jobs, self.wait_at_most);
        taken.map_err(|wait| ClientError::NotDone(self.limit_error(wait)))
    }

    fn limit_error(&self, wait: Duration) -> RpcError {
        let limit = self.bucket.lock().jobs_per_second;
        let message = format!(
            "client rate limit of {limit} jobs/s exceeded: the submit would wait {wait:?}, and \
             the maximum wait is {:?}",
            self.wait_at_most
        );
        RpcError::not_applied(Reason::SubmitLimited, message).retry_after(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn bucket(jobs_per_second: u32) -> Bucket {
        Bucket { jobs_per_second, paid_until: Duration::ZERO }
    }

    #[test]
    fn burst_is_admitted_at_once_and_later_jobs_are_paced() {
        let mut bucket = bucket(10);
        let at = |ms| BURST + MS(ms);
        let waits: Vec<u128> = (0..13)
            .map(|_| bucket.take(at(0), 1, MS(500)).expect("the wait is within the limit").as_millis())
            .collect();
        assert_eq!(waits, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 100, 200]);
        assert_eq!(bucket.take(at(0), 1, MS(100)), Err(MS(300)), "the wait exceeds the limit");
        assert_eq!(bucket.take(at(250), 1, MS(100)), Ok(MS(50)), "a rejected submit uses no tokens");
        assert_eq!(bucket.take(at(60_000), 1, MS(0)), Ok(MS(0)), "an idle period allows only one burst");
        assert_eq!((0..100).filter(|_| bucket.take(at(60_000), 1, MS(0)).is_ok()).count(), 10);
    }

    #[test]
    fn admitted_jobs_never_exceed_the_rate_plus_one_burst() {
        for seed in 0..50 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut bucket = bucket(500);
            let (mut now, mut admitted) = (BURST, 0);
            while now < BURST + MS(10_000) {
                let jobs = random.usize(1..200);
                if let Ok(wait) = bucket.take(now, jobs, MS(100)) {
                    admitted += jobs;
                    let allowed = 500.0 * ((now + wait).as_secs_f64() + 1e-6) + 200.0;
                    assert!(
                        admitted as f64 <= allowed,
                        "seed {seed}: {admitted} jobs after {:?}",
                        now - BURST
                    );
                }
                now += MS(random.u64(0..50));
            }
            assert!(admitted > 4_000, "seed {seed}: only {admitted} jobs in ten seconds");
        }
    }

    #[test]
    fn submit_above_the_limit_is_rejected_with_a_retry_delay() {
        let limiter = Limiter::new(1, Duration::ZERO);
        limiter.reserve(5).expect("a batch is admitted whole");
        let error = limiter.reserve(1).expect_err("the bucket is empty");
        assert_eq!(error.reason(), Some(Reason::SubmitLimited));
        assert!(
            matches!(&error, ClientError::NotDone(rpc_error) if rpc_error.retry_after > Some(MS(2000))),
            "{error}"
        );
        assert!(error.to_string().contains("rate limit of 1 jobs/s"), "{error}");
    }
}
