//! Loads the trusted root certificates and selects the cryptography provider.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};

use super::{TlsError, pem};

/// The source of the trusted root certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The certificates that this system trusts, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    System,
    /// The certificates of a PEM file, and no others.
    File(PathBuf),
    /// The system's certificates, if it has any, and those of a PEM file.
    #[cfg(feature = "cli")]
    SystemAndFile(PathBuf),
}

#[expect(deprecated, reason = "the successor adds post-quantum algorithms, but needs a large C library")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns cryptographically secure random bytes.
#[cfg(feature = "server")]
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    provider().secure_random.fill(&mut bytes).expect("the system's random number generator works");
    bytes
}

/// Loads the root certificates.
///
/// # Errors
/// Fails if they cannot be read or there are none.
pub fn roots(trust: &Trust) -> Result<RootCertStore, TlsError> {
    match trust {
        Trust::System => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            if roots.is_empty() {
                return Err(TlsError::Unfit("no root certificates were found on this system".into()));
            }
            Ok(roots)
        }
        Trust::File(path) => read(path),
        #[cfg(feature = "cli")]
        Trust::SystemAndFile(path) => {
            let mut roots = read(path)?;
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            Ok(roots)
        }
    }
}

fn read(path: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in pem::certificates(path)? {
        roots.add(certificate).map_err(|error| TlsError::file(path, error))?;
    }
    Ok(roots)
}
