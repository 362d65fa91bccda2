//! The feature level: which changes in what `apply` does, and in what the log and the tables hold, are switched on.
//!
//! While a cluster is upgraded, nodes of two releases apply the same log and compare digests. So what a release adds hangs on a
//! level, which is a row like any other: every node switches it on at the same entry. A new cluster begins at the highest that all of
//! its nodes know; after an upgrade an operator raises it when no node will go back (docs/operations/cluster.md). It never falls.
//!
//! | level | since it | what it switches on |
//! |---|---|---|
//! | 1 | the first release | |
//! | 2 | data directories of format 2 | `Once`: acts that carry no key of their own are done once, whoever leads |
//! | 3 | the release with tokens | `SetToken`: who may call is in the log |
//! | 4 | the release with an audit | `By`: who wanted an act is in the log, and `Note` what no other command does; the limits of the audit; who submitted a job, and its secret params; alarms that the first release does not know |
//! | 5 | the release that forgets in ranges | `Expire` takes jobs away together that lie side by side |
//! | 6 | the release whose leader looks for what is old | `Forget`: replicas do not read the jobs that they forget |
//! | 7 | the release with extension blocks | Extension blocks in commands and rows; `Guarded`: scope checks; the alarm `token_expiry`; `Dismiss`, the dead-run table and queued retries; unchanged and audited replacements |

/// The level of a cluster that the first release made, and where every log begins.
pub const FIRST: u32 = 1;
/// `Command::Once` may be in the log.
pub const ONCE: u32 = 2;
/// `Command::SetToken` may be in the log.
pub const TOKENS: u32 = 3;
/// `Command::By` and `Command::Note` may be in the log, the limits of the audit, who submitted a job, and its secret params.
pub const AUDIT: u32 = 4;
/// `Expire` forgets jobs in ranges.
pub const TOGETHER: u32 = 5;
/// `Command::Forget` may be in the log.
pub const FORGET: u32 = 6;
/// Commands and rows may carry extension blocks.
pub const EXTENSIONS: u32 = 7;
/// The highest that this release knows.
pub const NEWEST: u32 = 7;
