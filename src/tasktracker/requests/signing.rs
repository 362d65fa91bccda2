//! The id and the signatures of a call, in the format of the Standard Webhooks specification.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac};

use super::secret_file::Lines;

/// The lengths of a key that the specification allows.
const KEY_BYTES: std::ops::RangeInclusive<usize> = 24..=64;
/// A rotation needs the old key and the new one.
const KEYS_MAX: usize = 2;
/// An id has 128 bits, like a UUID.
const ID_BYTES: usize = 16;

/// The keys of one receiver. `Debug` prints only their algorithm.
#[derive(Debug)]
pub(super) struct SigningKeys(Vec<hmac::Key>);

impl SigningKeys {
    pub(super) fn parse(lines: &Lines<'_>) -> Result<SigningKeys, String> {
        if !(1..=KEYS_MAX).contains(&lines.len()) {
            return Err(format!("has {} lines; write one key, or two during a rotation", lines.len()));
        }
        let key = |(number, line): &(usize, &str)| {
            let bytes = STANDARD.decode(line.strip_prefix("whsec_").unwrap_or(line)).unwrap_or_default();
            if !KEY_BYTES.contains(&bytes.len()) {
                let (min, max) = KEY_BYTES.into_inner();
                return Err(format!(
                    "line {number} must be `whsec_` followed by {min} to {max} bytes in Base64, such as the output of \
                     `openssl rand -base64 32`"
                ));
            }
            Ok(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        };
        lines.iter().map(key).collect::<Result<_, _>>().map(SigningKeys)
    }

    /// Returns the value of `webhook-signature`, which has one signature for each key.
    pub(super) fn sign(&self, id: &str, unix_seconds: u64, body: &[u8]) -> String {
        let head = format!("{id}.{unix_seconds}.");
        let signature = |key: &hmac::Key| {
            let mut mac = hmac::Context::with_key(key);
            mac.update(head.as_bytes());
            mac.update(body);
            format!("v1,{}", STANDARD.encode(mac.sign()))
        };
        self.0.iter().map(signature).collect::<Vec<_>>().join(" ")
    }
}

/// Returns the value of `webhook-id`. Receivers store it, and a retry may run on a later release, so it must never change.
/// It is a hash, because the specification forbids dots, and so that it reveals nothing about the job.
pub(super) fn call_id(cluster_id: &str, idempotency_key: &str) -> String {
    let hash = digest::digest(&digest::SHA256, format!("{cluster_id}\n{idempotency_key}").as_bytes());
    let mut id = String::from("msg_");
    for byte in &hash.as_ref()[..ID_BYTES] {
        write!(id, "{byte:02x}").expect("writing to a String cannot fail");
    }
    id
}
