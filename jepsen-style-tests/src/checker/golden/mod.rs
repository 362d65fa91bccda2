//! Tests of the checker itself, which show that every rule can detect a violation.

mod late_lies;
mod lies;
mod random_lies;
mod stories;
mod world;
mod written;
