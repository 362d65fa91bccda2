//! Tests the `raftsman` binary through its output and exit code. Each test starts its own processes on ports
//! that the operating system assigns.

mod alarms;
mod arguments;
mod backups;
mod calendars;
mod configuration;
mod dev;
mod documented_commands;
mod fail_store;
mod gates;
#[cfg(target_os = "linux")]
mod hanging_disk;
mod http_requests;
mod http_tasktracker;
mod imports;
mod incidents;
mod job_files;
mod jobs;
mod logs;
mod output;
mod pauses;
mod problems;
mod secrets;
mod shell_runner;
mod single_node;
mod support;
mod workflows;
