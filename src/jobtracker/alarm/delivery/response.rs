//! Interprets a receiver's HTTP response. Any status other than 2xx is a failure, and so is a chat service's response that
//! does not confirm the message. An error quotes the receiver's explanation, without credentials.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::anyhow;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use raftsman_domain::{Clock as _, SystemClock, Timestamp};
use raftsman_net::http_client;
use raftsman_protocol::truncate_utf8;
use reqwest::header::{CONTENT_TYPE, DATE, HeaderMap, HeaderName, RETRY_AFTER};
use reqwest::{Response, StatusCode, Url};

use super::SendError;
use super::chat::{self, Chat};
use super::run_log::one_line;

/// Reading a response stops after this many bytes. The longest is Telegram's, which repeats the message with JSON escapes.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// The maximum length of a service's explanation in an error.
const REASON_BYTES_MAX: usize = 300;
/// Shorter parts of a URL's path and query, such as `send` or `v2`, are not credentials.
const CREDENTIAL_BYTES_MIN: usize = 6;

/// Fails unless the receiver confirms that it accepted the message.
pub(super) async fn check(
    response: Response,
    chat: Option<Chat>,
    redact: impl Fn(&str) -> String,
) -> Result<(), SendError> {
    let status = response.status();
    if status.is_success() {
        return match chat {
            None => Ok(()),
            // These two statuses have no body, and no page of a proxy has them.
            Some(Chat::Teams | Chat::Discord)
                if matches!(status, StatusCode::ACCEPTED | StatusCode::NO_CONTENT) =>
            {
                Ok(())
            }
            Some(chat) => chat::check(chat, &read_body(response).await?, redact),
        };
    }
    let mut retry_after = retry_after(response.headers(), SystemClock.wall()).unwrap_or_default();
    // The start of an error page is only markup.
    let is_page = header(response.headers(), CONTENT_TYPE).is_some_and(|kind| kind.starts_with("text/html"));
    let detail = if status.is_redirection() {
        "; redirects are not followed".to_owned()
    } else if is_page {
        String::new()
    } else {
        let body = read_body(response).await.unwrap_or_default();
        if chat == Some(Chat::Telegram)
            && let Some(migrated) = chat::telegram::Migrated::of(&body)
        {
            return Err(anyhow::Error::from(migrated).into());
        }
        if matches!(chat, Some(Chat::Discord | Chat::Telegram)) {
            retry_after = retry_after.max(chat::retry_after(&body).unwrap_or_default());
        }
        let reason = redact(String::from_utf8_lossy(&body).trim());
        if reason.is_empty() { reason } else { format!(": {reason}") }
    };
    let error = anyhow!("the webhook responded with {status}{detail}");
    Err(match status {
        // Telegram has this status for an unknown chat, so the notifications must wait until the target is corrected.
        StatusCode::BAD_REQUEST if chat == Some(Chat::Telegram) => {
            SendError::Unavailable { error, retry_after }
        }
        StatusCode::BAD_REQUEST
        | StatusCode::CONFLICT
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNPROCESSABLE_ENTITY => SendError::Rejected(error),
        _ => SendError::Unavailable { error, retry_after },
    })
}

/// Removes the secret and the credentials in the URLs from a service's explanation, which may quote the request.
pub(super) fn redact(reason: &str, urls: &[&Url], secret: Option<&[u8]>) -> String {
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut credentials = Vec::from_iter(secret.map(|secret| String::from_utf8_lossy(secret).into_owned()));
    for url in urls {
        // A Telegram token is `ID:KEY`, and follows `bot` without a separator.
        let path = url.path().split('/').chain(url.path().split(['/', ':']));
        let parts = path.chain(url.query().unwrap_or_default().split(['&', '=']));
        let values = url.query_pairs().map(|(_, value)| value.into_owned());
        let parts = parts.flat_map(|part| [part.to_owned(), decoded(part)]).chain(values);
        credentials.extend(parts.filter(|part| part.len() >= CREDENTIAL_BYTES_MIN));
        let (user, password) = (url.username(), url.password().unwrap_or_default());
        if !(user.is_empty() && password.is_empty()) {
            let basic = STANDARD.encode(decoded(&format!("{user}:{password}")));
            credentials.extend([
                user.to_owned(),
                decoded(user),
                password.to_owned(),
                decoded(password),
                basic,
            ]);
        }
    }
    let in_json = |text: &String| text.replace('\\', r"\\").replace('"', "\\\"");
    let escaped: Vec<String> = credentials.iter().map(in_json).collect();
    credentials.extend(escaped.iter().map(|text| text.replace('/', r"\/")));
    credentials.extend(escaped);
    credentials.retain(|credential| !credential.is_empty());
    credentials.sort_by_key(|credential| std::cmp::Reverse(credential.len()));
    let reason = credentials
        .iter()
        .fold(reason.to_owned(), |reason, credential| reason.replace(credential.as_str(), "***"));
    truncate_utf8(one_line(&reason), REASON_BYTES_MAX)
}

/// Returns the pause that the receiver asks for, as seconds or as a date. A date counts from the response's own date if
/// it has one, because the clocks may differ.
fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let date = |name| httpdate::parse_http_date(header(headers, name)?).ok();
    let seconds = header(headers, RETRY_AFTER)?.parse().ok().map(Duration::from_secs);
    let now = date(DATE).unwrap_or(UNIX_EPOCH + Duration::from_millis(now.as_millis()));
    seconds.or_else(|| date(RETRY_AFTER)?.duration_since(now).ok())
}

fn header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

async fn read_body(mut response: Response) -> anyhow::Result<Vec<u8>> {
    let body = http_client::read_limited(&mut response, RESPONSE_BYTES_MAX).await;
    body.map_err(|error| anyhow!(error.without_url()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        // Sun, 06 Nov 1994 08:49:37 GMT.
        let now = Timestamp::from_millis(784_111_777_000);
        for (value, date, seconds) in [
            ("120", None, Some(120)),
            ("Sun, 06 Nov 1994 08:59:37 GMT", None, Some(600)),
            ("Sunday, 06-Nov-94 08:59:37 GMT", None, Some(600)),
            ("Sun, 06 Nov 1994 08:59:37 GMT", Some("Sun, 06 Nov 1994 08:59:07 GMT"), Some(30)),
            ("Sun, 06 Nov 1994 08:00:00 GMT", None, None),
            ("soon", None, None),
        ] {
            let mut headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            headers.extend(date.map(|date: &str| (DATE, date.parse().unwrap())));
            assert_eq!(retry_after(&headers, now), seconds.map(Duration::from_secs), "{value}");
        }
    }

    #[test]
    fn explanation_loses_the_url_and_the_secret() {
        let url = Url::parse("https://chat.example/send/path-token?key=query%2Btoken").unwrap();
        let reason = "/send/path-token, query%2Btoken, query+token\nand pw are wrong";
        assert_eq!(redact(reason, &[&url], Some(b"pw")), "/send/***, ***, *** and *** are wrong");
    }

    #[test]
    fn explanation_is_bounded_and_loses_encoded_credentials() {
        let proxy = Url::parse("http://ann:p%40ss@proxy.example:3128").unwrap();
        let reason = r#"ann, p@ss, Basic YW5uOnBAc3M= and "k\"e\/y" are wrong"#;
        assert_eq!(redact(reason, &[&proxy], Some(b"k\"e/y")), r#"***, ***, Basic *** and "***" are wrong"#);
        assert_eq!(redact(&"a".repeat(1000), &[], None).len(), REASON_BYTES_MAX);
    }
}
