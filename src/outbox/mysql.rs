//! The outbox in MySQL and MariaDB. Statements are not prepared: each has other rows, and all values are numbers or
//! hexadecimal literals, which need no escaping.

use std::time::Duration;

use mysql_async::prelude::{FromRow, Queryable as _};
use mysql_async::{Conn, Opts, OptsBuilder, Row, SslOpts, from_row_opt};
use raftsman_domain::Millis;
use raftsman_net::tls::{self, Trust};
use raftsman_state_machine::schema::outbox::OutboxRowId;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;

use crate::database::is_loopback;
use crate::table::{
    Counts, DatabaseError, INLINE_BYTES_MAX, PAGE_ROWS, SURVEY_ROWS, Table, WaitingRow, row_id,
};

/// The server's defaults may read uncommitted rows, lock the gaps into which the application inserts, or never commit. The
/// waits end before the client gives up, so that no statement is left behind.
const SESSION: [&str; 2] = [
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET SESSION autocommit = 1, innodb_lock_wait_timeout = 5, lock_wait_timeout = 5",
];
/// The optimizer would scan a small table, and then wait for every row that an open transaction has inserted.
const BY_PRIMARY_KEY: &str = "raftsman_outbox FORCE INDEX (PRIMARY)";
const NO_SUCH_TABLE: u16 = 1146;
/// How long a server may take to acknowledge the end of a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct MySql(Conn);

pub(crate) fn is_local(options: &Opts) -> bool {
    options.socket().is_some() || is_loopback(options.ip_or_hostname())
}

impl MySql {
    pub(crate) async fn connect(options: &Opts, trust: Option<&Trust>) -> Result<MySql, DatabaseError> {
        // The driver would otherwise leave a tunnel for the socket of whichever server runs on this host.
        let mut options = OptsBuilder::from_opts(options.clone()).prefer_socket(false).init(SESSION.to_vec());
        if let Some(trust) = trust {
            options = options.ssl_opts(tls_options(trust)?);
        }
        Ok(MySql(Conn::new(options).await?))
    }

    async fn select<T: FromRow>(&mut self, sql: String) -> Result<Vec<T>, DatabaseError> {
        // The driver's error would quote the row, and with it the secrets of a job.
        let wrong = |_| {
            DatabaseError(
                "a column has an unexpected type; compare the tables with `raftsman outbox schema`".into(),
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

impl Table for MySql {
    async fn claim(&mut self) -> Result<Option<String>, DatabaseError> {
        Ok(self.select("SELECT cluster_id FROM raftsman_outbox_claim".into()).await?.pop())
    }

    async fn claim_if_free(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, "id = id").await
    }

    async fn move_claim(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, &format!("cluster_id = {}", hex(cluster))).await
    }

    async fn read(
        &mut self,
        cluster: &str,
        delayed_groups: &[String],
    ) -> Result<Vec<WaitingRow>, DatabaseError> {
        let undelayed = String::from_iter(
            delayed_groups.iter().map(|group| format!("AND NOT (delayed_group <=> {}) ", hex(group))),
        );
        let sql = format!(
            "SELECT seq, id, LENGTH(job), IF(LENGTH(job) <= {INLINE_BYTES_MAX}, job, NULL)
             FROM raftsman_outbox
             WHERE error IS NULL {undelayed} AND (SELECT cluster_id FROM raftsman_outbox_claim WHERE id = 1) = {}
             ORDER BY seq LIMIT {PAGE_ROWS}",
            hex(cluster)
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

    async fn reject(&mut self, rows: &[OutboxRowId], error: &str) -> Result<u64, DatabaseError> {
        self.execute(format!(
            "UPDATE {BY_PRIMARY_KEY} SET error = {}, delayed_group = NULL WHERE {}",
            hex(error),
            these(rows)
        ))
        .await
    }

    async fn delay(&mut self, rows: &[OutboxRowId], group: &str) -> Result<u64, DatabaseError> {
        self.execute(format!(
            "UPDATE {BY_PRIMARY_KEY} SET delayed_group = {} WHERE {}",
            hex(group),
            these(rows)
        ))
        .await
    }

    async fn survey(&mut self) -> Result<Counts, DatabaseError> {
        let sql = format!(
            "SELECT COUNT(*), MIN(seq), (
                 SELECT TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(3)) DIV 1000
                 FROM raftsman_outbox WHERE error IS NULL ORDER BY seq LIMIT 1
             )
             FROM (SELECT seq, error IS NOT NULL AS rejected FROM raftsman_outbox ORDER BY seq LIMIT {SURVEY_ROWS}) AS first_rows
             WHERE rejected"
        );
        let (rejected, first_rejected, lag): (u64, Option<u64>, Option<i64>) =
            self.select(sql).await?.pop().unwrap_or_default();
        Ok(Counts { rejected, first_rejected, lag: Millis::new(lag.unwrap_or(0).max(0).cast_unsigned()) })
    }

    async fn error_of(&mut self, sequence: u64) -> Result<Option<String>, DatabaseError> {
        let sql = format!(
            "SELECT LEFT(error, 1000) FROM raftsman_outbox WHERE seq = {sequence} AND error IS NOT NULL"
        );
        Ok(self.select(sql).await?.pop())
    }

    async fn close(self) {
        let _unreachable = tokio::time::timeout(CLOSE_TIMEOUT, self.0.disconnect()).await;
    }
}

/// The driver builds its own TLS configuration, from encoded certificates and the default provider of the process.
fn tls_options(trust: &Trust) -> Result<SslOpts, DatabaseError> {
    let _already_installed = (*tls::provider()).clone().install_default();
    // This names the file if it cannot be used.
    tls::roots(trust).map_err(|error| DatabaseError::of(&error))?;
    let roots = match trust {
        Trust::File(path) => vec![path.clone().into()],
        _ => {
            let is_usable = |root: &CertificateDer<'_>| RootCertStore::empty().add(root.clone()).is_ok();
            let system = rustls_native_certs::load_native_certs().certs;
            system.into_iter().filter(is_usable).map(|root| root.to_vec().into()).collect()
        }
    };
    Ok(SslOpts::default().with_disable_built_in_roots(true).with_root_certs(roots))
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
            mysql_async::Error::Server(error) => DatabaseError(error.message),
            error => DatabaseError::of(&error),
        }
    }
}
