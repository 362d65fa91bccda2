//! Tests job sets, revisions and the overview of periodic jobs.

mod fixture;
mod job_sets;
mod overview;
mod revisions;
