//! Verifies a JobTracker's own peer certificate the way its peers will.
//!
//! Connections between peers are long-lived, so a bad certificate would otherwise go unnoticed until the next
//! restart.

use std::time::Duration;

use raftsman_domain::{Clock as _, SystemClock};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use super::dial::host;
use super::{Files, TlsError, provider, roots};

/// Checks that peers which connect to `address` accept the certificate. Without an address, its names are not
/// checked.
///
/// # Errors
/// Fails if the files cannot be read or peers would reject the certificate.
pub(super) fn as_server(files: &Files, address: Option<&str>) -> Result<(), TlsError> {
    let chain = chain(files)?;
    verify(files, &chain, KeyUsage::server_auth())?;
    let Some(name) = address.and_then(|address| ServerName::try_from(host(address)).ok()) else {
        return Ok(());
    };
    let named =
        EndEntityCert::try_from(&chain[0]).and_then(|own| own.verify_is_valid_for_subject_name(&name));
    named.map_err(|_| {
        rejected(files, &format!("it is not issued for {}, this node's peer address", name.to_str()))
    })
}

/// Checks that the certificate also works as a client certificate for connections to peers.
///
/// # Errors
/// Fails if the files cannot be read or peers would reject the certificate.
pub(super) fn as_client(files: &Files) -> Result<(), TlsError> {
    client_auth(files)?;
    verify(files, &chain(files)?, KeyUsage::client_auth())
}

/// Checks that the certificate is not restricted to server authentication.
///
/// # Errors
/// Fails if the files cannot be read or the certificate is valid for servers only.
pub fn client_auth(files: &Files) -> Result<(), TlsError> {
    let chain = chain(files)?;
    let is_valid_for = |usage| verify(files, &chain, usage).is_ok();
    if is_valid_for(KeyUsage::server_auth()) && !is_valid_for(KeyUsage::client_auth()) {
        let reason = "it lacks the extended key usage clientAuth; issue it with serverAuth and clientAuth, or give the peer port \
                      its own in tls.peer_cert_file and tls.peer_key_file";
        return Err(rejected(files, reason));
    }
    Ok(())
}

/// Loads the certificate chain, which is never empty.
fn chain(files: &Files) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    files.chain_and_key()?.map(|(chain, _)| chain).ok_or(TlsError::Half)
}

fn verify(files: &Files, chain: &[CertificateDer<'_>], usage: KeyUsage) -> Result<(), TlsError> {
    let roots = roots(&files.trust())?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(SystemClock.wall().as_millis()));
    let algorithms = provider().signature_verification_algorithms.all;
    let verified = EndEntityCert::try_from(&chain[0]).and_then(|own| {
        own.verify_for_usage(algorithms, &roots.roots, &chain[1..], now, usage, None, None).map(drop)
    });
    verified.map_err(|error| match error {
        webpki::Error::CertExpired { .. } => rejected(files, "it has expired; renew it"),
        webpki::Error::CertNotValidYet { .. } => rejected(files, "it is not valid yet; compare the clocks"),
        webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
            rejected(files, "its issuer is not in the CA file; add the issuer on every node first")
        }
        other => rejected(files, &other.to_string()),
    })
}

fn rejected(files: &Files, reason: &str) -> TlsError {
    let path = files.cert.clone().unwrap_or_default();
    TlsError::File { path, problem: format!("other JobTrackers would reject this certificate: {reason}") }
}
