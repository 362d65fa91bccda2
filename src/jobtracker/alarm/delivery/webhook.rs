//! Sends each notification to a webhook as one POST request, signed if a secret is configured. Any status
//! other than 2xx is a failure, and so is a chat bot's response that contains an error code.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use hmac::{Hmac, Mac as _};
use reqwest::Url;
use reqwest::header::CONTENT_TYPE;
use sha2::Sha256;

use super::notification::WebhookMessage;
use super::{WebhookOptions, chat};
use crate::domain::{Clock as _, SystemClock};
use crate::net::http_client::{ProxyPolicy, Trust, client};

/// The header that holds `sha256=` followed by the hexadecimal HMAC of the body.
const SIGNATURE_HEADER: &str = "x-raftsman-signature";

/// Posts one notification.
///
/// # Errors
/// Fails unless the receiver confirms that it accepted the notification.
pub(super) async fn post(
    options: &WebhookOptions,
    timeout: Duration,
    message: WebhookMessage,
) -> anyhow::Result<()> {
    let url: Url = options.url.parse().context("invalid webhook URL")?;
    let client = client(&url, &Trust::System, ProxyPolicy::Never)?.timeout(timeout).build()?;
    let secret = options.secret_file.as_deref().map(secret).transpose()?;
    let request = if let Some(bot) = options.bot {
        let (url, body) = chat::message(bot, url, secret.as_deref(), SystemClock.wall(), message.text);
        client.post(url).body(body.to_string())
    } else {
        let body = serde_json::to_vec(&message.body).context("cannot serialize the webhook body")?;
        let signature = secret.map(|secret| signature(&secret, &body));
        let request = client.post(url).body(body);
        signature.into_iter().fold(request, |request, signature| request.header(SIGNATURE_HEADER, signature))
    };
    // The URL may contain a token, so it is removed from errors.
    let response = request.header(CONTENT_TYPE, "application/json").send().await;
    let response = response.map_err(|error| anyhow!(error.without_url()))?;
    let status = response.status();
    if status.is_success() && options.bot.is_some() {
        let response_body = response.bytes().await.map_err(|error| anyhow!(error.without_url()))?;
        return chat::rejection(&response_body).map_or(Ok(()), |why| Err(anyhow!(why)));
    }
    if status.is_success() {
        return Ok(());
    }
    let not_followed = if status.is_redirection() { "; redirects are not followed" } else { "" };
    Err(anyhow!("the webhook responded with {status}{not_followed}"))
}

fn secret(file: &Path) -> anyhow::Result<Vec<u8>> {
    let secret = std::fs::read(file)
        .with_context(|| format!("cannot read the webhook secret file {}", file.display()))?;
    let secret = secret.trim_ascii();
    anyhow::ensure!(!secret.is_empty(), "the webhook secret file {} is empty", file.display());
    Ok(secret.to_vec())
}

fn signature(secret: &[u8], body: &[u8]) -> String {
    let hex: String = hmac(secret, body).iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256={hex}")
}

pub(super) fn hmac(key: &[u8], text: &[u8]) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.update(text);
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test case 2 of RFC 4231.
    #[test]
    fn the_signature_is_the_hmac_of_the_body() {
        assert_eq!(
            signature(b"Jefe", b"what do ya want for nothing?"),
            "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }

    #[test]
    fn secret_file_is_trimmed_and_must_not_be_empty() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("secret");
        let problem = secret(&file).unwrap_err().to_string();
        assert!(problem.contains("cannot read"), "{problem}");
        std::fs::write(&file, "s3cret\n").unwrap();
        assert_eq!(secret(&file).unwrap(), b"s3cret");
        std::fs::write(&file, "\n").unwrap();
        assert!(secret(&file).is_err());
    }
}
