//! Removes the secret part of API tokens from messages.
//!
//! Errors quote the offending value, and users paste tokens where a file name or an id belongs. The token's
//! id is kept, because it is public and identifies the token.

use std::borrow::Cow;

use super::plain_text::PlainText;

/// How every token begins: `rft_ID_SECRET`.
const PREFIX: &str = "rft_";
/// A secret has 64 hex digits. Messages may cut a value short, so a shorter run counts too.
const SECRET_CHARS_MIN: usize = 8;

/// The text with each token written as `rft_ID_***`.
pub fn redact_tokens(text: &str) -> Cow<'_, str> {
    let (mut redacted, mut copied) = (String::new(), 0);
    for (at, _) in text.match_indices(PREFIX) {
        let Some((id, secret)) = split_token(&text[at..]) else { continue };
        let secret_at = at + PREFIX.len() + id.len() + 1;
        redacted.push_str(&text[copied..secret_at]);
        redacted.push_str("***");
        copied = secret_at + secret.len();
    }
    if copied == 0 { text.into() } else { (redacted + &text[copied..]).into() }
}

/// Like [`redact_tokens`], for a program's output, in which control sequences can interrupt a token. Output with a token
/// loses those sequences.
pub fn redact_tokens_in_output(text: &mut String) {
    if let Some(plain) = PlainText::of(text.as_bytes())
        && let Cow::Owned(redacted) = redact_tokens(&String::from_utf8_lossy(&plain.bytes))
    {
        *text = redacted;
    } else if let Cow::Owned(redacted) = redact_tokens(text) {
        *text = redacted;
    }
}

/// The id of a token, if the text begins with one.
pub fn id_of_token(text: &str) -> Option<&str> {
    split_token(text.trim_start()).map(|(id, _)| id)
}

fn split_token(text: &str) -> Option<(&str, &str)> {
    let (id, rest) = split_run(text.strip_prefix(PREFIX)?, char::is_ascii_alphanumeric);
    let (secret, _) = split_run(rest.strip_prefix('_')?, char::is_ascii_hexdigit);
    (secret.len() >= SECRET_CHARS_MIN).then_some((id, secret))
}

fn split_run(text: &str, belongs: fn(&char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(&c)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_in_output_is_redacted_across_control_sequences() {
        for (output, expected) in [
            ("T=\x1b[31mrft_\x1b[m\x1b[Kk3_01234567\r89abcdef", "T=rft_k3_***"),
            ("\x1b[31mno token\x1b[m", "\x1b[31mno token\x1b[m"),
        ] {
            let mut text = output.to_owned();
            redact_tokens_in_output(&mut text);
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn secrets_are_removed_and_everything_else_is_kept() {
        let secret = "0f".repeat(32);
        let text = format!("cannot read \"/é/rft_k3x9q2ab_{secret}\" or rft_local_{}…", &secret[..20]);
        assert_eq!(redact_tokens(&text), "cannot read \"/é/rft_k3x9q2ab_***\" or rft_local_***…");
        for harmless in ["", "it begins with rft_", "rft_ID_SECRET", "rft_rft_rft_", "rft_prod_admin.txt"] {
            assert_eq!(redact_tokens(harmless), harmless);
        }
    }
}
