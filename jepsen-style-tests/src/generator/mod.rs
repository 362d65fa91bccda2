//! Seeded generators for jobs, operations and the fault schedule.

pub(crate) mod answer;
pub(crate) mod schedule;
pub(crate) mod spec;
pub(crate) mod told;
