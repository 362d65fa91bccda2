//! Posts one message to a target's URL. Any status other than 2xx is a failure, and so is a chat bot's response
//! that contains an error code. Redirects are not followed, and errors contain neither the URL nor the secret.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use hmac::{Hmac, Mac as _};
use raftsman_domain::{Clock as _, SystemClock};
use raftsman_net::http_client::{self, ProxyPolicy, Trust, client};
use raftsman_protocol::truncate_utf8;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Response, StatusCode, Url};
use sha2::Sha256;

use super::chat::{self, Chat};
use super::notification::WebhookBody;
use super::run_log::one_line;
use super::{SendError, pagerduty};
use crate::node_state::alarm_targets::{Origin, Target};

/// The header that holds `sha256=` followed by the hexadecimal HMAC of the body.
const SIGNATURE_HEADER: &str = "x-raftsman-signature";
/// Reading a response stops after this many bytes. A chat service's response is a short line.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The maximum length of a service's explanation in an error.
const REASON_BYTES_MAX: usize = 200;
/// Shorter parts of a URL, such as `send` or `v2`, are not credentials.
const CREDENTIAL_BYTES_MIN: usize = 6;

/// The content of one request.
#[derive(Debug)]
pub(super) enum Message {
    Webhook(WebhookBody),
    PagerDuty(WebhookBody),
    /// Escaped text.
    Chat(Chat, String),
}

/// Posts one message. The timeout covers the connection, the request and the response.
///
/// # Errors
/// Fails unless the receiver confirms that it accepted the message.
pub(super) async fn post(target: &Target, timeout: Duration, message: Message) -> Result<(), SendError> {
    let url: Url = target.settings.url.reveal().parse().context("invalid webhook URL")?;
    let client = client(&url, &Trust::System, ProxyPolicy::Never)?.timeout(timeout).build();
    let client = client.context("cannot create the HTTP client")?;
    let secret = secret_of(target)?;
    let (request, chat) = match message {
        Message::Webhook(body) => {
            let body = serde_json::to_vec(&body).context("cannot serialize the webhook body")?;
            let mut request = client.post(url.clone());
            if let Some(secret) = &secret {
                request = request.header(SIGNATURE_HEADER, signature(secret, &body));
            }
            (request.body(body), None)
        }
        Message::PagerDuty(body) => {
            let key = secret
                .as_deref()
                .context("the PagerDuty target has no integration key; set it as the target's secret")?;
            let event = pagerduty::event(&String::from_utf8_lossy(key), &body);
            (client.post(url.clone()).body(event.to_string()), None)
        }
        Message::Chat(chat, text) => {
            let (url, body) = chat::message(chat, url.clone(), secret.as_deref(), SystemClock.wall(), text);
            (client.post(url).body(body.to_string()), Some(chat))
        }
    };
    // The URL may contain a token, so it is removed from errors.
    let response = request.header(CONTENT_TYPE, "application/json").send().await;
    let response = response.map_err(|error| anyhow!(error.without_url()))?;
    check_response(response, chat, |reason| redact(reason, &url, secret.as_deref())).await
}

async fn check_response(
    response: Response,
    chat: Option<Chat>,
    redact: impl Fn(&str) -> String,
) -> Result<(), SendError> {
    let status = response.status();
    if status.is_success() {
        return match chat {
            None | Some(Chat::Slack) => Ok(()),
            Some(Chat::DingTalk | Chat::Feishu | Chat::WeCom) => {
                let body = read_body(response).await?;
                chat::rejection(&body, redact).map_or(Ok(()), Err)
            }
        };
    }
    let retry_after =
        response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let mut detail =
        if status.is_redirection() { "; redirects are not followed".to_owned() } else { String::new() };
    if chat == Some(Chat::Slack) {
        // Slack explains an error with a code such as `channel_is_archived`.
        let body = read_body(response).await.unwrap_or_default();
        if !body.is_empty() && body.iter().all(|byte| byte.is_ascii_lowercase() || *byte == b'_') {
            detail = format!(": {}{detail}", redact(&String::from_utf8_lossy(&body)));
        }
    }
    let error = anyhow!("the webhook responded with {status}{detail}");
    Err(match status {
        StatusCode::BAD_REQUEST
        | StatusCode::CONFLICT
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNPROCESSABLE_ENTITY => SendError::Rejected(error),
        _ => SendError::Unavailable { error, retry_after: Duration::from_secs(retry_after.unwrap_or(0)) },
    })
}

async fn read_body(mut response: Response) -> anyhow::Result<Vec<u8>> {
    let body = http_client::read_limited(&mut response, RESPONSE_BYTES_MAX).await;
    body.map_err(|error| anyhow!(error.without_url()))
}

/// Removes the secret and the parts of the URL from a service's explanation, which may quote the request.
fn redact(reason: &str, url: &Url, secret: Option<&[u8]>) -> String {
    let parts =
        url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '='])).chain(url.password());
    let mut credentials: Vec<String> = parts.map(str::to_owned).collect();
    credentials.extend(url.query_pairs().map(|(_, value)| value.into_owned()));
    credentials.retain(|part| part.len() >= CREDENTIAL_BYTES_MIN);
    credentials.extend(secret.map(|secret| String::from_utf8_lossy(secret).into_owned()));
    credentials.sort_by_key(|credential| std::cmp::Reverse(credential.len()));
    let reason = credentials
        .iter()
        .fold(reason.to_owned(), |reason, credential| reason.replace(credential.as_str(), "***"));
    truncate_utf8(one_line(&reason), REASON_BYTES_MAX)
}

fn secret_of(target: &Target) -> anyhow::Result<Option<Vec<u8>>> {
    match &target.origin {
        Origin::Configured { secret_file } => secret_file.as_deref().map(secret).transpose(),
        Origin::Stored => {
            let stored = target.settings.secret.reveal();
            Ok((!stored.is_empty()).then(|| stored.as_bytes().to_vec()))
        }
    }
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
    fn explanation_loses_the_url_and_the_secret() {
        let url = Url::parse("https://chat.example/send/path-token?key=query%2Btoken").unwrap();
        let reason = "/send/path-token, query%2Btoken, query+token\nand pw are wrong";
        assert_eq!(redact(reason, &url, Some(b"pw")), "/send/***, ***, *** and *** are wrong");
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
