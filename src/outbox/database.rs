//! Parses the URL of an outbox's database, and decides how the connection is protected.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::percent_decode_str;
use raftsman_net::tls::Trust;
use raftsman_platform::input_file;

use crate::mysql::{self, MySql};
use crate::postgres::{self, Postgres};
use crate::table::{DatabaseError, Table};

/// How long a connection or a statement may take. A server that has vanished sends no error.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The address and credentials of an outbox's database.
#[derive(Clone)]
pub struct Database {
    pub(crate) driver: Driver,
    /// The roots that verify the server, or `None` for a connection without TLS.
    pub(crate) tls: Option<Trust>,
}

#[derive(Clone)]
pub(crate) enum Driver {
    Postgres(Box<tokio_postgres::Config>),
    MySql(mysql_async::Opts),
}

/// Omits the password.
impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Database").field("tls", &self.tls).finish_non_exhaustive()
    }
}

impl Database {
    /// Reads the URL from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or the URL is invalid.
    pub fn from_file(path: &Path) -> Result<Database, DatabaseError> {
        let url = input_file::read_small_text(path)
            .map_err(|error| DatabaseError(format!("cannot read {}: {error}", path.display())))?;
        Database::from_url(&url)
    }

    /// Parses a URL. TLS is required and fully verified, unless the host is local or `sslmode` is `disable`.
    ///
    /// # Errors
    /// Fails if the URL is invalid. No error quotes any part of it, because a misplaced character can make the password look
    /// like any other part.
    pub fn from_url(url: &str) -> Result<Database, DatabaseError> {
        let (address, query) = url.trim().split_once('?').unwrap_or((url.trim(), ""));
        let (mut mode, mut ca_file, mut others) = (None, None, Vec::new());
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("sslmode", value)) => mode = Some(value),
                Some(("sslrootcert", value)) => ca_file = Some(percent_decode_str(value).decode_utf8_lossy()),
                _ => others.push(parameter),
            }
        }
        let query = if others.is_empty() { String::new() } else { format!("?{}", others.join("&")) };
        let driver = match address.split_once("://") {
            Some(("postgres" | "postgresql", rest)) => {
                format!("postgres://{rest}{query}").parse().ok().map(Box::new).map(Driver::Postgres)
            }
            Some(("mysql" | "mariadb", rest)) => {
                mysql_async::Opts::from_url(&format!("mysql://{rest}{query}")).ok().map(Driver::MySql)
            }
            _ => return Err(DatabaseError("the URL must start with postgres:// or mysql://".into())),
        };
        let driver = driver.ok_or_else(|| {
            let problem = "the URL is invalid; write it as SCHEME://USER:PASSWORD@HOST:PORT/DATABASE, percent-encode special \
                           characters, and remove parameters that belong to other drivers";
            DatabaseError(problem.into())
        })?;
        let needs_tls = match mode {
            None => ca_file.is_some() || !driver.is_local(),
            Some("disable") => false,
            Some("require" | "verify-ca" | "verify-full") => true,
            Some(_) => return Err(DatabaseError("the URL's sslmode must be verify-full or disable".into())),
        };
        let ca_file = ca_file.filter(|file| file != "system");
        let trust = ca_file.map_or(Trust::System, |file| Trust::File(PathBuf::from(&*file)));
        Ok(Database { driver, tls: needs_tls.then_some(trust) })
    }

    /// Gives the claim on the table to a cluster, and returns the cluster that had it.
    ///
    /// # Errors
    /// Fails if the database cannot be reached or lacks the tables.
    pub async fn move_claim(&self, cluster: &str) -> Result<Option<String>, DatabaseError> {
        async fn move_in(mut table: impl Table, cluster: &str) -> Result<Option<String>, DatabaseError> {
            let previous = in_time(table.claim()).await?;
            in_time(table.move_claim(cluster)).await?;
            table.close().await;
            Ok(previous)
        }
        match &self.driver {
            Driver::Postgres(config) => {
                move_in(in_time(Postgres::connect(config, self.tls.as_ref())).await?, cluster).await
            }
            Driver::MySql(options) => {
                move_in(in_time(MySql::connect(options, self.tls.as_ref())).await?, cluster).await
            }
        }
    }
}

impl Driver {
    fn is_local(&self) -> bool {
        match self {
            Driver::Postgres(config) => postgres::is_local(config),
            Driver::MySql(options) => mysql::is_local(options),
        }
    }
}

pub(crate) fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Fails if the database does not respond in time. The connection must not be used afterwards.
pub(crate) async fn in_time<T>(
    call: impl Future<Output = Result<T, DatabaseError>>,
) -> Result<T, DatabaseError> {
    let late = |_| DatabaseError(format!("the database did not respond within {} s", TIMEOUT.as_secs()));
    tokio::time::timeout(TIMEOUT, call).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_is_required_unless_the_host_is_local_or_it_is_disabled() {
        let ca = || Some(Trust::File("/etc/my ca.pem".into()));
        for scheme in ["postgres", "postgresql", "mysql", "mariadb"] {
            for (rest, expected) in [
                ("db.example/shop", Some(Trust::System)),
                ("10.0.0.1/shop\n", Some(Trust::System)),
                ("db.example/shop?sslmode=require&sslrootcert=system", Some(Trust::System)),
                ("db.example/shop?sslrootcert=/etc/my%20ca.pem", ca()),
                ("db.example/shop?sslmode=disable", None),
                ("127.0.0.1:1/shop", None),
                ("[::1]:1/shop", None),
                ("localhost/shop", None),
                ("localhost/shop?sslmode=verify-full", Some(Trust::System)),
                ("localhost/shop?sslrootcert=/etc/my%20ca.pem", ca()),
            ] {
                assert_eq!(
                    Database::from_url(&format!("{scheme}://app:secret@{rest}")).unwrap().tls,
                    expected,
                    "{scheme} {rest}"
                );
            }
        }
        for remote in ["postgres://localhost,db.example/shop", "postgres://localhost/shop?hostaddr=10.0.0.1"]
        {
            assert_eq!(Database::from_url(remote).unwrap().tls, Some(Trust::System), "{remote}");
        }
    }

    #[test]
    fn error_does_not_quote_the_password() {
        for url in [
            "app:hunter2@db/shop",
            "sqlite://app:hunter2@db/shop",
            "postgres://app:secret@db/shop?hunter2=1",
            "postgres://app:hunter2@db/shop?sslmode=prefer",
            "mysql://app:hunter2/x@db/shop",
            "mysql://app:secret@db/shop?hunter2=1",
        ] {
            let error = Database::from_url(url).unwrap_err().to_string();
            assert!(error.contains("URL") && !error.contains("hunter2"), "{url}: {error}");
        }
    }
}
