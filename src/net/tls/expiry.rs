//! Computes how long a certificate stays valid, and whether a trusted CA issued it.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use raftsman_domain::{Clock as _, SystemClock, Timestamp};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

#[cfg(feature = "server")]
use super::ActiveCertificate;
use super::{Files, TlsError, Trust, pem, provider, roots};

const MS_PER_DAY: u64 = 24 * 3600 * 1000;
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

    /// Returns the validity periods of the certificate and its issuers. If it cannot be verified, as after an
    /// expiry, they are those of the certificates that are presented.
    pub fn validity_periods(&self) -> Vec<Range<Timestamp>> {
        let Some((leaf, intermediates)) = self.chain.split_first() else { return Vec::new() };
        let verified = verified_periods(leaf, intermediates, &self.trust).ok().flatten();
        verified.unwrap_or_else(|| self.chain.iter().filter_map(|one| validity_period(one).ok()).collect())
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
/// earliest expiry in the verified chain counts.
///
/// # Errors
/// Fails if the trusted CAs cannot be read or the certificate cannot be parsed.
pub(super) fn days_valid(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    trust: &Trust,
) -> Result<Option<u32>, TlsError> {
    let periods = verified_periods(leaf, intermediates, trust)?;
    let expiry = periods.into_iter().flatten().map(|period| period.end).min();
    let days = expiry.map(|expiry| expiry.since(SystemClock.wall()).get() / MS_PER_DAY);
    Ok(days.map(|days| u32::try_from(days).unwrap_or(u32::MAX).min(DAYS_MAX)))
}

/// Returns when the CA in the file `ca` expires, if the certificate in the file `issued` outlives it.
///
/// # Errors
/// Fails if one of the files cannot be read.
pub fn earlier_expiry_of_ca(ca: &Path, issued: &Path) -> Result<Option<Timestamp>, TlsError> {
    let leaf = &pem::certificates(issued)?[0];
    let own = validity_period(leaf)?.end;
    let periods = verified_periods(leaf, &[], &Trust::File(ca.to_owned()))?;
    Ok(periods.into_iter().flatten().map(|period| period.end).find(|end| *end < own))
}

/// Checks the dates of a port's own certificate. Its issuer and names are for the clients to check.
///
/// # Errors
/// Fails if the files cannot be read or the certificate is not valid now.
pub(super) fn check_dates(files: &Files) -> Result<(), TlsError> {
    let (Some(path), Some((chain, _))) = (&files.cert, files.chain_and_key()?) else { return Ok(()) };
    match validity_period(&chain[0]) {
        Ok(period) if !period.contains(&SystemClock.wall()) => {
            let Range { start, end } = period;
            Err(TlsError::file(path, format!("the certificate is valid only from {start} to {end}")))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns the validity periods along the verified chain, or `None` if `leaf` is not valid now.
fn verified_periods(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    trust: &Trust,
) -> Result<Option<Vec<Range<Timestamp>>>, TlsError> {
    let roots = roots(trust)?;
    let certificate = EndEntityCert::try_from(leaf).map_err(|error| TlsError::Unfit(error.to_string()))?;
    let now = Duration::from_millis(SystemClock.wall().as_millis());
    let algorithms = provider().signature_verification_algorithms.all;
    let (time, usage) = (UnixTime::since_unix_epoch(now), KeyUsage::server_auth());
    let verified =
        certificate.verify_for_usage(algorithms, &roots.roots, intermediates, time, usage, None, None);
    let Ok(path) = verified else { return Ok(None) };
    let mut periods = vec![validity_period(leaf)?];
    for issuer in path.intermediate_certificates() {
        periods.push(validity_period(&issuer.der())?);
    }
    periods.extend(root_period(path.anchor(), trust));
    Ok(Some(periods))
}

/// rustls ignores the dates of a root CA, but OpenSSL and Go reject an expired one. A CA that was renewed with the
/// same key can be in the file twice.
fn root_period(root: &TrustAnchor<'_>, trust: &Trust) -> Option<Range<Timestamp>> {
    let Trust::File(file) = trust else { return None };
    let key: &[u8] = &root.subject_public_key_info;
    let has_key = |ca: &CertificateDer<'_>| {
        webpki::anchor_from_trusted_cert(ca).is_ok_and(|ca| *ca.subject_public_key_info == *key)
    };
    let copies = pem::certificates(file).ok()?.into_iter().filter(has_key);
    copies.filter_map(|ca| validity_period(&ca).ok()).max_by_key(|period| period.end)
}

fn validity_period(certificate: &CertificateDer<'_>) -> Result<Range<Timestamp>, TlsError> {
    let (_rest, parsed) = x509_parser::parse_x509_certificate(certificate)
        .map_err(|error| TlsError::Unfit(format!("cannot read the certificate's expiry date: {error}")))?;
    let time = |seconds: i64| Timestamp::from_millis(u64::try_from(seconds).unwrap_or(0) * 1000);
    Ok(time(parsed.validity().not_before.timestamp())..time(parsed.validity().not_after.timestamp()))
}
