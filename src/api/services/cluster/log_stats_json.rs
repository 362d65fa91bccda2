//! Converts the samples of a `Stats` command to JSON for the log export. `log_entry_json` describes the format.

use raftsman_state_machine::schema::command::{GroupSample, JobTrackerSample, Stats, TrackerSample};
use raftsman_state_machine::schema::stats::{Histogram, ProcessStats};
use serde_json::{Value, json};

pub(crate) fn stats(reported: &Stats) -> Value {
    json!({"stats": {
        "groups": reported.groups.iter().map(group).collect::<Vec<_>>(),
        "trackers": reported.trackers.iter().map(tracker).collect::<Vec<_>>(),
        "jobtrackers": reported.jobtrackers.iter().map(jobtracker).collect::<Vec<_>>(),
    }})
}

fn group(sample: &GroupSample) -> Value {
    json!({
        "node_group": sample.node_group.to_string(), "waiting": sample.waiting, "ready": sample.ready,
        "executing": sample.executing, "oldest_ready_ms": sample.oldest_ready.get(), "wait": histogram(&sample.wait),
        "run": histogram(&sample.run), "cron_lateness": histogram(&sample.cron_lateness),
    })
}

fn histogram(durations: &Histogram) -> Value {
    let quantile = |percent| durations.quantile(percent).map(|duration| duration.get());
    json!({"count": durations.count(), "p50_ms": quantile(50), "p90_ms": quantile(90), "p99_ms": quantile(99)})
}

fn tracker(sample: &TrackerSample) -> Value {
    let reported = &sample.stats;
    json!({
        "minute": sample.minute.to_string(), "node_group": sample.node_group.to_string(),
        "identity": sample.identity.to_string(), "exe_success": reported.exe_success, "exe_failed": reported.exe_failed,
        "exe_later": reported.exe_later, "exe_exception": reported.exe_exception,
        "running_time_ms": reported.running_time.get(), "fail_store_bytes": reported.fail_store_bytes,
        "running": reported.running, "slots": reported.slots, "process": process(&reported.process),
    })
}

fn jobtracker(sample: &JobTrackerSample) -> Value {
    let reported = &sample.stats;
    json!({
        "name": sample.name.to_string(), "memtable_bytes": reported.memtable_bytes,
        "block_cache_bytes": reported.block_cache_bytes, "sst_bytes": reported.sst_bytes,
        "pending_compaction_bytes": reported.pending_compaction_bytes, "apply_lag": reported.apply_lag,
        "process": process(&reported.process),
    })
}

fn process(sample: &ProcessStats) -> Value {
    json!({
        "memory_bytes": sample.memory_bytes, "cpu_ms": sample.cpu.get(), "threads": sample.threads, "tasks": sample.tasks,
        "open_files": sample.open_files,
    })
}
