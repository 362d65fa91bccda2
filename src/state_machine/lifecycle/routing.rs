//! Decides which TaskTrackers may execute a run.
