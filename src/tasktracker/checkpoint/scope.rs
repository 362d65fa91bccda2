//! The `once` whose function is being polled, and whether a stop has interrupted it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

tokio::task_local! {
    static CURRENT: Arc<OnceScope>;
}

/// What a stop request means for a `once` or a `save`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A stop request rejects the call.
    Progress,
    /// The call also runs after a stop request.
    Cleanup,
}

impl Purpose {
    /// The calls inside the function of a cleanup `once` are cleanup too.
    pub(super) fn inherited() -> Purpose {
        OnceScope::current().map_or(Purpose::Progress, |scope| scope.purpose)
    }
}

#[derive(Debug)]
pub(crate) struct OnceScope {
    name: String,
    purpose: Purpose,
    is_interrupted: AtomicBool,
    outer: Option<Arc<OnceScope>>,
}

impl OnceScope {
    pub(super) fn new(name: &str, purpose: Purpose) -> Arc<OnceScope> {
        let outer = OnceScope::current();
        Arc::new(OnceScope { name: name.into(), purpose, is_interrupted: AtomicBool::new(false), outer })
    }

    pub(crate) fn current() -> Option<Arc<OnceScope>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    pub(super) fn current_name() -> Option<String> {
        CURRENT.try_with(|scope| scope.name.clone()).ok()
    }

    /// Records that the calling function, and those of the `once` calls around it, may leave their work unfinished.
    pub(crate) fn interrupt_current() {
        for scope in std::iter::successors(OnceScope::current(), |scope| scope.outer.clone()) {
            scope.is_interrupted.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn enter<F: Future>(self: Arc<OnceScope>, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }
}
