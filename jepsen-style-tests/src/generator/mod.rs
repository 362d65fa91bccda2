//! Seeded generators for jobs, operations and the fault schedule.

pub(crate) mod explicit_fault;
pub(crate) mod schedule;
pub(crate) mod spec;
