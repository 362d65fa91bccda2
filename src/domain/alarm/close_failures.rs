//! The policy that decides what closes the failures of a schedule.

use serde::{Deserialize, Serialize};

/// What closes the failures of a cron or repeat job.
// Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CloseFailures {
    /// A failure stays open until a retry or a backfill does its work, or a person dismisses it.
    #[default]
    Manually,
    /// The success of a scheduled run also closes the failures of earlier scheduled runs, unless their outcome is unknown.
    OnSuccess,
}
