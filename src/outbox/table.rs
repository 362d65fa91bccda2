//! The statements that the drain needs from a database.
//!
//! Each is one autocommit statement. Reads take no locks, and writes lock only the committed rows that they name by primary
//! key, so none of them waits for a transaction of the application or makes one wait.

use std::error::Error;
use std::io;

use async_trait::async_trait;
use raftsman_domain::Millis;
use raftsman_net::tls;
use raftsman_state_machine::schema::outbox::OutboxRowId;

/// The rows of one read or write. From 1,000 values on, MariaDB turns a list into a subquery, which may scan the table.
pub(crate) const PAGE_ROWS: usize = 500;
/// The rows that one scan lists, whose sequence numbers take 800 KB.
pub(crate) const SCAN_ROWS: usize = 100_000;
/// A larger job is read on its own, which bounds a page at 8 MiB.
pub(crate) const INLINE_BYTES_MAX: usize = 16 << 10;
/// The rows that a survey examines, so that a long backlog does not make it slow. Rejected rows are among the first.
pub(crate) const SURVEY_ROWS: usize = 10_000;

/// An id that no row has.
pub(crate) const NO_ROW: OutboxRowId = OutboxRowId { sequence: i64::MAX as u64, random: [u8::MAX; 16] };

/// A failure to reach or use a database. Its text never contains the URL, which has the password.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct DatabaseError {
    pub(crate) text: String,
    /// Whether this side broke off the handshake with MySQL, which counts that against the host.
    pub(crate) is_aborted_handshake: bool,
}

impl DatabaseError {
    pub(crate) fn new(text: impl Into<String>) -> DatabaseError {
        DatabaseError { text: text.into(), is_aborted_handshake: false }
    }

    /// Joins the messages of an error and of its causes, some of which repeat each other.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> DatabaseError {
        let mut text = error.to_string();
        for cause in causes(error).map(ToString::to_string) {
            if !text.contains(&cause) {
                text = format!("{text}: {cause}");
            }
        }
        DatabaseError::new(text)
    }

    /// Describes a failed TLS handshake, or returns `None` for any other error.
    pub(crate) fn of_tls(error: &(dyn Error + 'static)) -> Option<DatabaseError> {
        use rustls::CertificateError::{BadSignature, NotValidForNameContext, Other, UnknownIssuer};

        let error = causes(error).find_map(|cause| cause.downcast_ref::<io::Error>())?;
        let fix = match error.get_ref()?.downcast_ref::<rustls::Error>()? {
            rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
                " in the URL's parameter sslrootcert"
            }
            rustls::Error::InvalidCertificate(NotValidForNameContext { .. }) => {
                "; to skip the check of the name, use sslmode=verify-ca with sslrootcert"
            }
            rustls::Error::InvalidCertificate(Other(_)) => {
                "; use one that a CA has issued or, with PostgreSQL, name it in the URL's parameter sslrootcert"
            }
            _ => "",
        };
        Some(DatabaseError::new(format!(
            "TLS with the database failed: {}{fix}",
            tls::describe_handshake_error(error)
        )))
    }

    pub(crate) fn missing_table() -> DatabaseError {
        DatabaseError::new(
            "the outbox's tables do not exist in the database or in the user's search path; create them with the output of \
             `raftsman outbox schema`",
        )
    }

    pub(crate) fn read_only() -> DatabaseError {
        DatabaseError::new("the database is read-only; connect to the primary")
    }
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| cause.source())
}

/// Selects the rows that wait to be submitted.
pub(crate) struct Waiting<'a> {
    /// No row waits unless this cluster has the claim.
    pub(crate) cluster: &'a str,
    /// The rows that are marked with these node groups do not wait.
    pub(crate) delayed_groups: Vec<String>,
    /// A rejected row waits again if it is marked with another scope, and is younger than `retry_window`.
    pub(crate) scope: &'a str,
    pub(crate) retry_window: Millis,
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
    /// The rows that were examined, up to [`SURVEY_ROWS`].
    pub(crate) examined: u64,
    pub(crate) rejected: u64,
    pub(crate) first_rejected: Option<u64>,
}

/// A connection to the tables of an outbox. The methods that change rows return how many they changed.
#[async_trait]
pub(crate) trait Table: Send {
    /// Fails if a row that the application commits might not be seen, although every statement succeeds.
    async fn check(&mut self) -> Result<(), DatabaseError>;

    /// Returns the cluster that has the claim.
    async fn claim(&mut self) -> Result<Option<String>, DatabaseError>;

    async fn claim_if_free(&mut self, cluster: &str) -> Result<(), DatabaseError>;

    async fn move_claim(&mut self, cluster: &str) -> Result<(), DatabaseError>;

    /// Returns the sequence numbers of the first [`SCAN_ROWS`] waiting rows, in order.
    async fn scan(&mut self, waiting: &Waiting<'_>) -> Result<Vec<u64>, DatabaseError>;

    /// Returns those of these rows that still wait, in order.
    async fn read(
        &mut self,
        waiting: &Waiting<'_>,
        sequences: &[u64],
    ) -> Result<Vec<WaitingRow>, DatabaseError>;

    /// Returns the job of a row, unless it has been deleted or its size has changed.
    async fn read_job(&mut self, row: &WaitingRow) -> Result<Option<Vec<u8>>, DatabaseError>;

    async fn delete(&mut self, rows: &[OutboxRowId]) -> Result<u64, DatabaseError>;

    /// Sets the error of rows. If the scope has rejected them, it also marks them with that scope, in `delayed_group`.
    async fn reject(
        &mut self,
        rows: &[OutboxRowId],
        error: &str,
        scope: Option<&str>,
    ) -> Result<u64, DatabaseError>;

    /// Marks rows with their node group, so that scans can pass over them while the group is delayed. It clears their error.
    async fn delay(&mut self, rows: &[OutboxRowId], group: &str) -> Result<u64, DatabaseError>;

    async fn survey(&mut self) -> Result<Counts, DatabaseError>;

    /// Returns the start of a row's error.
    async fn error_of(&mut self, sequence: u64) -> Result<Option<String>, DatabaseError>;

    /// Ends a statement that may still wait in the server.
    async fn cancel(&mut self);

    async fn close(self: Box<Self>);
}

pub(crate) fn row_id(sequence: u64, random: &[u8]) -> Result<OutboxRowId, DatabaseError> {
    let wrong = |_| {
        DatabaseError::new(
            "the column id does not have 16 bytes; compare the table with `raftsman outbox schema`",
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
