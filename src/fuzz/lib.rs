//! The list of fuzz targets, which cover all code that parses untrusted input. See
//! `jepsen-style-tests/fuzz/README.md`.
//!
//! A target is a function that must return for any input. It fails if it panics or uses much more memory than
//! the input, and the state that the input creates, can justify. Each function lives beside the code that it
//! tests. `tests` replays and mutates the corpora in every `cargo test`; `jepsen-style-tests/fuzz` runs
//! coverage-guided fuzzing.

#[cfg(test)]
mod tests;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target and of its corpus file.
    pub name: &'static str,
    /// Runs the target. Returns the approximate bytes of rows that the state machine stored, or 0 if the
    /// target only parses.
    pub run: fn(&[u8]) -> usize,
}

/// Wraps a target that only parses its input and stores no rows.
macro_rules! reads {
    ($run:path) => {
        |data| {
            $run(data);
            0
        }
    };
}

/// Returns the targets of the enabled Cargo features.
pub fn targets() -> Vec<Target> {
    let mut targets = Vec::new();
    let mut add = |name, run: fn(&[u8]) -> usize| targets.push(Target { name, run });
    {
        use raftsman_state_machine::fuzz;
        add("entry", reads!(fuzz::entry));
        add("command", reads!(fuzz::command));
        add("reply", reads!(fuzz::reply));
        add("row", reads!(fuzz::row));
        add("key", reads!(fuzz::key));
        add("log", fuzz::log);
        add("history", fuzz::history);
        add("cron", reads!(raftsman_calendar::fuzz::cron));
    }
    {
        add("job", reads!(raftsman_protocol::fuzz::job));
        add("result", reads!(raftsman_protocol::fuzz::result));
        add("words", reads!(raftsman_protocol::fuzz::ids_and_times));
        add("fail_store", reads!(raftsman_connection::fuzz::fail_store));
    }
    {
        add("encoding", reads!(raftsman_storage::fuzz::encoding));
        add("manifest", reads!(raftsman_storage::fuzz::manifest));
        add("peer", reads!(raftsman_raft::fuzz::peer));
    }
    {
        add("snapshot", reads!(raftsman_storage::fuzz::snapshot));
        add("config", reads!(raftsman_jobtracker::config::fuzz::config));
        add("request", reads!(raftsman_api::fuzz::request));
        add("session", reads!(raftsman_api::fuzz::session));
        add("export", reads!(raftsman_api::fuzz::export));
        add("page", reads!(raftsman_api::fuzz::page));
        add("command_line", reads!(raftsman_cli::fuzz::command_line));
        add("job_file", reads!(raftsman_cli::job_files::fuzz::job_file));
        add("crontab", reads!(raftsman_import::crontab::fuzz::crontab));
        add("holidays", reads!(raftsman_import::holidays::fuzz::holidays));
    }
    targets
}

/// Runs one of [`targets`] on `data`.
///
/// # Panics
/// Panics if the target finds a bug or if no target has this name.
pub fn run(name: &str, data: &[u8]) {
    let target = targets().into_iter().find(|target| target.name == name);
    (target.unwrap_or_else(|| panic!("unknown fuzz target {name:?}")).run)(data);
}
