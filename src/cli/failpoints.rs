//! Enables the failpoints named in `FAILPOINTS`, and lists them for `raftsman failpoints`.

use std::io::{self, Write};
use std::process;

use fail::FailScenario;
use serde_json::json;

use super::failure::Outcome;
use super::output::say;
use crate::failpoint::PLACES;

/// Enables failpoints from the environment. From then on, a panic in any task aborts the process.
pub(super) fn arm() -> FailScenario<'static> {
    std::panic::set_hook(Box::new(|panic| {
        say(format!("PANIC {panic}"));
        process::abort();
    }));
    FailScenario::setup()
}

pub(super) fn list() -> Outcome {
    let mut out = io::stdout().lock();
    for (name, place) in PLACES {
        writeln!(out, "{}", json!({ "name": name, "place": place }))?;
    }
    Ok(())
}
