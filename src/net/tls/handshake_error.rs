//! Turns TLS handshake failures into messages that name the cause and the fix.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Returns whether the other side responded with something other than TLS.
pub(super) fn is_not_tls(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(tls, Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)))
}

/// Returns whether a connection ended because the other side rejected our certificate. In TLS 1.3, the alert
/// arrives with the first response after the handshake, and the HTTP/2 layer preserves only its text.
#[cfg(feature = "node")]
pub fn is_certificate_rejected(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut chain = std::iter::successors(Some(error), |error| error.source());
    chain.any(|error| error.to_string().starts_with("received fatal alert: "))
}

/// Describes a handshake error. In the result, "it" refers to the other side of the connection.
pub fn describe(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof => "it closed the connection during the handshake".into(),
            _ => error.to_string(),
        };
    };
    match tls {
        Error::InvalidCertificate(problem) => describe_certificate_error(problem),
        Error::AlertReceived(alert) => describe_alert(*alert),
        Error::InvalidMessage(_) => "it does not use TLS".into(),
        Error::NoCertificatesPresented => "it presented no certificate".into(),
        other => other.to_string(),
    }
}

fn describe_certificate_error(problem: &CertificateError) -> String {
    match problem {
        // All CAs that `raftsman tls` creates have the same name, so the wrong one causes a bad signature
        // instead of an unknown issuer.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate was issued by an untrusted CA; specify that CA's certificate file".into()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "its certificate has expired".into()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "its certificate is not valid yet; compare the clocks".into()
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "its certificate has no subject alternative name".into()
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            // rustls formats each name as `DnsName("n1")` or `IpAddress(10.0.0.1)`.
            let bare = |name: &String| {
                let inner = name.split_once('(').map_or(name.as_str(), |(_, inner)| inner);
                inner.trim_matches(['"', ')']).to_owned()
            };
            let names: Vec<String> = presented.iter().map(bare).collect();
            format!("its certificate is for {}, not for {}", names.join(", "), expected.to_str())
        }
        CertificateError::Other(inner) => match inner.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => "its certificate is self-signed or that of a CA".into(),
            Some(webpki::Error::UnsupportedCertVersion) => {
                "its certificate is older than X.509 version 3".into()
            }
            _ => inner.0.to_string(),
        },
        other => format!("its certificate was rejected: {other}"),
    }
}

fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::CertificateRequired | AlertDescription::NoCertificate => {
            "it requires a client certificate, but none was presented".into()
        }
        // `DecryptError` indicates a CA with the same name but a different key.
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it does not trust the CA that issued our certificate".into()
        }
        AlertDescription::CertificateExpired => "it reports that our certificate has expired".into(),
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::AccessDenied => "it rejected our certificate; see its log for the reason".into(),
        other => format!("it rejected the handshake with the alert {other:?}"),
    }
}
