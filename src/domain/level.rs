//! Feature levels, which enable changes to the behaviour of `apply` and to the contents of the log and the
//! tables.
//!
//! During a rolling upgrade, nodes of two releases apply the same log and compare digests. Everything that a
//! release adds is therefore gated by a level. The level is replicated state, so every node enables it at the
//! same log entry. A new cluster starts at the highest level that all of its nodes support. After an upgrade,
//! an operator raises the level once no node will be rolled back (docs/operations/upgrades.md). The level
//! never decreases.
//!
//! | Level | Enables |
//! |---|---|
//! | 1 | The behaviour of the first release |
//! | 2 | Request ids in envelopes: commands without a key of their own are applied once, even across leader changes. Introduced with data directory format 2 |
//! | 3 | `SetToken`: API tokens are replicated |
//! | 4 | Callers in envelopes, and `Note`: the audit log and its limits; the submitter and secret params of a job; alarm rules that the first release does not know |
//! | 5 | `Expire` purges adjacent jobs with range deletions |
//! | 6 | `Purge`: the leader looks up expired jobs, so replicas do not read the jobs that they purge |
//! | 7 | Extension blocks in commands and rows; scope checks; the alarm `token_expiry`; `Dismiss`, the dead-run table and queued retries; unchanged and audited replacements |
//! | 8 | `ApplyJobs` and `PruneJobs`: job sets; the description, owner, tags and notification policy of a job; revision history; run summaries; overrides of a trigger; `SetJobAlarms` and the alarms about jobs; `SetTarget` |
//! | 9 | Workflows, `Emit` and retries of chosen steps; shards and broadcasts; labels and sticky keys |
//! | 10 | `ChangeGate`: gates; debounce; `SetCalendar`: business calendars; the start, end and spread of periodic jobs; node groups take turns in a `Tick` |
//! | 11 | The size of finished runs is counted and limited; `Expire` purges log lines in bulk |
//! | 12 | Silences and routes of the alarms `slow_disk` and `backup_stale`; the audit actions of a restore and a recovery |
//! | 13 | Data, halts and deadlines cross nested workflows; conditional and optional steps; on-demand jobs; gates, calendars and renames in job sets; edits keep the progress of a schedule |
//! | 14 | Tokens with several roles; `ChangeScheduleSet`: pruning the schedules of an application |
//! | 15 | The alarms about blocked, late and skipped work; the queue of notifications; named approvers and their decisions; `finish_within`; the start and duration of runs with steps |
//! | 16 | `Checkpoint` and `Signal`: checkpoints, waits and signals; retries from the start; at-most-once runs; fixed delays |
//! | 17 to 21 | The rules in `src/state_machine/schema/level.rs` |

/// The level of the first release. Every log starts at this level.
pub const FIRST: u32 = 1;
/// An envelope may have a request id.
pub const DEDUP: u32 = 2;
/// `Command::SetToken` may be in the log.
pub const TOKENS: u32 = 3;
/// The caller in an envelope, `Command::Note`, the audit limits, and the submitter and secret params of a job may be
/// in the log.
pub const AUDIT: u32 = 4;
/// `Expire` purges jobs with range deletions.
pub const RANGE_PURGE: u32 = 5;
/// `Command::Purge` may be in the log.
pub const PURGE: u32 = 6;
/// Commands and rows may carry extension blocks.
pub const EXTENSIONS: u32 = 7;
/// Job sets, revision history, run summaries, alarms about jobs and stored notification targets may be in the log
/// and the tables.
pub const JOB_SETS: u32 = 8;
/// Workflows and routes may be in the log and the tables.
pub const WORKFLOWS: u32 = 9;
/// Gates, calendars and the other job fields of flow control may be in the log and the tables.
pub const GATES: u32 = 10;
/// If more timers are due than one `Tick` processes, the node groups take turns.
pub const FAIR_TIMERS: u32 = GATES;
/// Finished runs count their size, and `finished_bytes_max` may be set.
pub const HISTORY_BYTES: u32 = 11;
/// `Expire` purges the runs of all node groups as one batch, and their log lines with range deletions.
pub const BATCH_PURGE: u32 = HISTORY_BYTES;
/// The log may name the alarm rules `slow_disk` and `backup_stale`, and the audit log may name restores and recoveries.
pub const BACKUPS: u32 = 12;
/// The rules apply by which workflows, edits, job sets, gates and scopes work together, and the fields that came with them may be set.
pub const COMPOSITION: u32 = 13;
/// `Command::ChangeScheduleSet` may be in the log.
pub const SCHEDULE_SETS: u32 = 14;
/// The log may name the alarm rules about work that needs a person, and the fields that came with them may be set.
pub const HEALTH: u32 = 15;
/// Checkpoints, waits, signals, at-most-once runs and fixed delays may be in the log and the tables.
pub const CHECKPOINTS: u32 = 16;
/// Every JobTracker knows `dry_run` and the filters of open failures. It is the first level that consists of named rules.
pub const PLANS: u32 = 17;
/// Jobs may call URLs, and the rules and fields that came with them apply.
pub const URL_JOBS: u32 = 18;
/// The rules and fields of release 0.1.3 apply.
pub const V0_1_3: u32 = 19;
/// Task ids and request ids may have more than 64 characters.
pub const LONG_IDS: u32 = V0_1_3;
/// A job may have a secret payload.
pub const SECRET_PAYLOADS: u32 = V0_1_3;
/// The rules and fields of release 0.2.0 apply.
pub const V0_2_0: u32 = 20;
/// The rules and fields of release 0.3.0 apply.
pub const V0_3_0: u32 = 21;
/// The lowest level at which this release serves. A cluster below it raises its level first, so only `apply` and the readers of
/// stored data know the lower levels.
pub const FLOOR: u32 = V0_2_0;
/// The highest level that this release supports.
pub const NEWEST: u32 = V0_3_0;
