//! What the imports from other schedulers share: files of rows, typed cells, the fate of a row, the job that it becomes.
//!
//! Pure: texts and the time come in, jobs and reasons go out. What a row means says the module of its scheduler: `lts`, `xxl_job`,
//! `dkron`. Not here: who submits (`cli`).

mod cells;
mod expression;
mod fate;
mod quartz;
mod read;
mod reason;
mod shell;

use std::fmt;

pub use cells::Cells;
pub use expression::{Zone, cron, quartz, six_fields};
#[cfg(test)]
pub(crate) use fate::told;
pub use fate::{Carried, Entry, Fate, Grid, Plan};
pub use read::{
    BYTES_MAX, Dialect, Encoding, FileError, How, Part, Record, Shape, read, read_characters, snake,
};
pub use reason::{Note, OF_OTHERS, Reason};
pub use shell::{by_stdin, quoted};

/// The tables of a scheduler that hold jobs.
pub trait Tables: Clone + fmt::Display {
    const SHAPE: &'static Shape;
    /// A name of a table, as an example.
    const EXAMPLE: &'static str;

    /// The table of a file by its name, such as `2026-11-20_lts_wjq_trade.csv`; `None` if it names none.
    fn of_file(name: &str) -> Option<Self>;

    /// The table by its columns, where no name tells it.
    fn of_columns(_has: impl Fn(&str) -> bool) -> Option<Self> {
        None
    }

    /// True for a name of one of the scheduler's tables that hold no jobs, which come along when a whole folder is given.
    fn is_without_jobs(name: &str) -> bool;

    /// What it is called in messages.
    fn called(&self) -> String {
        self.to_string()
    }

    /// Columns without which a row would silently be another job.
    fn needs(&self) -> &'static [&'static str];

    /// Whether the columns that the table `has` show a version of the scheduler in which `column` did not exist yet.
    fn predates(&self, _column: &str, _has: impl Fn(&str) -> bool) -> bool {
        false
    }
}
