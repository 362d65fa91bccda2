//! Computes how long a certificate stays valid, by a binary search over future dates with the verifier that
//! handshakes use.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

#[cfg(feature = "server")]
use super::ActiveCertificate;
use super::{TlsError, Trust, provider, roots};
use crate::domain::{Clock as _, SystemClock};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// The upper bound of the search. Longer lifetimes need no monitoring.
const DAYS_MAX: u32 = 20_000;

#[cfg(feature = "server")]
impl ActiveCertificate {
    /// Returns for how many days the certificate stays valid for clients that trust the same CAs, or 0 if it
    /// is not valid now.
    pub(crate) fn days_left(&self) -> Option<u32> {
        let (leaf, intermediates) = self.chain.split_first()?;
        Some(days_valid(leaf, intermediates, &self.trust).ok()?.unwrap_or(0))
    }

    /// Whether the certificate is rejected because no trusted CA issued it.
    pub(crate) fn has_unknown_issuer(&self) -> bool {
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

/// Returns for how many whole days `leaf` stays valid under `trust`, or `None` if it is not valid now.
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
    let is_valid_in = |days: u32| {
        let then = UnixTime::since_unix_epoch(now + DAY * days);
        let usage = KeyUsage::server_auth();
        certificate.verify_for_usage(algorithms, &roots.roots, intermediates, then, usage, None, None).is_ok()
    };
    if !is_valid_in(0) {
        return Ok(None);
    }
    let (mut valid, mut invalid) = (0, DAYS_MAX);
    while invalid - valid > 1 {
        let middle = valid.midpoint(invalid);
        if is_valid_in(middle) { valid = middle } else { invalid = middle }
    }
    Ok(Some(valid))
}
