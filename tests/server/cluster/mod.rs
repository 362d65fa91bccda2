//! Tests membership, upgrades, snapshots and the recovery from failures.

mod admin_idempotency;
mod corruption;
mod interrupted_operations;
mod log_export;
mod membership;
mod network;
mod outbox_terms;
mod snapshots;
mod unfit_members;
mod upgrade;
