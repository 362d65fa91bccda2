//! Turns each committed row of an application's outbox table into exactly one submit, and deletes the row.
//!
//! ```text
//! table --read--> drain ----Submit----> log      the jobs and the ids of their rows, in one command
//! table <-delete- drain                          after the commit
//!                 drain -ConfirmOutbox-> log     after the deletion; the ids can now expire
//! ```
//!
//! `supervisor` reads the `source` of the URL, and runs a `drain` of the `backlog` while this node is the leader. `table` lists the
//! statements that a database must provide, and `postgres` and `mysql` implement them. `database` parses a URL and connects, and
//! `tls` verifies the server. `api::outbox` validates and submits the jobs.

mod backlog;
mod database;
mod drain;
mod mysql;
mod postgres;
mod source;
mod supervisor;
mod table;
mod tls;

pub use database::Database;
pub use supervisor::start;
pub use table::DatabaseError;

/// The statements that create the tables in PostgreSQL.
pub const POSTGRES_SCHEMA: &str = include_str!("postgres.sql");
/// The statements that create the tables in MySQL and MariaDB.
pub const MYSQL_SCHEMA: &str = include_str!("mysql.sql");
/// What all development clusters write into a claim, instead of their id.
pub const DEVELOPMENT_CLAIM: &str = "dev";
