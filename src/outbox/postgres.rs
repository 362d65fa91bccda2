//! The outbox in PostgreSQL. Every statement is unnamed and takes one round trip, so that it works through PgBouncer in
//! transaction mode.

use std::time::Duration;

use async_trait::async_trait;
use raftsman_domain::Millis;
use raftsman_state_machine::schema::outbox::OutboxRowId;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Row};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use crate::database::{CLOSE_TIMEOUT, is_loopback};
use crate::table::{
    Counts, DatabaseError, INLINE_BYTES_MAX, SCAN_ROWS, SURVEY_ROWS, Table, Waiting, WaitingRow, row_id,
};
use crate::tls::{self, Verification};

/// The random id is compared too, because another row may have the sequence number after a failover of the database.
const THESE_ROWS: &str = "seq = ANY($1) AND uuid_send(id) = ANY($2)";
/// The condition of [`Waiting`], whose fields are the first four parameters.
const WAITING: &str = "
    (error IS NULL OR delayed_group <> $3 AND created_at > now() - $4 * interval '1 millisecond')
    AND (delayed_group IS NULL OR delayed_group <> ALL($2))
    AND EXISTS (SELECT FROM raftsman_outbox_claim WHERE cluster_id = $1)";
/// Returns whether the server is read-only, and whether row-level security may hide a row from a read, an update or a deletion.
/// A statement passes every row only if a permissive policy is `true` and no restrictive policy is anything else.
const CHECK: &str = "
    SELECT current_setting('transaction_read_only')::boolean, row_security_active('raftsman_outbox') AND EXISTS (
        SELECT FROM unnest('{r,w,d}'::\"char\"[]) AS command
        WHERE (
            SELECT bool_or(polpermissive AND passes) AND bool_and(polpermissive OR passes IS NOT false)
            FROM pg_policy, LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS passes) AS policy
            WHERE polrelid = 'raftsman_outbox'::regclass AND polcmd IN ('*', command)
                AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE'))
        ) IS NOT true
    )";
/// The time for each address of a host, so that one that drops packets leaves time for the next.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(4);

pub(crate) struct Postgres {
    client: Client,
    tls: MakeRustlsConnect,
    connection: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

pub(crate) fn is_local(config: &Config) -> bool {
    config.get_hosts().iter().all(|host| !matches!(host, Host::Tcp(name) if !is_loopback(name)))
        && config.get_hostaddrs().iter().all(|address| address.is_loopback())
}

/// Returns one configuration for each host. The driver would wait for the first host without a limit once it has connected,
/// and cannot remove a host from a configuration.
pub(crate) fn split_hosts(all: &Config) -> Vec<Config> {
    let (hosts, addresses, ports) = (all.get_hosts(), all.get_hostaddrs(), all.get_ports());
    if hosts.len() < 2 {
        return vec![all.clone()];
    }
    let one = |(position, host): (usize, &Host)| {
        let mut one = Config::new();
        match host {
            Host::Tcp(name) => one.host(name),
            Host::Unix(path) => one.host_path(path),
        };
        addresses.get(position).map(|address| one.hostaddr(*address));
        ports.get(position).or(ports.first()).map(|port| one.port(*port));
        all.get_user().map(|user| one.user(user));
        all.get_password().map(|password| one.password(password));
        all.get_dbname().map(|name| one.dbname(name));
        all.get_options().map(|options| one.options(options));
        all.get_application_name().map(|name| one.application_name(name));
        all.get_connect_timeout().map(|timeout| one.connect_timeout(*timeout));
        one.ssl_negotiation(all.get_ssl_negotiation()).channel_binding(all.get_channel_binding());
        one
    };
    hosts.iter().enumerate().map(one).collect()
}

impl Postgres {
    pub(crate) async fn connect(
        config: &Config,
        verification: Option<&Verification>,
    ) -> Result<Postgres, DatabaseError> {
        let mut config = config.clone();
        config.ssl_mode(if verification.is_some() { SslMode::Require } else { SslMode::Disable });
        if config.get_application_name().is_none() {
            config.application_name("raftsman");
        }
        config.connect_timeout(
            config.get_connect_timeout().map_or(ADDRESS_TIMEOUT, |given| ADDRESS_TIMEOUT.min(*given)),
        );
        let tls = MakeRustlsConnect::new(tls::client_config(verification)?);
        let (client, connection) = config.connect(tls.clone()).await?;
        Ok(Postgres { client, tls, connection: AbortOnDropHandle::new(tokio::spawn(connection)) })
    }

    /// Runs a query with the condition [`WAITING`]. Its fifth parameter, if any, is `sequences`.
    async fn select(
        &self,
        sql: &str,
        waiting: &Waiting<'_>,
        sequences: Option<&[u64]>,
    ) -> Result<Vec<Row>, DatabaseError> {
        let window = waiting.retry_window.get().cast_signed();
        let sequences =
            sequences.map(|all| Vec::from_iter(all.iter().map(|sequence| sequence.cast_signed())));
        let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> = vec![
            (&waiting.cluster, Type::TEXT),
            (&waiting.delayed_groups, Type::TEXT_ARRAY),
            (&waiting.scope, Type::TEXT),
            (&window, Type::INT8),
        ];
        parameters.extend(sequences.as_ref().map(|sequences| (sequences as _, Type::INT8_ARRAY)));
        Ok(self.client.query_typed(sql, &parameters).await?)
    }

    /// Runs a statement whose first two parameters name the rows, and whose others are `values`.
    async fn change(
        &self,
        sql: &str,
        rows: &[OutboxRowId],
        values: &[Option<&str>],
    ) -> Result<u64, DatabaseError> {
        let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence.cast_signed()));
        let ids = Vec::from_iter(rows.iter().map(|row| row.random.as_slice()));
        let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> =
            vec![(&sequences, Type::INT8_ARRAY), (&ids, Type::BYTEA_ARRAY)];
        parameters.extend(values.iter().map(|value| (value as _, Type::TEXT)));
        Ok(self.client.execute_typed(sql, &parameters).await?)
    }

    async fn insert_claim(&self, cluster: &str, on_conflict: &str) -> Result<(), DatabaseError> {
        let sql = format!(
            "INSERT INTO raftsman_outbox_claim (cluster_id) VALUES ($1) ON CONFLICT (id) DO {on_conflict}"
        );
        Ok(self.client.execute_typed(&sql, &[(&cluster, Type::TEXT)]).await.map(drop)?)
    }
}

#[async_trait]
impl Table for Postgres {
    async fn check(&mut self) -> Result<(), DatabaseError> {
        let row = self.client.query_typed_one(CHECK, &[]).await?;
        if row.try_get(0)? {
            return Err(DatabaseError::read_only());
        }
        if row.try_get(1)? {
            return Err(DatabaseError::new(
                "row-level security can hide rows of raftsman_outbox from this user; add the policy of `raftsman help outbox`",
            ));
        }
        Ok(())
    }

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

    async fn scan(&mut self, waiting: &Waiting<'_>) -> Result<Vec<u64>, DatabaseError> {
        let sql = format!("SELECT seq FROM raftsman_outbox WHERE {WAITING} ORDER BY seq LIMIT {SCAN_ROWS}");
        let rows = self.select(&sql, waiting, None).await?;
        rows.iter().map(|row| Ok(row.try_get::<_, i64>(0)?.cast_unsigned())).collect()
    }

    async fn read(
        &mut self,
        waiting: &Waiting<'_>,
        sequences: &[u64],
    ) -> Result<Vec<WaitingRow>, DatabaseError> {
        let sql = format!(
            "SELECT seq, uuid_send(id), octet_length(job), CASE WHEN octet_length(job) <= {INLINE_BYTES_MAX} THEN job END
             FROM raftsman_outbox WHERE seq = ANY($5) AND {WAITING} ORDER BY seq"
        );
        let rows = self.select(&sql, waiting, Some(sequences)).await?;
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
        self.change(&format!("DELETE FROM raftsman_outbox WHERE {THESE_ROWS}"), rows, &[]).await
    }

    async fn reject(
        &mut self,
        rows: &[OutboxRowId],
        error: &str,
        scope: Option<&str>,
    ) -> Result<u64, DatabaseError> {
        let sql = format!("UPDATE raftsman_outbox SET error = $3, delayed_group = $4 WHERE {THESE_ROWS}");
        self.change(&sql, rows, &[Some(error), scope]).await
    }

    async fn delay(&mut self, rows: &[OutboxRowId], group: &str) -> Result<u64, DatabaseError> {
        let sql = format!(
            "UPDATE raftsman_outbox SET error = NULL, delayed_group = $3 WHERE {THESE_ROWS} AND delayed_group IS DISTINCT FROM $3"
        );
        self.change(&sql, rows, &[Some(group)]).await
    }

    async fn survey(&mut self) -> Result<Counts, DatabaseError> {
        let sql = format!(
            "SELECT count(error), min(seq) FILTER (WHERE error IS NOT NULL), (
                 SELECT (extract(epoch FROM clock_timestamp() - created_at) * 1000)::bigint
                 FROM raftsman_outbox WHERE error IS NULL ORDER BY seq LIMIT 1
             ), count(*)
             FROM (SELECT seq, error FROM raftsman_outbox ORDER BY seq LIMIT {SURVEY_ROWS}) AS first_rows"
        );
        let row = self.client.query_typed_one(&sql, &[]).await?;
        Ok(Counts {
            examined: row.try_get::<_, i64>(3)?.cast_unsigned(),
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
    async fn cancel(&mut self) {
        let token = self.client.cancel_token();
        let _unreachable = tokio::time::timeout(CLOSE_TIMEOUT, token.cancel_query(self.tls.clone())).await;
    }

    /// The connection says goodbye once its client is gone, so the server logs no broken connection.
    async fn close(self: Box<Self>) {
        drop(self.client);
        let _unreachable = tokio::time::timeout(CLOSE_TIMEOUT, self.connection).await;
    }
}

impl From<tokio_postgres::Error> for DatabaseError {
    fn from(error: tokio_postgres::Error) -> DatabaseError {
        match error.as_db_error() {
            Some(error) if *error.code() == SqlState::UNDEFINED_TABLE => DatabaseError::missing_table(),
            // The details of an error can quote a row, and with it the secrets of a job.
            Some(error) => DatabaseError::new(error.message()),
            None => DatabaseError::of_tls(&error).unwrap_or_else(|| DatabaseError::of(&error)),
        }
    }
}
