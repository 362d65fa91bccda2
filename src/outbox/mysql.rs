//! The outbox in MySQL and MariaDB. Statements are not prepared: each has other rows, and all values are numbers or
//! hexadecimal literals, which need no escaping.

use async_trait::async_trait;
use mysql_async::prelude::{FromRow, Queryable as _};
use mysql_async::{Conn, DriverError, Opts, OptsBuilder, Row, from_row_opt};
use raftsman_domain::Millis;
use raftsman_state_machine::schema::outbox::OutboxRowId;

use crate::database::{CLOSE_TIMEOUT, is_loopback};
use crate::table::{
    Counts, DatabaseError, INLINE_BYTES_MAX, SCAN_ROWS, SURVEY_ROWS, Table, Waiting, WaitingRow, row_id,
};
use crate::tls::{self, Verification};

/// The server's defaults may replace characters, read uncommitted rows, lock the gaps into which the application inserts, or
/// never commit. The waits end before the client gives up, so that no statement is left behind.
const SESSION: [&str; 3] = [
    "SET NAMES utf8mb4",
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET SESSION autocommit = 1, innodb_lock_wait_timeout = 5, lock_wait_timeout = 5",
];
/// The optimizer would scan a small table, and then wait for every row that an open transaction has inserted.
const BY_PRIMARY_KEY: &str = "raftsman_outbox FORCE INDEX (PRIMARY)";
const NO_SUCH_TABLE: u16 = 1146;

pub(crate) struct MySql(Conn);

pub(crate) fn is_local(options: &Opts) -> bool {
    options.socket().is_some() || is_loopback(options.ip_or_hostname())
}

impl MySql {
    pub(crate) async fn connect(
        options: &Opts,
        verification: Option<&Verification>,
    ) -> Result<MySql, DatabaseError> {
        // The driver would otherwise leave a tunnel for the socket of whichever server runs on this host.
        let mut options = OptsBuilder::from_opts(options.clone()).prefer_socket(false).init(SESSION.to_vec());
        if let Some(verification) = verification {
            options = options.ssl_opts(tls::mysql_options(verification)?);
        }
        Ok(MySql(Conn::new(options).await?))
    }

    async fn select<T: FromRow>(&mut self, sql: String) -> Result<Vec<T>, DatabaseError> {
        // The driver's error would quote the row, and with it the secrets of a job.
        let wrong = |_| {
            DatabaseError::new(
                "a column has an unexpected type; compare the tables with `raftsman outbox schema`",
            )
        };
        self.0.query::<Row, _>(sql).await?.into_iter().map(|row| from_row_opt(row).map_err(wrong)).collect()
    }

    async fn execute(&mut self, sql: String) -> Result<u64, DatabaseError> {
        self.0.query_drop(sql).await?;
        Ok(self.0.affected_rows())
    }

    async fn insert_claim(&mut self, cluster: &str, on_duplicate: &str) -> Result<(), DatabaseError> {
        let sql = format!(
            "INSERT INTO raftsman_outbox_claim (cluster_id) VALUES ({}) ON DUPLICATE KEY UPDATE {on_duplicate}",
            hex(cluster)
        );
        self.execute(sql).await.map(drop)
    }
}

#[async_trait]
impl Table for MySql {
    async fn check(&mut self) -> Result<(), DatabaseError> {
        // These are numbers or words, depending on the server.
        let sql = "SELECT CAST(@@read_only AS CHAR), CAST(@@innodb_read_only AS CHAR)";
        let (server, engine): (String, String) = self.select(sql.into()).await?.pop().unwrap_or_default();
        let is_writable = [server, engine].iter().all(|value| value == "0" || value == "OFF");
        if is_writable { Ok(()) } else { Err(DatabaseError::read_only()) }
    }

    async fn claim(&mut self) -> Result<Option<String>, DatabaseError> {
        Ok(self.select("SELECT cluster_id FROM raftsman_outbox_claim".into()).await?.pop())
    }

    async fn claim_if_free(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, "id = id").await
    }

    async fn move_claim(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, &format!("cluster_id = {}", hex(cluster))).await
    }

    async fn scan(&mut self, waiting: &Waiting<'_>) -> Result<Vec<u64>, DatabaseError> {
        self.select(format!(
            "SELECT seq FROM raftsman_outbox WHERE {} ORDER BY seq LIMIT {SCAN_ROWS}",
            condition(waiting)
        ))
        .await
    }

    async fn read(
        &mut self,
        waiting: &Waiting<'_>,
        sequences: &[u64],
    ) -> Result<Vec<WaitingRow>, DatabaseError> {
        let sql = format!(
            "SELECT seq, id, LENGTH(job), IF(LENGTH(job) <= {INLINE_BYTES_MAX}, job, NULL)
             FROM {BY_PRIMARY_KEY} WHERE seq IN ({}) AND {} ORDER BY seq LIMIT {}",
            Vec::from_iter(sequences.iter().map(u64::to_string)).join(","),
            condition(waiting),
            sequences.len()
        );
        let rows = self.select::<(u64, Vec<u8>, usize, Option<Vec<u8>>)>(sql).await?;
        rows.into_iter()
            .map(|(sequence, id, job_bytes, job)| {
                Ok(WaitingRow { id: row_id(sequence, &id)?, job_bytes, job })
            })
            .collect()
    }

    async fn read_job(&mut self, row: &WaitingRow) -> Result<Option<Vec<u8>>, DatabaseError> {
        let sql = format!(
            "SELECT job FROM raftsman_outbox WHERE {} AND LENGTH(job) = {}",
            these(&[row.id]),
            row.job_bytes
        );
        Ok(self.select(sql).await?.pop())
    }

    async fn delete(&mut self, rows: &[OutboxRowId]) -> Result<u64, DatabaseError> {
        // Only the syntax for several tables accepts an index hint.
        self.execute(format!("DELETE raftsman_outbox FROM {BY_PRIMARY_KEY} WHERE {}", these(rows))).await
    }

    async fn reject(
        &mut self,
        rows: &[OutboxRowId],
        error: &str,
        scope: Option<&str>,
    ) -> Result<u64, DatabaseError> {
        self.execute(format!(
            "UPDATE {BY_PRIMARY_KEY} SET error = {}, delayed_group = {} WHERE {}",
            hex(error),
            scope.map_or_else(|| "NULL".into(), hex),
            these(rows)
        ))
        .await
    }

    async fn delay(&mut self, rows: &[OutboxRowId], group: &str) -> Result<u64, DatabaseError> {
        self.execute(format!(
            "UPDATE {BY_PRIMARY_KEY} SET error = NULL, delayed_group = {} WHERE {}",
            hex(group),
            these(rows)
        ))
        .await
    }

    async fn survey(&mut self) -> Result<Counts, DatabaseError> {
        let sql = format!(
            "SELECT COUNT(*), COUNT(rejected), MIN(rejected), (
                 SELECT TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(3)) DIV 1000
                 FROM raftsman_outbox WHERE error IS NULL ORDER BY seq LIMIT 1
             )
             FROM (SELECT IF(error IS NULL, NULL, seq) AS rejected FROM raftsman_outbox ORDER BY seq LIMIT {SURVEY_ROWS}) AS first_rows"
        );
        let (examined, rejected, first_rejected, lag): (u64, u64, Option<u64>, Option<i64>) =
            self.select(sql).await?.pop().unwrap_or_default();
        Ok(Counts {
            examined,
            rejected,
            first_rejected,
            lag: Millis::new(lag.unwrap_or(0).max(0).cast_unsigned()),
        })
    }

    async fn error_of(&mut self, sequence: u64) -> Result<Option<String>, DatabaseError> {
        let sql = format!(
            "SELECT LEFT(error, 1000) FROM raftsman_outbox WHERE seq = {sequence} AND error IS NOT NULL"
        );
        Ok(self.select(sql).await?.pop())
    }

    /// The limits of the session end every wait.
    async fn cancel(&mut self) {}

    async fn close(self: Box<Self>) {
        let _unreachable = tokio::time::timeout(CLOSE_TIMEOUT, self.0.disconnect()).await;
    }
}

fn condition(waiting: &Waiting<'_>) -> String {
    let undelayed =
        waiting.delayed_groups.iter().map(|group| format!("AND NOT (delayed_group <=> {}) ", hex(group)));
    format!(
        "(error IS NULL OR delayed_group <> {} AND created_at > UTC_TIMESTAMP(3) - INTERVAL {} SECOND) {}
         AND (SELECT cluster_id FROM raftsman_outbox_claim WHERE id = 1) = {}",
        hex(waiting.scope),
        waiting.retry_window.get() / 1000,
        String::from_iter(undelayed),
        hex(waiting.cluster)
    )
}

/// The random id is compared too, because another row may have the sequence number after a failover of the database.
fn these(rows: &[OutboxRowId]) -> String {
    let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence.to_string()));
    let ids = Vec::from_iter(rows.iter().map(|row| format!("x'{:032x}'", u128::from_be_bytes(row.random))));
    format!("seq IN ({}) AND id IN ({})", sequences.join(","), ids.join(","))
}

fn hex(text: &str) -> String {
    format!("x'{}'", String::from_iter(text.bytes().map(|byte| format!("{byte:02x}"))))
}

impl From<mysql_async::Error> for DatabaseError {
    fn from(error: mysql_async::Error) -> DatabaseError {
        match error {
            mysql_async::Error::Server(error) if error.code == NO_SUCH_TABLE => {
                DatabaseError::missing_table()
            }
            mysql_async::Error::Server(error) => DatabaseError::new(error.message),
            mysql_async::Error::Driver(
                DriverError::NoClientSslFlagFromServer
                | DriverError::UnknownAuthPlugin { .. }
                | DriverError::CleartextPluginDisabled,
            ) => DatabaseError { is_aborted_handshake: true, ..DatabaseError::of(&error) },
            error => match DatabaseError::of_tls(&error) {
                Some(error) => DatabaseError { is_aborted_handshake: true, ..error },
                None => DatabaseError::of(&error),
            },
        }
    }
}
