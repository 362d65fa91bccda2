//! Tests the kit and the runner.

mod library;
mod runner;

use raftsman_test_kit::wait;

/// Waits until a process that need not be a child of this one has exited. A zombie has an empty command line.
fn wait_until_gone(id: &str) {
    let path = format!("/proc/{}/cmdline", id.trim().parse::<u32>().expect("a process id is a number"));
    wait::until("the process to exit", || std::fs::read(&path).unwrap_or_default().is_empty());
}
