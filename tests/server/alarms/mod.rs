//! Tests alarms and the delivery of their notifications.

mod causes;
mod chat_services;
mod delivery;
mod job_alarms;
mod local_alarms;
mod notification_targets;
mod proxy;
mod recovered;
mod run_reports;
mod slow_disk;
mod webhook;
