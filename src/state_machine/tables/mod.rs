//! The tables: write buffers over the base store, scans, transactions, the secondary index and the digest.

pub(crate) mod base_store;
pub(crate) mod bursts;
pub(crate) mod deleted_ranges;
pub(crate) mod digest;
pub(crate) mod job_log;
pub(crate) mod read_cache;
pub(crate) mod read_rows;
pub(crate) mod rebuild;
pub(crate) mod row_reader;
pub(crate) mod scan;
pub(crate) mod schedule_signs;
pub(crate) mod secondary_index;
pub(crate) mod state;
mod table_scans;
pub(crate) mod task_key_bounds;
pub(crate) mod transaction;
pub(crate) mod write_buffer;
pub(crate) mod write_set;
