//! Enables the failpoints named in `FAILPOINTS`, and lists them for `raftsman failpoints`.

use std::io::{self, Write};
use std::process;

use fail::FailScenario;
use raftsman_fault_injection::failpoint::{FAILPOINTS, set_handler};
use serde_json::json;

use super::common::failure::CommandResult;
use super::common::output::print_stderr;

/// Enables failpoints from the environment. From then on, a panic in any task aborts the process.
pub(super) fn arm() -> FailScenario<'static> {
    std::panic::set_hook(Box::new(|panic| {
        raftsman_platform::log_queue::flush();
        print_stderr(format!("PANIC {panic}"));
        process::abort();
    }));
    set_handler(|name| fail::fail_point!(name));
    FailScenario::setup()
}

pub(super) fn list() -> CommandResult {
    let mut out = io::stdout().lock();
    for (name, location) in FAILPOINTS {
        writeln!(out, "{}", json!({ "name": name, "place": location }))?;
    }
    Ok(())
}
