//! Code that several commands share: audit records, idempotency, job lookups and the scope check.

pub(super) mod approver_guard;
pub(super) mod audit_records;
mod bulk_audit;
pub(super) mod idempotency;
pub(super) mod job_lookup;
pub(super) mod planned_run;
pub(super) mod precondition;
mod scope_guard;
