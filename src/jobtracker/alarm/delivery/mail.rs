//! Sends alarm notifications by email over SMTP.

use anyhow::Context as _;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};

use super::{MailOptions, MailSecurity};
use crate::platform::host;

/// Sends one email to all recipients.
///
/// # Errors
/// Fails unless the server confirms that it accepted the email.
pub(super) async fn send(options: &MailOptions, subject: String, text: String) -> anyhow::Result<()> {
    let message = build_message(options, subject, text)?;
    transport(options)?.send(message).await?;
    Ok(())
}

/// Builds the email with the headers that large providers expect. They reject an email without a message id,
/// and guess the encoding of one without a charset.
fn build_message(options: &MailOptions, subject: String, text: String) -> anyhow::Result<Message> {
    let from = mailbox(&options.from)?;
    let id = format!("<{:016x}{:016x}@{}>", fastrand::u64(..), fastrand::u64(..), domain(&from.email));
    // This header suppresses out-of-office replies (RFC 3834).
    let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
    let automatic = HeaderValue::new(automatic, "auto-generated".into());
    let mut message =
        Message::builder().message_id(Some(id)).raw_header(automatic).from(from).subject(subject);
    for to in &options.to {
        message = message.to(mailbox(to)?);
    }
    message.singlepart(SinglePart::plain(text)).context("cannot build the email")
}

/// Returns the address's domain, or `localhost` if it is not ASCII, which message ids and the SMTP greeting
/// require.
fn domain(address: &Address) -> &str {
    Some(address.domain()).filter(|domain| domain.is_ascii()).unwrap_or("localhost")
}

fn mailbox(address: &str) -> anyhow::Result<Mailbox> {
    address.parse().with_context(|| format!("invalid email address {address:?}"))
}

/// Returns whether `text` is a valid sender or recipient address.
pub(in crate::jobtracker) fn is_address(text: &str) -> bool {
    text.parse::<Mailbox>().is_ok()
}

fn transport(options: &MailOptions) -> anyhow::Result<AsyncSmtpTransport<Tokio1Executor>> {
    let tls = || TlsParameters::new(options.host.clone()).context("cannot set up TLS for the SMTP server");
    let security = match options.security {
        MailSecurity::StartTls => Tls::Required(tls()?),
        MailSecurity::Tls => Tls::Wrapper(tls()?),
        MailSecurity::Plain => Tls::None,
    };
    let transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&options.host)
        .port(options.port)
        .tls(security)
        .hello_name(ClientId::Domain(greeting(&mailbox(&options.from)?.email, host())))
        .timeout(Some(options.timeout));
    if options.user.is_empty() {
        return Ok(transport.build());
    }
    let file = &options.password_file;
    let password = std::fs::read_to_string(file)
        .with_context(|| format!("cannot read the SMTP password file {}", file.display()))?;
    let password = password.trim_end_matches(['\r', '\n']).to_owned();
    Ok(transport.credentials(Credentials::new(options.user.clone(), password)).build())
}

/// Returns the host name for the SMTP greeting. A server may reject a name without a domain, so the sender's
/// domain replaces such a name.
fn greeting(from: &Address, host: String) -> String {
    if host.contains('.') { host } else { domain(from).to_owned() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn formatted_mail(subject: &str, text: &str) -> String {
        let options = MailOptions {
            host: "127.0.0.1".into(),
            port: 25,
            security: MailSecurity::Plain,
            user: String::new(),
            password_file: "".into(),
            from: "Raftsman <raftsman@example.com>".into(),
            to: vec!["ops@example.com".into()],
            batch: Duration::ZERO,
            timeout: Duration::ZERO,
        };
        let mail =
            build_message(&options, subject.into(), text.into()).expect("the email is valid").formatted();
        String::from_utf8(mail).expect("the email is ASCII")
    }

    #[test]
    fn mail_has_message_id_and_charset() {
        let mail = formatted_mail("[raftsman] test", "This is a test.\n");
        let (headers, text) = mail.split_once("\r\n\r\n").expect("headers and text");
        let of = |name: &str| headers.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let id = of("Message-ID: ");
        assert!(id.starts_with('<') && id.ends_with("@example.com>") && id.len() == 46, "{id:?}");
        assert!(!formatted_mail("", "").contains(id), "message ids must be unique");
        assert_eq!((of("MIME-Version: "), of("Auto-Submitted: ")), ("1.0", "auto-generated"));
        assert_eq!(of("Content-Type: "), "text/plain; charset=utf-8");
        assert_eq!(of("Content-Transfer-Encoding: "), "7bit");
        assert!(!of("Date: ").is_empty());
        assert_eq!(text.trim_end(), "This is a test.");
    }

    #[test]
    fn chinese_text_is_encoded() {
        let mail = formatted_mail("[raftsman] WARNING backlog_age 订单", "订单: 3 runs are ready");
        assert!(mail.is_ascii(), "{mail}");
        assert!(mail.contains("Subject: [raftsman] WARNING backlog_age =?utf-8?b?6K6i5Y2V?="), "{mail}");
        assert!(mail.contains("=E8=AE=A2=E5=8D=95: 3 runs are ready"), "{mail}");
    }

    #[test]
    fn smtp_greeting_has_a_domain() {
        let from: Address = "raftsman@example.com".parse().expect("the address is valid");
        assert_eq!(greeting(&from, "n1.example.org".into()), "n1.example.org");
        assert_eq!(greeting(&from, "n1".into()), "example.com");
    }
}
