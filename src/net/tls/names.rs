//! Decides which client certificates identify a JobTracker. The CA vouches for a certificate's names, and an
//! allowlist defines which names are JobTrackers.
//!
//! The same CA may issue certificates to TaskTrackers and users, and those must not be accepted as
//! JobTrackers.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use webpki::EndEntityCert;

/// An allowlist of certificate names and IP addresses. `*.example.org` matches every name one level below
/// example.org.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    fixed: Vec<String>,
    members: Members,
}

/// Whether the hosts of the cluster's current members are also allowed.
#[derive(Clone, Default)]
enum Members {
    #[default]
    Excluded,
    /// They are allowed once the running node provides their addresses.
    Wanted,
    #[cfg_attr(not(feature = "server"), expect(dead_code, reason = "only a JobTracker has members"))]
    From(Arc<dyn Fn() -> Vec<String> + Send + Sync>),
}

impl std::fmt::Debug for Members {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if matches!(self, Members::Excluded) { "excluded" } else { "included" })
    }
}

impl PartialEq for Members {
    fn eq(&self, other: &Members) -> bool {
        matches!(self, Members::Excluded) == matches!(other, Members::Excluded)
    }
}

impl Eq for Members {}

impl Names {
    /// Creates an allowlist from names or addresses, each with or without a port.
    pub fn of<'a>(names: impl IntoIterator<Item = &'a str>) -> Names {
        let bare = |text: &str| super::dial::host(text).to_ascii_lowercase();
        let fixed = names.into_iter().map(bare).filter(|name| !name.is_empty()).collect();
        Names { fixed, members: Members::Excluded }
    }

    /// Also accepts the hosts of the cluster's members, so that a node added later needs no restart of the others.
    #[must_use]
    pub fn and_members(self) -> Names {
        Names { members: Members::Wanted, ..self }
    }

    /// Sets where [`Names::and_members`] gets the current peer addresses.
    #[cfg(feature = "server")]
    pub fn with_member_source(self, addresses: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Names {
        match self.members {
            Members::Excluded => self,
            Members::Wanted | Members::From(_) => {
                Names { members: Members::From(Arc::new(addresses)), ..self }
            }
        }
    }

    /// Returns the names that are currently accepted.
    fn current(&self) -> Vec<String> {
        let mut names = self.fixed.clone();
        if let Members::From(addresses) = &self.members {
            names.extend(Names::of(addresses().iter().map(String::as_str)).fixed);
        }
        names.sort();
        names.dedup();
        names
    }

    pub fn is_empty(&self) -> bool {
        self.fixed.is_empty()
    }

    fn allow(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(certificate) = EndEntityCert::try_from(certificate) else { return false };
        self.current().iter().any(|name| match name.strip_prefix("*.") {
            Some(parent) => {
                certificate.valid_dns_names().any(|presented| is_direct_subdomain(presented, parent))
            }
            None => ServerName::try_from(name.as_str())
                .is_ok_and(|name| certificate.verify_is_valid_for_subject_name(&name).is_ok()),
        })
    }
}

fn is_direct_subdomain(name: &str, parent: &str) -> bool {
    let below = name.split_once('.').filter(|(first, _)| !first.is_empty());
    below.is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)) && name.parse::<IpAddr>().is_err()
}

/// The certificate was issued by the trusted CA, but has none of the allowed names.
#[derive(Clone, Debug, thiserror::Error)]
#[error("its certificate has none of the allowed JobTracker names: {}", .0.join(", "))]
struct UnknownPeerName(Vec<String>);

/// Verifies a client certificate against the CA and then against the allowed names.
#[derive(Debug)]
pub(super) struct PeerVerifier {
    pub(super) ca_verifier: Arc<dyn ClientCertVerifier>,
    pub(super) names: Names,
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.ca_verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.ca_verifier.verify_client_cert(presented, intermediates, now)?;
        if self.names.allow(presented) {
            return Ok(verified);
        }
        let unknown = OtherError(Arc::new(UnknownPeerName(self.names.current())));
        Err(Error::InvalidCertificate(CertificateError::Other(unknown)))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.ca_verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.ca_verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.ca_verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::tests::certificate;

    #[test]
    fn a_certificate_is_known_by_any_of_its_names() {
        let known = |names: &[&str], presented: &[&str]| {
            Names::of(names.iter().copied()).allow(&certificate(presented))
        };
        assert!(known(&["n1.example:5871", "n2.example"], &["n2.example"]));
        assert!(known(&["10.0.0.7:5871"], &["n7", "10.0.0.7"]));
        assert!(known(&["[fd00::1]:5871"], &["fd00::1"]));
        assert!(known(&["*.Jobs.example"], &["n3.jobs.example"]));
        assert!(known(&["n3.jobs.example"], &["*.jobs.example"]));
        assert!(!known(&["*.jobs.example"], &["jobs.example", "a.b.jobs.example", "n3.jobs.example.org"]));
        assert!(!known(&["n1.example"], &["worker.example"]));
        assert!(!known(&[], &["n1.example"]));
    }
}
