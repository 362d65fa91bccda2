//! Loads certificate and key files, and reloads the configuration built from them when they change.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::time::Instant;

use super::Trust;

/// The minimum interval between checks for changed files. A check happens only when the configuration is
/// used.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The permission bit that makes a file world-readable.
const ALL_READ: u32 = 0o004;

/// The paths of the PEM files for one side of a TLS connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// The trusted certificate authorities (CAs). If it is `None`, the system's root certificates are used.
    pub ca: Option<PathBuf>,
    /// This side's certificate, followed by any intermediate certificates.
    pub cert: Option<PathBuf>,
    /// The private key of the certificate.
    pub key: Option<PathBuf>,
}

/// The reason why TLS cannot be set up with the given files.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or has invalid content.
    #[error("{path}: {problem}")]
    File { path: PathBuf, problem: String },
    /// Only one of the certificate and the key is specified.
    #[error("a certificate and its key must be specified together, but one of the two files is missing")]
    Half,
    /// The files do not form a usable TLS configuration.
    #[error("{0}")]
    Unfit(String),
}

impl TlsError {
    pub(super) fn file(path: &Path, problem: impl fmt::Display) -> TlsError {
        TlsError::File { path: path.to_owned(), problem: problem.to_string() }
    }
}

/// A certificate chain and its private key.
pub(super) type Own = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl Files {
    /// Loads this side's certificate chain and key, if they are configured.
    ///
    /// # Errors
    /// Fails if only one of the two files is specified, a file cannot be read, or the key is world-readable.
    pub(super) fn own(&self) -> Result<Option<Own>, TlsError> {
        let (cert, key) = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => (cert, key),
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(TlsError::Half),
        };
        let chain = CertificateDer::pem_file_iter(cert).map_err(|error| TlsError::file(cert, error))?;
        let chain: Vec<_> = chain.collect::<Result<_, _>>().map_err(|error| TlsError::file(cert, error))?;
        if chain.is_empty() {
            return Err(TlsError::file(cert, "the file contains no PEM certificate"));
        }
        let mode = std::fs::metadata(key).map_err(|error| TlsError::file(key, error))?.mode();
        if mode & ALL_READ != 0 {
            return Err(TlsError::file(key, "the key file is world-readable; run chmod 600 or 640 on it"));
        }
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| TlsError::file(key, error))?;
        Ok(Some((chain, secret)))
    }

    /// The certificate authorities that this side trusts.
    pub(super) fn trust(&self) -> Trust {
        self.ca.clone().map_or(Trust::System, Trust::File)
    }

    fn stamps(&self) -> Stamps {
        [&self.ca, &self.cert, &self.key].map(|path| {
            let told = std::fs::metadata(path.as_ref()?).ok()?;
            Some((told.modified().ok()?, told.ino(), told.len()))
        })
    }
}

/// The modification time, inode and size of each file, used to detect changes.
type Stamps = [Option<(SystemTime, u64, u64)>; 3];

type Make<T> = Box<dyn Fn(&Files) -> Result<T, TlsError> + Send + Sync>;

/// The certificate that a port or a dialer uses now, which may be older than the files.
#[derive(Clone, Debug)]
#[cfg(feature = "server")]
pub(crate) struct InUse {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) trust: Trust,
    /// Why the current files cannot be used, or why peers would reject them.
    pub(crate) problem: Option<String>,
}

/// A value that is built from TLS files and rebuilt when they change. While the files are inconsistent, as
/// when only one has been replaced so far, the last good value stays in use and loading is retried.
pub(super) struct Made<T> {
    files: Files,
    make: Make<T>,
    verify: Make<()>,
    now: Mutex<Now<T>>,
}

struct Now<T> {
    made: Arc<T>,
    #[cfg_attr(
        not(feature = "server"),
        expect(dead_code, reason = "only a JobTracker reports its certificates")
    )]
    chain: Vec<CertificateDer<'static>>,
    /// Whether `value` passed verification when it was loaded.
    is_verified: bool,
    problem: Option<String>,
    stamps: Stamps,
    looked: Instant,
}

impl<T> fmt::Debug for Made<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Made").field("Reloadable", &self.files).finish_non_exhaustive()
    }
}

impl<T> Made<T> {
    /// Builds the initial value from the files.
    ///
    /// # Errors
    /// Fails if `make` fails.
    pub(super) fn of(
        files: Files,
        make: impl Fn(&Files) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Made<T>, TlsError> {
        Made::verified(files, make, |_| Ok(()))
    }

    /// Like `new`, with an additional check. Files that fail `verify` are reported, and never replace files
    /// that passed it.
    ///
    /// # Errors
    /// Fails if `make` fails.
    pub(super) fn verified(
        files: Files,
        make: impl Fn(&Files) -> Result<T, TlsError> + Send + Sync + 'static,
        verify: impl Fn(&Files) -> Result<(), TlsError> + Send + Sync + 'static,
    ) -> Result<Made<T>, TlsError> {
        let (make, verify): (Make<T>, Make<()>) = (Box::new(make), Box::new(verify));
        let now = Mutex::new(Now::load(&files, &make, &verify)?);
        Ok(Made { files, make, verify, now })
    }

    pub(super) fn now(&self) -> Arc<T> {
        self.look(LOOK_EVERY)
    }

    /// Returns the certificate in use. Changed files are reloaded first, as for a new connection.
    #[cfg(feature = "server")]
    pub(super) fn in_use(&self) -> InUse {
        self.look(LOOK_EVERY);
        let now = self.now.lock();
        InUse { chain: now.chain.clone(), trust: self.files.trust(), problem: now.problem.clone() }
    }

    fn look(&self, every: Duration) -> Arc<T> {
        let mut now = self.now.lock();
        if now.looked.elapsed() >= every {
            now.looked = Instant::now();
            // A problem can end without a change of content: after chmod or chown, or when a certificate becomes valid.
            if now.problem.is_some() || self.files.stamps() != now.stamps {
                self.reload(&mut now);
            }
        }
        Arc::clone(&now.made)
    }

    fn reload(&self, now: &mut Now<T>) {
        let problem = match Now::load(&self.files, &self.make, &self.verify) {
            Ok(loaded) if loaded.is_verified || !now.is_verified => {
                if loaded.stamps != now.stamps || loaded.is_verified {
                    tracing::info!(files = ?self.files, problem = loaded.problem, "reloaded the TLS files");
                }
                *now = loaded;
                return;
            }
            Ok(unverified) => unverified.problem,
            Err(error) => Some(error.to_string()),
        };
        if problem != now.problem {
            tracing::warn!(
                error = problem,
                "cannot load the new TLS files; the previous certificate stays in use"
            );
            now.problem = problem;
        }
    }
}

impl<T> Now<T> {
    fn load(files: &Files, make: &Make<T>, verify: &Make<()>) -> Result<Now<T>, TlsError> {
        // Read the stamps first, so that files which change during the load are loaded again.
        let stamps = files.stamps();
        let made = Arc::new(make(files)?);
        let chain = files.own()?.map(|(chain, _)| chain).unwrap_or_default();
        let problem = verify(files).err().map(|error| error.to_string());
        Ok(Now { made, chain, is_verified: problem.is_none(), problem, stamps, looked: Instant::now() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changes_is_made_anew_and_what_is_of_no_use_leaves_the_old() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ca.pem");
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        write("one");
        let files = Files { ca: Some(path.clone()), ..Files::default() };
        let made = Made::of(files, |files| {
            let text = std::fs::read_to_string(files.ca.as_ref().unwrap()).unwrap();
            if text.is_empty() { Err(TlsError::Half) } else { Ok(text) }
        });
        let made = made.unwrap();
        let look = || made.look(Duration::ZERO).to_string();
        assert_eq!(look(), "one");
        write("three");
        assert_eq!(look(), "three");
        write("");
        assert_eq!(look(), "three");
        write("seven");
        assert_eq!(
            (look(), made.look(Duration::from_secs(3600)).to_string()),
            ("seven".into(), "seven".into())
        );
    }
}
