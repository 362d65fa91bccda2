//! `raftsman planted-bugs`: lists the planted bugs of a test build, for the tools that try to detect them.

use std::io::{self, Write};

use serde_json::json;

use super::common::failure::CommandResult;
use super::common::output::print_stderr;
use crate::fault_injection::planted::{ALL, BugInfo, chosen};

pub(super) fn list() -> CommandResult {
    let mut out = io::stdout().lock();
    for BugInfo { name, guarantee, lts, suite, checker, description, .. } in ALL {
        let lts: Vec<&str> = lts.split_whitespace().collect();
        let line = json!({
            "name": name, "promise": guarantee, "lts": lts, "lane": suite.as_str(), "checker": checker, "breaks": description,
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}

/// Prints a notice at startup, so that this process cannot be mistaken for a production build.
pub(super) fn print_notice() {
    match chosen() {
        Some(planting) => print_stderr(format!("PLANTED BUG {}: {}", planting.name, planting.description)),
        None => print_stderr("this build supports planted bugs; none is enabled in this process"),
    }
}
