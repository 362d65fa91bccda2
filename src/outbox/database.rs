//! Parses the URL of an outbox's database, decides how the connection is protected, and connects.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::percent_decode_str;
use raftsman_net::tls::Trust;
use raftsman_platform::input_file;

use crate::mysql::{self, MySql};
use crate::postgres::{self, Postgres};
use crate::table::{DatabaseError, Table};
use crate::tls::Verification;

/// How long a connection or a statement may take. A server that has vanished sends no error.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take to acknowledge the end of a connection or of a statement.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The address and credentials of an outbox's database.
#[derive(Clone)]
pub struct Database {
    driver: Driver,
    /// `None` for a connection without TLS.
    tls: Option<Verification>,
}

#[derive(Clone)]
enum Driver {
    /// One configuration for each host.
    Postgres(Vec<tokio_postgres::Config>),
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
            .map_err(|error| DatabaseError::new(format!("cannot read {}: {error}", path.display())))?;
        Database::from_url(&url)
    }

    /// Parses a URL. TLS is required and fully verified, unless the host is local or `sslmode` is `disable`.
    ///
    /// # Errors
    /// Fails if the URL is invalid. No error quotes a part that could be the password.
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
        if !["postgres", "postgresql", "mysql", "mariadb"]
            .contains(&address.split_once("://").unwrap_or_default().0)
        {
            return Err(DatabaseError::new("the URL must start with postgres:// or mysql://"));
        }
        let driver = Driver::parse(address, &others).ok_or_else(|| invalid_url(address, query, &others))?;
        let needs_tls = match mode {
            None => ca_file.is_some() || !driver.is_local(),
            Some("disable") => false,
            Some("require" | "verify-ca" | "verify-full") => true,
            Some(_) => {
                return Err(DatabaseError::new(
                    "the URL's sslmode must be verify-full, verify-ca or disable",
                ));
            }
        };
        let verification = match ca_file.filter(|file| file != "system") {
            Some(file) => Verification {
                trust: Trust::File(PathBuf::from(&*file)),
                checks_name: mode != Some("verify-ca"),
            },
            // A public CA issues certificates to anyone, so only the name identifies the server.
            None => Verification { trust: Trust::System, checks_name: true },
        };
        Ok(Database { driver, tls: needs_tls.then_some(verification) })
    }

    /// Gives the claim on the table to a cluster, and returns the cluster that had it.
    ///
    /// # Errors
    /// Fails if the database cannot be reached or lacks the tables.
    pub async fn move_claim(&self, cluster: &str) -> Result<Option<String>, DatabaseError> {
        let mut table = self.connect(&mut 0).await?;
        let previous = in_time(table.claim()).await?;
        in_time(table.move_claim(cluster)).await?;
        table.close().await;
        Ok(previous)
    }

    /// Connects to the first host that passes [`Table::check`]. It begins at the position `host`, and moves that to the host it has found.
    pub(crate) async fn connect(&self, host: &mut usize) -> Result<Box<dyn Table>, DatabaseError> {
        let hosts = match &self.driver {
            Driver::Postgres(hosts) => hosts,
            Driver::MySql(options) => return checked(MySql::connect(options, self.tls.as_ref())).await,
        };
        let mut errors = vec![String::new(); hosts.len()];
        for position in (*host..hosts.len()).chain(0..*host) {
            match checked(Postgres::connect(&hosts[position], self.tls.as_ref())).await {
                Ok(table) => {
                    *host = position;
                    return Ok(table);
                }
                Err(error) if hosts.len() == 1 => return Err(error),
                Err(error) => errors[position] = format!("host {}: {error}", position + 1),
            }
        }
        Err(DatabaseError::new(errors.join("; ")))
    }

    pub(crate) fn ca_file(&self) -> Option<&Path> {
        if let Trust::File(path) = &self.tls.as_ref()?.trust { Some(path) } else { None }
    }
}

impl Driver {
    fn parse(address: &str, parameters: &[&str]) -> Option<Driver> {
        let (scheme, rest) = address.split_once("://")?;
        let query = if parameters.is_empty() { String::new() } else { format!("?{}", parameters.join("&")) };
        if scheme.starts_with("postgres") {
            let config = format!("postgres://{rest}{query}").parse().ok()?;
            Some(Driver::Postgres(postgres::split_hosts(&config)))
        } else {
            mysql_async::Opts::from_url(&format!("mysql://{rest}{query}")).ok().map(Driver::MySql)
        }
    }

    fn is_local(&self) -> bool {
        match self {
            Driver::Postgres(hosts) => hosts.iter().all(postgres::is_local),
            Driver::MySql(options) => mysql::is_local(options),
        }
    }
}

async fn checked<T: Table + 'static>(
    connection: impl Future<Output = Result<T, DatabaseError>>,
) -> Result<Box<dyn Table>, DatabaseError> {
    let mut table = Box::new(in_time(connection).await?);
    if let Err(error) = in_time(table.check()).await {
        table.cancel().await;
        table.close().await;
        return Err(error);
    }
    Ok(table)
}

fn invalid_url(address: &str, query: &str, parameters: &[&str]) -> DatabaseError {
    // A `?` or `&` that is not encoded makes the rest of a password look like a parameter.
    let can_quote =
        !query.contains('@') && !query.contains("password=") && Driver::parse(address, &[]).is_some();
    match parameters.iter().find(|parameter| Driver::parse(address, &[parameter]).is_none()) {
        Some(parameter) if can_quote => DatabaseError::new(format!(
            "the URL's parameter {} belongs to another driver, or its value is invalid; remove it, and see `raftsman help outbox` \
             for TLS and schemas",
            parameter.split('=').next().unwrap_or_default()
        )),
        _ => DatabaseError::new(
            "the URL is invalid; write it as SCHEME://USER:PASSWORD@HOST:PORT/DATABASE, percent-encode special characters, and \
             remove parameters that belong to other drivers",
        ),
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
    let late = |_| DatabaseError::new(format!("the database did not respond within {} s", TIMEOUT.as_secs()));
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
                    Database::from_url(&format!("{scheme}://app:secret@{rest}"))
                        .unwrap()
                        .tls
                        .map(|tls| tls.trust),
                    expected,
                    "{scheme} {rest}"
                );
            }
        }
        for remote in ["postgres://localhost,db.example/shop", "postgres://localhost/shop?hostaddr=10.0.0.1"]
        {
            assert_eq!(
                Database::from_url(remote).unwrap().tls.map(|tls| tls.trust),
                Some(Trust::System),
                "{remote}"
            );
        }
    }

    #[test]
    fn only_verify_ca_with_a_private_ca_skips_the_name() {
        for (query, checks_name) in [
            ("sslmode=verify-ca&sslrootcert=/ca.pem", false),
            ("sslmode=verify-ca", true),
            ("sslmode=verify-ca&sslrootcert=system", true),
            ("sslmode=require&sslrootcert=/ca.pem", true),
            ("sslrootcert=/ca.pem", true),
        ] {
            let tls = Database::from_url(&format!("postgres://db/shop?{query}")).unwrap().tls.unwrap();
            assert_eq!(tls.checks_name, checks_name, "{query}");
        }
    }

    #[test]
    fn error_names_the_parameter_of_another_driver() {
        for (url, name) in [
            ("postgres://app:secret@db/shop?application_name=a&schema=public", "schema"),
            ("postgres://app:secret@db/shop?pgbouncer=true", "pgbouncer"),
            ("mysql://app:secret@db/shop?ssl-mode=REQUIRED", "ssl-mode"),
            ("mysql://app:secret@db/shop?sslmode=disable&charset=utf8mb4", "charset"),
        ] {
            let error = Database::from_url(url).unwrap_err().to_string();
            assert!(error.starts_with(&format!("the URL's parameter {name} ")), "{url}: {error}");
        }
    }

    #[test]
    fn error_does_not_quote_the_password() {
        for url in [
            "app:hunter2@db/shop",
            "sqlite://app:hunter2@db/shop",
            "postgres://app:12?hunter2=1@db/shop?schema=a",
            "postgres://app@db/shop?password=a&hunter2=1",
            "postgres://app@db/shop?pass=hunter2",
            "postgres://app:hunter2@db/shop?sslmode=prefer",
            "mysql://app:hunter2/x@db/shop",
            "mysql://app:12?hunter2=1@db/shop",
        ] {
            let error = Database::from_url(url).unwrap_err().to_string();
            assert!(error.contains("URL") && !error.contains("hunter2"), "{url}: {error}");
        }
    }
}
