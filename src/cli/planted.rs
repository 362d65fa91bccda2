//! `raftsman planted-bugs`: lists the planted bugs of a test build, for the tools that try to detect them.

use std::io::{self, Write};

use serde_json::json;

use super::failure::Outcome;
use super::output::say;
use crate::planted::{ALL, Planting, chosen};

pub(super) fn list() -> Outcome {
    let mut out = io::stdout().lock();
    for Planting { name, promise, lts, lane, checker, breaks, .. } in ALL {
        let lts: Vec<&str> = lts.split_whitespace().collect();
        let line = json!({
            "name": name, "promise": promise, "lts": lts, "lane": lane.as_str(), "checker": checker, "breaks": breaks,
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}

/// Prints a notice at startup, so that this process cannot be mistaken for a production build.
pub(super) fn tell() {
    match chosen() {
        Some(planting) => say(format!("PLANTED BUG {}: {}", planting.name, planting.breaks)),
        None => say("this build supports planted bugs; none is enabled in this process"),
    }
}
