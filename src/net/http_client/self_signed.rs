//! Accepts a server that presents one of the certificates of the CA file as its own.
//!
//! `openssl req -x509` marks a self-signed certificate as a CA, and webpki refuses a CA's certificate as that of a server.
//! Its holder could issue itself any certificate, so accepting it adds no trust. Its dates and names are still checked.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::tls::{pem, provider};

#[derive(Debug)]
pub(super) struct Verifier {
    standard: Arc<WebPkiServerVerifier>,
    listed: Vec<CertificateDer<'static>>,
}

impl Verifier {
    pub(super) fn new(roots: Arc<RootCertStore>, ca_file: &Path) -> anyhow::Result<Verifier> {
        Ok(Verifier {
            standard: WebPkiServerVerifier::builder_with_provider(roots, provider()).build()?,
            listed: pem::certificates(ca_file)?,
        })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.standard.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // webpki reports this error only after it has checked the dates.
            Err(Error::InvalidCertificate(CertificateError::Other(error)))
                if matches!(error.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
                    && self.listed.iter().any(|listed| listed.as_ref() == certificate.as_ref()) =>
            {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;
    use crate::tls::{Trust, roots};

    fn self_signed(last_year: i32) -> Certificate {
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn self_signed_certificate_must_be_listed_current_and_for_the_host() {
        let [listed, expired, unlisted] = [2200, 2001, 2200].map(self_signed);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [listed.pem(), expired.pem()].concat()).unwrap();
        let roots = roots(&Trust::File(file.path().into())).unwrap();
        let verifier = Verifier::new(Arc::new(roots), file.path()).unwrap();
        let accepts = |certificate: &Certificate, host: &'static str| {
            let name = ServerName::try_from(host).unwrap();
            verifier.verify_server_cert(certificate.der(), &[], &name, &[], UnixTime::now()).is_ok()
        };
        assert!(accepts(&listed, "localhost"));
        assert!(!accepts(&listed, "other.localhost"));
        assert!(!accepts(&expired, "localhost"));
        assert!(!accepts(&unlisted, "localhost"));
    }
}
