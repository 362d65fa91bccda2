//! Computes how long a certificate stays valid, and whether a trusted CA issued it.

use std::time::Duration;

use raftsman_domain::{Clock as _, SystemClock};
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

#[cfg(feature = "server")]
use super::ActiveCertificate;
use super::{TlsError, Trust, provider, roots};

const SECONDS_PER_DAY: u64 = 24 * 3600;
/// The longest lifetime that is reported. Longer lifetimes need no monitoring.
const DAYS_MAX: u32 = 19_999;

#[cfg(feature = "server")]
impl ActiveCertificate {
    /// Returns for how many days the certificate stays valid for clients that trust the same CAs, or 0 if it
    /// is not valid now.
    pub fn days_left(&self) -> Option<u32> {
        let (leaf, intermediates) = self.chain.split_first()?;
        Some(days_valid(leaf, intermediates, &self.trust).ok()?.unwrap_or(0))
    }

    /// Whether the certificate is rejected because no trusted CA issued it.
    pub fn has_unknown_issuer(&self) -> bool {
        let (Some((own, intermediates)), Ok(roots)) = (self.chain.split_first(), roots(&self.trust)) else {
            return false;
        };
        let now = UnixTime::since_unix_epoch(Duration::from_millis(SystemClock.wall().as_millis()));
        let (algorithms, usage) = (provider().signature_verification_algorithms.all, KeyUsage::server_auth());
        let verified = EndEntityCert::try_from(own).and_then(|own| {
            own.verify_for_usage(algorithms, &roots.roots, intermediates, now, usage, None, None).map(drop)
        });
        // All CAs that `raftsman tls` creates have the same name, so another one shows as a wrong signature.
        matches!(verified, Err(webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey))
    }
}

/// Returns for how many whole days `leaf` stays valid under `trust`, or `None` if it is not valid now. The
/// earliest expiry in the verified chain counts. As in a handshake, the root CA's own dates are ignored.
///
/// # Errors
/// Fails if the trusted CAs cannot be read or the certificate cannot be parsed.
pub(super) fn days_valid(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    trust: &Trust,
) -> Result<Option<u32>, TlsError> {
    let roots = roots(trust)?;
    let certificate = EndEntityCert::try_from(leaf).map_err(|error| TlsError::Unfit(error.to_string()))?;
    let now = Duration::from_millis(SystemClock.wall().as_millis());
    let algorithms = provider().signature_verification_algorithms.all;
    let (time, usage) = (UnixTime::since_unix_epoch(now), KeyUsage::server_auth());
    let verified =
        certificate.verify_for_usage(algorithms, &roots.roots, intermediates, time, usage, None, None);
    let Ok(path) = verified else { return Ok(None) };
    let mut expiry = not_after(leaf)?;
    for issuer in path.intermediate_certificates() {
        expiry = expiry.min(not_after(&issuer.der())?);
    }
    let days = expiry.saturating_sub(now.as_secs()) / SECONDS_PER_DAY;
    Ok(Some(u32::try_from(days).unwrap_or(u32::MAX).min(DAYS_MAX)))
}

/// Returns the end of a certificate's validity, in seconds since the Unix epoch.
fn not_after(certificate: &CertificateDer<'_>) -> Result<u64, TlsError> {
    let (_rest, parsed) = x509_parser::parse_x509_certificate(certificate)
        .map_err(|error| TlsError::Unfit(format!("cannot read the certificate's expiry date: {error}")))?;
    Ok(u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0))
}
