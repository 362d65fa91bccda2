//! Enables planted bugs and failpoints in this process, because `jst` also serves as the TaskTracker of a
//! test run. It does nothing without the `planted-bugs` and `failpoints` features.

/// Keeps the failpoints enabled. It must be held until the process exits.
pub(crate) struct InjectionGuard {
    #[cfg(feature = "failpoints")]
    _failpoints: fail::FailScenario<'static>,
}

/// Enables the faults that the environment selects for this process.
#[cfg(feature = "failpoints")]
pub(crate) fn arm() -> InjectionGuard {
    tell_the_bug();
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("PANIC {panic}");
        std::process::abort();
    }));
    InjectionGuard { _failpoints: fail::FailScenario::setup() }
}

/// Enables the faults that the environment selects for this process.
#[cfg(not(feature = "failpoints"))]
pub(crate) fn arm() -> InjectionGuard {
    tell_the_bug();
    InjectionGuard {}
}

#[cfg(feature = "planted-bugs")]
fn tell_the_bug() {
    if let Some(planting) = raftsman::fault_injection::planted::chosen() {
        eprintln!("PLANTED BUG {}: {}", planting.name, planting.description);
    }
}

#[cfg(not(feature = "planted-bugs"))]
fn tell_the_bug() {}
