//! The text form of an API token, `rft_ID_SECRET`. A token is shown once when it is generated; afterwards
//! only its hash is stored.

use std::fmt;

use raftsman_domain::TokenId;
use raftsman_net::tls;
use raftsman_state_machine::schema::token::SecretHash;
use sha2::{Digest as _, Sha256};

/// The prefix of every token, which lets secret scanners find tokens in logs and repositories.
const PREFIX: &str = "rft_";
const ID_CHARS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const ID_LENGTH: usize = 8;

/// A token as a caller presents it. `Debug` redacts the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenText {
    pub id: TokenId,
    secret: String,
}

impl fmt::Debug for TokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}_***", self.id)
    }
}

impl TokenText {
    /// Generates a token with a random id and a 256-bit random secret.
    pub fn generate() -> TokenText {
        TokenText::generate_with_prefix("")
    }

    /// Generates the token of a login session.
    pub(crate) fn generate_for_login_session() -> TokenText {
        TokenText::generate_with_prefix(TokenId::LOGIN_SESSION_PREFIX)
    }

    fn generate_with_prefix(prefix: &str) -> TokenText {
        let random: [u8; ID_LENGTH] = tls::random();
        let id: String = random.iter().map(|byte| char::from(ID_CHARS[usize::from(byte % 32)])).collect();
        TokenText::generate_with_id(TokenId::new(format!("{prefix}{id}")).expect("the id is printable"))
    }

    /// Generates a token with the given id and a 256-bit random secret.
    pub fn generate_with_id(id: TokenId) -> TokenText {
        let random: [u8; 32] = tls::random();
        TokenText { id, secret: random.iter().map(|byte| format!("{byte:02x}")).collect() }
    }

    pub fn parse(text: &str) -> Option<TokenText> {
        let (id, secret) = text.trim().strip_prefix(PREFIX)?.split_once('_')?;
        let is_valid =
            !id.is_empty() && secret.len() == 64 && secret.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = TokenId::new(id).ok().filter(|_| is_valid)?;
        Some(TokenText { id, secret: secret.to_ascii_lowercase() })
    }

    /// Returns the full text, including the secret.
    pub fn reveal(&self) -> String {
        format!("{PREFIX}{}_{}", self.id, self.secret)
    }

    /// Returns the SHA-256 of the secret. A fast, unsalted hash is sufficient, because the secret is too
    /// random to guess.
    pub fn hash(&self) -> SecretHash {
        Sha256::digest(&self.secret).into()
    }

    /// Returns whether the secret has this hash, comparing in constant time.
    pub fn matches(&self, hash: &SecretHash) -> bool {
        self.hash().iter().zip(hash).fold(0, |differs, (here, there)| differs | (here ^ there)) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_session_ids_count_as_sessions_and_their_secrets_are_redacted() {
        let session = TokenText::generate_for_login_session();
        assert!(session.id.is_login_session());
        assert!(!TokenId::new("ssoabcde").unwrap().is_login_session(), "an API token can have this id");
        assert_eq!(raftsman_domain::redact_tokens(&session.reveal()), format!("{session:?}"));
    }

    #[test]
    fn generated_token_round_trips_and_matches_its_hash() {
        let (one, two) = (TokenText::generate(), TokenText::generate());
        assert_eq!(TokenText::parse(&format!(" {}\n", one.reveal())).as_ref(), Some(&one));
        assert!(one.matches(&one.hash()) && !two.matches(&one.hash()));
        assert!(!format!("{one:?}").contains(&one.secret));
        for wrong in ["", "rft_", "rft_a", "rft_a_b", "rft__", &one.reveal()[1..], &one.reveal()[..70]] {
            assert_eq!(TokenText::parse(wrong), None, "{wrong}");
        }
    }
}
