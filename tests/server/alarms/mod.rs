//! Tests alarms and the delivery of their notifications.

mod delivery;
mod job_alarms;
mod notification_targets;
mod slow_disk;
mod webhook;
