//! Verifies the certificate of a database server, for both drivers.

use std::sync::Arc;

use mysql_async::SslOpts;
use raftsman_net::tls::{self, Trust};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;

use crate::table::DatabaseError;

/// mysql_async 0.37 skips the check of the name only if the text of its error has this word. That text quotes the expected name.
const MYSQL_ANY_NAME: &str = "NotValidForName";

/// What the certificate of a server must prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Verification {
    pub(crate) trust: Trust,
    /// False for `sslmode=verify-ca`.
    pub(crate) checks_name: bool,
}

/// Returns the configuration for PostgreSQL. Without a verification it trusts nothing, because the connection has no TLS.
pub(crate) fn client_config(verification: Option<&Verification>) -> Result<ClientConfig, DatabaseError> {
    let provider = tls::provider();
    let trusted = verification.map(|it| certificates(&it.trust)).transpose()?.unwrap_or_default();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let checks_name = verification.is_none_or(|it| it.checks_name);
    let verifier =
        Verifier { trusted, roots, checks_name, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| DatabaseError::of(&error))?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth())
}

/// The driver takes no verifier. It builds its own from encoded certificates and the default provider of the process.
pub(crate) fn mysql_options(verification: &Verification) -> Result<SslOpts, DatabaseError> {
    let _already_installed = (*tls::provider()).clone().install_default();
    let is_usable = |root: &CertificateDer<'_>| RootCertStore::empty().add(root.clone()).is_ok();
    let roots = certificates(&verification.trust)?.into_iter().filter(is_usable);
    let options = SslOpts::default()
        .with_disable_built_in_roots(true)
        .with_root_certs(roots.map(|root| root.to_vec().into()).collect());
    if verification.checks_name {
        return Ok(options);
    }
    Ok(options
        .with_danger_skip_domain_validation(true)
        .with_danger_tls_hostname_override(Some(MYSQL_ANY_NAME)))
}

fn certificates(trust: &Trust) -> Result<Vec<CertificateDer<'static>>, DatabaseError> {
    match trust {
        Trust::File(path) => tls::certificates(path).map_err(|error| DatabaseError::of(&error)),
        _ => Ok(rustls_native_certs::load_native_certs().certs),
    }
}

/// Accepts what libpq accepts: a certificate that a trusted one has issued, or that is itself trusted.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let mut is_named = false;
        if self.trusted.contains(certificate) {
            let (_, fields) =
                X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
            check_validity(&fields, now)?;
            is_named = is_named_by_subject(&fields, name);
        } else {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.checks_name && !is_named {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let (now, validity) = (now.as_secs().cast_signed(), certificate.validity());
    if now < validity.not_before.timestamp() {
        Err(CertificateError::NotValidYet)
    } else if now > validity.not_after.timestamp() {
        Err(CertificateError::Expired)
    } else {
        Ok(())
    }
}

/// The self-signed certificate of PostgreSQL's manual has its host only as the common name, which rustls ignores.
fn is_named_by_subject(certificate: &X509Certificate<'_>, name: &ServerName<'_>) -> bool {
    let mut common_names = certificate.subject().iter_common_name().filter_map(|it| it.as_str().ok());
    matches!(certificate.subject_alternative_name(), Ok(None))
        && common_names.any(|common_name| common_name.eq_ignore_ascii_case(&name.to_str()))
}
