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

use super::{Trust, pem};

/// The minimum interval between checks for changed files. A check happens only when the configuration is
/// used.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The permission bit that makes a file world-readable.
const WORLD_READABLE: u32 = 0o004;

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
pub(super) type ChainAndKey = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl Files {
    /// Loads this side's certificate chain and key, if they are configured.
    ///
    /// # Errors
    /// Fails if only one of the two files is specified, a file cannot be read, or the key is world-readable.
    pub(super) fn chain_and_key(&self) -> Result<Option<ChainAndKey>, TlsError> {
        let (cert, key) = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => (cert, key),
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(TlsError::Half),
        };
        let chain = pem::certificates(cert)?;
        let mode = std::fs::metadata(key).map_err(|error| TlsError::file(key, error))?.mode();
        if mode & WORLD_READABLE != 0 {
            return Err(TlsError::file(key, "the key file is world-readable; run chmod 600 or 640 on it"));
        }
        let secret =
            PrivateKeyDer::from_pem_slice(&pem::read(key)?).map_err(|error| TlsError::file(key, error))?;
        Ok(Some((chain, secret)))
    }

    /// The certificate authorities that this side trusts.
    pub(super) fn trust(&self) -> Trust {
        self.ca.clone().map_or(Trust::System, Trust::File)
    }

    fn stamps(&self) -> Stamps {
        [&self.ca, &self.cert, &self.key].map(|path| {
            let metadata = std::fs::metadata(path.as_ref()?).ok()?;
            Some((metadata.modified().ok()?, metadata.ino(), metadata.len()))
        })
    }
}

/// The modification time, inode and size of each file, used to detect changes.
type Stamps = [Option<(SystemTime, u64, u64)>; 3];

type Make<T> = Box<dyn Fn(&Files) -> Result<T, TlsError> + Send + Sync>;

/// The certificate that a port or a dialer uses now, which may be older than the files.
#[derive(Clone, Debug)]
#[cfg(feature = "server")]
pub struct ActiveCertificate {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) trust: Trust,
    /// Why the current files cannot be used, or why peers would reject them.
    pub problem: Option<String>,
}

/// A value that is built from TLS files and rebuilt when they change. While the files are inconsistent, as
/// when only one has been replaced so far, the last good value stays in use and loading is retried.
pub(super) struct Reloadable<T> {
    files: Files,
    make: Make<T>,
    verify: Make<()>,
    current: Mutex<LoadedFiles<T>>,
}

struct LoadedFiles<T> {
    value: Arc<T>,
    #[cfg_attr(
        not(feature = "server"),
        expect(dead_code, reason = "only a JobTracker reports its certificates")
    )]
    chain: Vec<CertificateDer<'static>>,
    /// Whether `value` passed verification when it was loaded.
    is_verified: bool,
    problem: Option<String>,
    stamps: Stamps,
    checked: Instant,
}

impl<T> fmt::Debug for Reloadable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reloadable").field("files", &self.files).finish_non_exhaustive()
    }
}

impl<T> Reloadable<T> {
    /// Reads the files and calls `make` on them for the first time.
    ///
    /// # Errors
    /// Fails if `make` fails.
    pub(super) fn new(
        files: Files,
        make: impl Fn(&Files) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Reloadable<T>, TlsError> {
        Reloadable::verified(files, make, |_| Ok(()))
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
    ) -> Result<Reloadable<T>, TlsError> {
        let (make, verify): (Make<T>, Make<()>) = (Box::new(make), Box::new(verify));
        let current = Mutex::new(LoadedFiles::load(&files, &make, &verify)?);
        Ok(Reloadable { files, make, verify, current })
    }

    pub(super) fn current(&self) -> Arc<T> {
        self.refresh(CHECK_INTERVAL)
    }

    /// Returns the certificate in use. Changed files are reloaded first, as for a new connection.
    #[cfg(feature = "server")]
    pub(super) fn in_use(&self) -> ActiveCertificate {
        self.refresh(CHECK_INTERVAL);
        let current = self.current.lock();
        ActiveCertificate {
            chain: current.chain.clone(),
            trust: self.files.trust(),
            problem: current.problem.clone(),
        }
    }

    fn refresh(&self, every: Duration) -> Arc<T> {
        let mut current = self.current.lock();
        if current.checked.elapsed() >= every {
            current.checked = Instant::now();
            // A problem can end without a change of content: after chmod or chown, or when a certificate becomes valid.
            if current.problem.is_some() || self.files.stamps() != current.stamps {
                self.reload(&mut current);
            }
        }
        Arc::clone(&current.value)
    }

    fn reload(&self, current: &mut LoadedFiles<T>) {
        let problem = match LoadedFiles::load(&self.files, &self.make, &self.verify) {
            Ok(loaded) if loaded.is_verified || !current.is_verified => {
                if loaded.stamps != current.stamps || loaded.is_verified {
                    raftsman_log::info!(files = ?self.files, problem = loaded.problem, "reloaded the TLS files");
                }
                *current = loaded;
                return;
            }
            Ok(unverified) => unverified.problem,
            Err(error) => Some(error.to_string()),
        };
        if problem != current.problem {
            raftsman_log::warn!(
                error = problem,
                "cannot load the new TLS files; the previous certificate stays in use"
            );
            current.problem = problem;
        }
    }
}

impl<T> LoadedFiles<T> {
    fn load(files: &Files, make: &Make<T>, verify: &Make<()>) -> Result<LoadedFiles<T>, TlsError> {
        // Read the stamps first, so that files which change during the load are loaded again.
        let stamps = files.stamps();
        let value = Arc::new(make(files)?);
        let chain = files.chain_and_key()?.map(|(chain, _)| chain).unwrap_or_default();
        let problem = verify(files).err().map(|error| error.to_string());
        Ok(LoadedFiles {
            value,
            chain,
            is_verified: problem.is_none(),
            problem,
            stamps,
            checked: Instant::now(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_files_are_reloaded_and_invalid_ones_keep_the_old_value() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ca.pem");
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        write("one");
        let files = Files { ca: Some(path.clone()), ..Files::default() };
        let value = Reloadable::new(files, |files| {
            let text = std::fs::read_to_string(files.ca.as_ref().unwrap()).unwrap();
            if text.is_empty() { Err(TlsError::Half) } else { Ok(text) }
        });
        let value = value.unwrap();
        let current = || value.refresh(Duration::ZERO).to_string();
        assert_eq!(current(), "one");
        write("three");
        assert_eq!(current(), "three");
        write("");
        assert_eq!(current(), "three");
        write("seven");
        assert_eq!(
            (current(), value.refresh(Duration::from_secs(3600)).to_string()),
            ("seven".into(), "seven".into())
        );
    }
}
