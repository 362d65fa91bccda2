//! Tests of the checker itself, which show that every rule can detect a violation.

mod fake_cluster;
mod mutations;
mod random_mutations;
mod read_mutations;
mod reply_json;
mod scenarios;
mod worker_mutations;
