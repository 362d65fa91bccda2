//! The outbox in PostgreSQL. Every statement is unnamed and takes one round trip, so that it works through PgBouncer in
//! transaction mode.

use std::time::Duration;

use raftsman_domain::Millis;
use raftsman_net::tls::{self, Trust};
use raftsman_state_machine::schema::outbox::OutboxRowId;
use rustls::{ClientConfig, RootCertStore};
use tokio::task::JoinHandle;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, Row};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::database::is_loopback;
use crate::table::{
    Counts, DatabaseError, INLINE_BYTES_MAX, PAGE_ROWS, SURVEY_ROWS, Table, WaitingRow, row_id,
};

/// The random id is compared too, because another row may have the sequence number after a failover of the database.
const THESE_ROWS: &str = "seq = ANY($1) AND uuid_send(id) = ANY($2)";
/// A server that does not accept the cancellation in this time is not running the statement for long either.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Postgres {
    client: Client,
    tls: MakeRustlsConnect,
    connection: JoinHandle<Result<(), tokio_postgres::Error>>,
}

pub(crate) fn is_local(config: &Config) -> bool {
    config.get_hosts().iter().all(|host| !matches!(host, Host::Tcp(name) if !is_loopback(name)))
        && config.get_hostaddrs().iter().all(|address| address.is_loopback())
}

impl Postgres {
    pub(crate) async fn connect(config: &Config, trust: Option<&Trust>) -> Result<Postgres, DatabaseError> {
        let roots = trust.map(tls::roots).transpose().map_err(|error| DatabaseError::of(&error))?;
        let mut config = config.clone();
        config.ssl_mode(if roots.is_some() { SslMode::Require } else { SslMode::Disable });
        if config.get_application_name().is_none() {
            config.application_name("raftsman");
        }
        let tls = ClientConfig::builder_with_provider(tls::provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| DatabaseError::of(&error))?
            .with_root_certificates(roots.unwrap_or_else(RootCertStore::empty))
            .with_no_client_auth();
        let tls = MakeRustlsConnect::new(tls);
        let (client, connection) = config.connect(tls.clone()).await?;
        Ok(Postgres { client, tls, connection: tokio::spawn(connection) })
    }

    /// Runs a statement whose first two parameters name the rows, and whose third, if any, is `value`.
    async fn change(
        &self,
        sql: &str,
        rows: &[OutboxRowId],
        value: Option<&str>,
    ) -> Result<u64, DatabaseError> {
        let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence.cast_signed()));
        let ids = Vec::from_iter(rows.iter().map(|row| row.random.as_slice()));
        let all =
            [(&sequences as _, Type::INT8_ARRAY), (&ids as _, Type::BYTEA_ARRAY), (&value as _, Type::TEXT)];
        Ok(self.client.execute_typed(sql, &all[..2 + usize::from(value.is_some())]).await?)
    }

    async fn insert_claim(&self, cluster: &str, on_conflict: &str) -> Result<(), DatabaseError> {
        let sql = format!(
            "INSERT INTO raftsman_outbox_claim (cluster_id) VALUES ($1) ON CONFLICT (id) DO {on_conflict}"
        );
        Ok(self.client.execute_typed(&sql, &[(&cluster, Type::TEXT)]).await.map(drop)?)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Table for Postgres {
    async fn claim(&mut self) -> Result<Option<String>, DatabaseError> {
        let rows = self.client.query_typed("SELECT cluster_id FROM raftsman_outbox_claim", &[]).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
    }

    async fn claim_if_free(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, "NOTHING").await
    }

    async fn move_claim(&mut self, cluster: &str) -> Result<(), DatabaseError> {
        self.insert_claim(cluster, "UPDATE SET cluster_id = excluded.cluster_id").await
    }

    async fn read(
        &mut self,
        cluster: &str,
        delayed_groups: &[String],
    ) -> Result<Vec<WaitingRow>, DatabaseError> {
        let sql = format!(
            "SELECT seq, uuid_send(id), octet_length(job), CASE WHEN octet_length(job) <= {INLINE_BYTES_MAX} THEN job END
             FROM raftsman_outbox
             WHERE error IS NULL AND (delayed_group IS NULL OR delayed_group <> ALL($2))
                 AND EXISTS (SELECT FROM raftsman_outbox_claim WHERE cluster_id = $1)
             ORDER BY seq LIMIT {PAGE_ROWS}"
        );
        let rows = self
            .client
            .query_typed(&sql, &[(&cluster, Type::TEXT), (&delayed_groups, Type::TEXT_ARRAY)])
            .await?;
        let waiting = |row: &Row| {
            Ok(WaitingRow {
                id: row_id(row.try_get::<_, i64>(0)?.cast_unsigned(), row.try_get(1)?)?,
                job_bytes: row.try_get::<_, i32>(2)?.unsigned_abs() as usize,
                job: row.try_get::<_, Option<String>>(3)?.map(String::into_bytes),
            })
        };
        rows.iter().map(waiting).collect()
    }

    async fn read_job(&mut self, row: &WaitingRow) -> Result<Option<Vec<u8>>, DatabaseError> {
        let sql = "SELECT job FROM raftsman_outbox WHERE seq = $1 AND uuid_send(id) = $2 AND octet_length(job) = $3";
        let (sequence, id, bytes) =
            (row.id.sequence.cast_signed(), row.id.random.as_slice(), row.job_bytes as i64);
        let rows = self
            .client
            .query_typed(sql, &[(&sequence, Type::INT8), (&id, Type::BYTEA), (&bytes, Type::INT8)])
            .await?;
        Ok(rows.first().map(|row| row.try_get(0).map(String::into_bytes)).transpose()?)
    }

    async fn delete(&mut self, rows: &[OutboxRowId]) -> Result<u64, DatabaseError> {
        self.change(&format!("DELETE FROM raftsman_outbox WHERE {THESE_ROWS}"), rows, None).await
    }

    async fn reject(&mut self, rows: &[OutboxRowId], error: &str) -> Result<u64, DatabaseError> {
        let sql = format!("UPDATE raftsman_outbox SET error = $3, delayed_group = NULL WHERE {THESE_ROWS}");
        self.change(&sql, rows, Some(error)).await
    }

    async fn delay(&mut self, rows: &[OutboxRowId], group: &str) -> Result<u64, DatabaseError> {
        let sql = format!(
            "UPDATE raftsman_outbox SET delayed_group = $3 WHERE {THESE_ROWS} AND delayed_group IS DISTINCT FROM $3"
        );
        self.change(&sql, rows, Some(group)).await
    }

    async fn survey(&mut self) -> Result<Counts, DatabaseError> {
        let sql = format!(
            "SELECT count(*), min(seq), (
                 SELECT (extract(epoch FROM clock_timestamp() - created_at) * 1000)::bigint
                 FROM raftsman_outbox WHERE error IS NULL ORDER BY seq LIMIT 1
             )
             FROM (SELECT seq, error FROM raftsman_outbox ORDER BY seq LIMIT {SURVEY_ROWS}) AS first_rows
             WHERE error IS NOT NULL"
        );
        let row = self.client.query_typed_one(&sql, &[]).await?;
        Ok(Counts {
            rejected: row.try_get::<_, i64>(0)?.cast_unsigned(),
            first_rejected: row.try_get::<_, Option<i64>>(1)?.map(i64::cast_unsigned),
            lag: Millis::new(row.try_get::<_, Option<i64>>(2)?.unwrap_or(0).max(0).cast_unsigned()),
        })
    }

    async fn error_of(&mut self, sequence: u64) -> Result<Option<String>, DatabaseError> {
        let sql = "SELECT left(error, 1000) FROM raftsman_outbox WHERE seq = $1 AND error IS NOT NULL";
        let rows = self.client.query_typed(sql, &[(&sequence.cast_signed(), Type::INT8)]).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
    }

    /// A backend that waits for a lock does not notice that its client has gone, so each reconnect would leave one behind.
    async fn close(self) {
        let token = self.client.cancel_token();
        let _unreachable = tokio::time::timeout(CANCEL_TIMEOUT, token.cancel_query(self.tls.clone())).await;
    }
}

impl From<tokio_postgres::Error> for DatabaseError {
    fn from(error: tokio_postgres::Error) -> DatabaseError {
        match error.as_db_error() {
            Some(error) if *error.code() == SqlState::UNDEFINED_TABLE => DatabaseError::missing_table(),
            // The details of an error can quote a row, and with it the secrets of a job.
            Some(error) => DatabaseError(error.message().to_owned()),
            None => DatabaseError::of(&error),
        }
    }
}
