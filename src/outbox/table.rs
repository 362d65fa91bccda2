//! The statements that the drain needs from a database.
//!
//! Each is one autocommit statement. Reads take no locks, and writes lock only the committed rows that they name by primary
//! key, so none of them waits for a transaction of the application or makes one wait.

use std::error::Error;

use raftsman_domain::Millis;
use raftsman_state_machine::schema::outbox::OutboxRowId;

/// The rows of one read or write. From 1,000 values on, MariaDB turns a list into a subquery, which may scan the table.
pub(crate) const PAGE_ROWS: usize = 500;
/// A larger job is read on its own, which bounds a page at 8 MiB.
pub(crate) const INLINE_BYTES_MAX: usize = 16 << 10;
/// The rows that a survey examines, so that a long backlog does not make it slow. Rejected rows are among the first.
pub(crate) const SURVEY_ROWS: usize = 10_000;

/// A failure to reach or use a database. Its text never contains the URL, which has the password.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DatabaseError(pub(crate) String);

impl DatabaseError {
    /// Joins the messages of an error and of its causes, some of which repeat each other.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> DatabaseError {
        let mut text = error.to_string();
        for cause in std::iter::successors(error.source(), |&cause| cause.source()).map(ToString::to_string) {
            if !text.contains(&cause) {
                text = format!("{text}: {cause}");
            }
        }
        if text.contains("UnknownIssuer") {
            text += "; name the file of the server's CA in the URL's parameter sslrootcert";
        }
        DatabaseError(text)
    }

    pub(crate) fn missing_table() -> DatabaseError {
        DatabaseError(
            "the outbox's tables do not exist; create them with the output of `raftsman outbox schema`"
                .into(),
        )
    }
}

/// A row that waits to be submitted.
#[derive(Debug)]
pub(crate) struct WaitingRow {
    pub(crate) id: OutboxRowId,
    pub(crate) job_bytes: usize,
    /// `None` if the job is larger than [`INLINE_BYTES_MAX`].
    pub(crate) job: Option<Vec<u8>>,
}

/// The result of [`Table::survey`].
#[derive(Debug)]
pub(crate) struct Counts {
    pub(crate) lag: Millis,
    pub(crate) rejected: u64,
    pub(crate) first_rejected: Option<u64>,
}

/// A connection to the tables of an outbox. The methods that change rows return how many they changed.
pub(crate) trait Table: Send {
    /// Returns the cluster that has the claim.
    fn claim(&mut self) -> impl Future<Output = Result<Option<String>, DatabaseError>> + Send;

    fn claim_if_free(&mut self, cluster: &str) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    fn move_claim(&mut self, cluster: &str) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    /// Returns the first [`PAGE_ROWS`] rows that are neither rejected nor marked with a delayed group. It returns nothing
    /// unless `cluster` has the claim. Rows commit out of order, so every read starts at the beginning of the table.
    fn read(
        &mut self,
        cluster: &str,
        delayed_groups: &[String],
    ) -> impl Future<Output = Result<Vec<WaitingRow>, DatabaseError>> + Send;

    /// Returns the job of a row, unless it has been deleted or its size has changed.
    fn read_job(
        &mut self,
        row: &WaitingRow,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, DatabaseError>> + Send;

    fn delete(&mut self, rows: &[OutboxRowId]) -> impl Future<Output = Result<u64, DatabaseError>> + Send;

    fn reject(
        &mut self,
        rows: &[OutboxRowId],
        error: &str,
    ) -> impl Future<Output = Result<u64, DatabaseError>> + Send;

    /// Marks rows with their node group, so that reads can pass over them while the group is delayed.
    fn delay(
        &mut self,
        rows: &[OutboxRowId],
        group: &str,
    ) -> impl Future<Output = Result<u64, DatabaseError>> + Send;

    fn survey(&mut self) -> impl Future<Output = Result<Counts, DatabaseError>> + Send;

    /// Returns the start of a row's error.
    fn error_of(
        &mut self,
        sequence: u64,
    ) -> impl Future<Output = Result<Option<String>, DatabaseError>> + Send;

    /// Ends the connection, and any statement that still waits in the server.
    fn close(self) -> impl Future<Output = ()> + Send;
}

pub(crate) fn row_id(sequence: u64, random: &[u8]) -> Result<OutboxRowId, DatabaseError> {
    let wrong = |_| {
        DatabaseError(
            "the column id does not have 16 bytes; compare the table with `raftsman outbox schema`".into(),
        )
    };
    Ok(OutboxRowId { sequence, random: random.try_into().map_err(wrong)? })
}

/// Escapes everything but printable ASCII, because a database with another encoding would fail the statement.
pub(crate) fn ascii(text: &str) -> String {
    let escape =
        |c: char| if matches!(c, ' '..='~') { c.to_string() } else { c.escape_default().to_string() };
    text.chars().map(escape).collect()
}
