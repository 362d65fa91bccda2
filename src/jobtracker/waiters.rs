//! Wakes the requests that are waiting for a job. Each node wakes its own waiters when it applies an entry
//! that ends the job or one of its runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use raftsman_domain::JobId;
use raftsman_state_machine::{Applied, Effect};
use tokio::sync::oneshot;

#[derive(Debug, Default)]
pub(super) struct Waiters {
    waiting: Mutex<Waiting>,
    /// The number of watched jobs. Without waiters, applying an entry costs only one atomic load.
    count: AtomicUsize,
}

#[derive(Debug, Default)]
struct Waiting {
    jobs: BTreeMap<JobId, BTreeMap<u64, oneshot::Sender<()>>>,
    next_number: u64,
}

/// A registered wait for a job. Dropping it removes the registration.
#[derive(Debug)]
pub struct JobWatcher {
    waiters: Arc<Waiters>,
    job: JobId,
    number: u64,
    changed: oneshot::Receiver<()>,
}

impl JobWatcher {
    /// Resolves once the job or one of its runs has ended since this watcher was created.
    pub async fn changed(&mut self) {
        // The sender is dropped only after it has sent.
        let _ = (&mut self.changed).await;
    }
}

impl Drop for JobWatcher {
    fn drop(&mut self) {
        self.waiters.remove(self.job, self.number);
    }
}

impl Waiters {
    pub(super) fn watch(self: &Arc<Waiters>, job: JobId) -> JobWatcher {
        let (sender, changed) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        let number = waiting.next_number;
        waiting.next_number += 1;
        waiting.jobs.entry(job).or_default().insert(number, sender);
        self.count.store(waiting.jobs.len(), Ordering::Release);
        JobWatcher { waiters: Arc::clone(self), job, number, changed }
    }

    fn remove(&self, job: JobId, number: u64) {
        let mut waiting = self.waiting.lock();
        if let Some(of_job) = waiting.jobs.get_mut(&job) {
            of_job.remove(&number);
            if of_job.is_empty() {
                waiting.jobs.remove(&job);
            }
        }
        self.count.store(waiting.jobs.len(), Ordering::Release);
    }

    pub(super) fn applied(&self, applied: &Applied) {
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let mut waiting = self.waiting.lock();
        for effect in &applied.effects {
            if let Effect::Finished(run) = effect {
                for waiter in waiting.jobs.remove(&run.job).unwrap_or_default().into_values() {
                    // The waiter may have gone away.
                    let _ = waiter.send(());
                }
            }
        }
        self.count.store(waiting.jobs.len(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use raftsman_domain::RunId;

    use super::*;

    #[test]
    fn watcher_wakes_only_for_its_job_and_is_removed_on_drop() {
        let waiters = Arc::new(Waiters::default());
        let ended = |job: u64| Applied {
            index: 1,
            replies: Vec::new(),
            effects: vec![Effect::Finished(RunId { job: JobId::from_u64(job), number: 0 })],
        };
        let (mut first, second) = (waiters.watch(JobId::from_u64(7)), waiters.watch(JobId::from_u64(7)));
        waiters.applied(&ended(8));
        assert!(first.changed().now_or_never().is_none());
        waiters.applied(&ended(7));
        assert!(first.changed().now_or_never().is_some());
        drop((first, second));
        drop(waiters.watch(JobId::from_u64(9)));
        assert!(waiters.waiting.lock().jobs.is_empty(), "dropped watchers must be removed");
        assert_eq!(waiters.count.load(Ordering::Relaxed), 0);
    }
}
