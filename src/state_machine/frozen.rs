//! Compiles the frozen folders without the others, so that a call from `apply` to a view fails the build.
//!
//! The test of the layers sees only paths. The views also add methods to the tables and rows, which only the compiler can follow.
//! `make lint` and plain `cargo test` build this target.

#![allow(warnings, reason = "the library checks the lints, and most of the code has no caller here")]

mod apply;
mod collections;
mod index;
mod lifecycle;
mod retention;
mod rules;
mod schema;
mod tables;
mod threshold;

use rules::job_view::JobState;
use rules::resolution::Resolution;
use rules::runs::{Order, RunState, RunView};
use schema::command::Command;
use schema::key::Key;
use schema::reply::Reply;
use tables::base_store::BaseError;
use tables::read_rows::ReadRows;
use tables::row_reader::Rows;
