//! Reads PEM files as editors save them.

use std::path::Path;

use raftsman_platform::input_file;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::TlsError;

/// Removes byte order marks, which would hide the section that follows. A bundle has one for each concatenated file.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let bytes = input_file::read_small(path).map_err(|error| TlsError::file(path, error))?;
    Ok(String::from_utf8_lossy(&bytes).replace('\u{feff}', "").into_bytes())
}

/// Returns the certificates of a file, which must have at least one.
///
/// # Errors
/// Fails if the file cannot be read or parsed.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    let certificates = parsed.map_err(|error| TlsError::file(path, error))?;
    if certificates.is_empty() {
        return Err(TlsError::file(path, "the file contains no PEM certificate"));
    }
    Ok(certificates)
}
