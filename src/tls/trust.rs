//! Whose word says that the other side is who it claims to be.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::TlsError;

/// Whose word counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    /// The certificates that this system trusts, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    System,
    /// The certificates of a PEM file, and no others.
    File(PathBuf),
    /// The system's certificates, if it has any, and those of a PEM file.
    #[cfg(feature = "cli")]
    SystemAndFile(PathBuf),
}

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Bytes that nobody can guess.
#[cfg(feature = "server")]
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    provider().secure_random.fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// # Errors
/// If there are none.
pub(crate) fn roots(trust: &Trust) -> Result<RootCertStore, TlsError> {
    match trust {
        Trust::System => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            if roots.is_empty() {
                return Err(TlsError::Unfit("this system has no root certificates to trust".into()));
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
    for certificate in CertificateDer::pem_file_iter(path).map_err(|error| TlsError::file(path, error))? {
        let certificate = certificate.map_err(|error| TlsError::file(path, error))?;
        roots.add(certificate).map_err(|error| TlsError::file(path, error))?;
    }
    if roots.is_empty() { Err(TlsError::file(path, "it holds no certificate in PEM")) } else { Ok(roots) }
}
