//! Lossless JSON representation of job payloads and results. For example, a 28-digit number keeps all its
//! digits.
//!
//! Bytes are written as JSON if they are valid JSON, otherwise as a string if they are UTF-8, and otherwise
//! as an object with their length. If a typical JSON parser could not recover the same bytes from that, a
//! base64 field is added, which takes precedence. On input, a string becomes its UTF-8 bytes and any other
//! value becomes its JSON text exactly as sent. The media type has no influence.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::value::RawValue;
use serde_json::{Number, Value, json};

use super::Json;

/// A double represents every integer up to this value exactly. JavaScript and jq parse numbers as doubles.
pub(super) const DOUBLE_EXACT_MAX: u64 = 1 << 53;

pub(super) fn read(json: &str) -> Result<Bytes, String> {
    if !json.starts_with('"') {
        return Ok(json.as_bytes().to_vec().into());
    }
    let text = serde_json::from_str::<String>(json);
    text.map(Bytes::from)
        .map_err(|_| "is a string with an unpaired surrogate; send the bytes as base64".into())
}

#[doc(hidden)]
pub fn from_base64(text: &str) -> Result<Bytes, String> {
    BASE64_STANDARD.decode(text).map(Bytes::from).map_err(|error| format!("is not valid base64: {error}"))
}

pub fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Returns the JSON representation of the bytes, and whether a typical client can recover the bytes from it.
/// Such a client takes a string as UTF-8 text and serializes any other value without whitespace.
pub fn bytes_to_json(bytes: &[u8]) -> (Json, bool) {
    match ParsedJson::of(bytes) {
        Some(json) => {
            let reserialized = json.value.to_string();
            if reserialized == json.minified {
                return (json.value.into(), json.round_trips);
            }
            let raw = RawValue::from_string(json.minified).expect("JSON stays valid without its whitespace");
            (Json::AsItCame(raw), json.round_trips)
        }
        None => text_or_length(bytes),
    }
}

/// Like [`bytes_to_json`], for the server, which stores an object or an array as it was written. All text round-trips.
pub(super) fn bytes_to_request(bytes: &[u8]) -> (Json, bool) {
    match serde_json::from_slice::<Box<RawValue>>(bytes) {
        Ok(raw) if raw.get().len() == bytes.len() && raw.get().starts_with(['{', '[']) => {
            (Json::AsItCame(raw), true)
        }
        _ => text_or_length(bytes),
    }
}

/// Like [`bytes_to_json`], but appends the representation to `out`, which saves serializing it twice.
pub(super) fn write(bytes: &[u8], out: &mut Vec<u8>) -> Option<bool> {
    if let Some(json) = ParsedJson::of(bytes) {
        out.extend_from_slice(json.minified.as_bytes());
        return Some(json.round_trips);
    }
    let (shown, round_trips) = text_or_length(bytes);
    serde_json::to_writer(out, &shown).ok().map(|()| round_trips)
}

fn text_or_length(bytes: &[u8]) -> (Json, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Value::String(text.into()).into(), true),
        Err(_) => (json!({ "binary_bytes": bytes.len() }).into(), false),
    }
}

struct ParsedJson {
    value: Value,
    /// The text without the whitespace between its tokens.
    minified: String,
    round_trips: bool,
}

impl ParsedJson {
    fn of(bytes: &[u8]) -> Option<ParsedJson> {
        let mut rest = std::str::from_utf8(bytes).ok()?;
        let value: Value = serde_json::from_str(rest).ok()?;
        let (mut minified, mut members) = (String::with_capacity(rest.len()), 0);
        // Many clients cannot tell `null` from an absent field, and in an update it resets the payload.
        let mut round_trips = !value.is_string() && !value.is_null();
        while let Some(first) = rest.chars().next() {
            let length = match first {
                '"' => string_length(rest),
                '-' | '0'..='9' => rest.find(|c: char| !matches!(c, '0'..='9' | '+' | '-' | '.' | 'e' | 'E')),
                _ => Some(first.len_utf8()),
            };
            let (token, after) = rest.split_at(length.unwrap_or(rest.len()));
            // A typical serializer must write every token the same way.
            round_trips &= match first {
                '"' => !token.contains("\\u") && !token.contains("\\/"),
                '-' | '0'..='9' => is_canonical_number(token),
                _ => !first.is_ascii_whitespace(),
            };
            members += usize::from(first == ':');
            if !first.is_ascii_whitespace() {
                minified.push_str(token);
            }
            rest = after;
        }
        // A duplicate member is lost in parsing.
        round_trips &= members == count_members(&value);
        Some(ParsedJson { value, minified, round_trips })
    }
}

fn count_members(value: &Value) -> usize {
    match value {
        Value::Object(members) => members.values().map(|member| 1 + count_members(member)).sum(),
        Value::Array(items) => items.iter().map(count_members).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// Returns the length of the string token at the start of `text`, including both quotes.
fn string_length(text: &str) -> Option<usize> {
    let backslashes =
        |before: usize| text.as_bytes()[..before].iter().rev().take_while(|byte| **byte == b'\\').count();
    text.match_indices('"').skip(1).find(|(at, _)| backslashes(*at).is_multiple_of(2)).map(|(end, _)| end + 1)
}

fn is_canonical_number(text: &str) -> bool {
    let Ok(number) = text.parse::<Number>() else { return false };
    let whole = number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs));
    number.to_string() == text && whole.is_none_or(|whole| whole <= DOUBLE_EXACT_MAX)
}

#[cfg(test)]
mod tests {
    use super::super::Object;
    use super::*;

    fn render(bytes: &[u8]) -> String {
        let (json, round_trips) = bytes_to_json(bytes);
        let mut written = Vec::new();
        assert_eq!(write(bytes, &mut written), Some(round_trips));
        assert_eq!(written, json.to_string().as_bytes());
        let mut object = Object::default();
        object.add("result", json);
        if !round_trips {
            object.add("result_base64", base64(bytes));
        }
        Json::from(object).to_string()
    }

    #[test]
    fn bytes_are_shown_without_loss() {
        let inputs: [&[u8]; 15] = [
            b"{\"hi\":1}",
            b"{\"z\":1,\"a\":[true,null,-2.5]}",
            b"hello\n",
            b"17",
            b"17\n",
            b"4200001234202312251234567890",
            b"9007199254740993",
            b"1.10",
            b"1e5",
            b"{\"order\": 4200001234202312251234567890, \"of\": \"a \\\" b\"}",
            b"{\"a\":1,\"a\":2}",
            b"\"quoted\"",
            b"\"\\u00e9\"",
            "\u{8ba2}".as_bytes(),
            &"\u{8ba2}".as_bytes()[..2],
        ];
        let rendered: Vec<String> = inputs.iter().map(|bytes| render(bytes)).collect();
        expect_test::expect![[r#"
            {"result":{"hi":1}}
            {"result":{"z":1,"a":[true,null,-2.5]}}
            {"result":"hello\n"}
            {"result":17}
            {"result":17,"result_base64":"MTcK"}
            {"result":4200001234202312251234567890,"result_base64":"NDIwMDAwMTIzNDIwMjMxMjI1MTIzNDU2Nzg5MA=="}
            {"result":9007199254740993,"result_base64":"OTAwNzE5OTI1NDc0MDk5Mw=="}
            {"result":1.10,"result_base64":"MS4xMA=="}
            {"result":1e5,"result_base64":"MWU1"}
            {"result":{"order":4200001234202312251234567890,"of":"a \" b"},"result_base64":"eyJvcmRlciI6IDQyMDAwMDEyMzQyMDIzMTIyNTEyMzQ1Njc4OTAsICJvZiI6ICJhIFwiIGIifQ=="}
            {"result":{"a":1,"a":2},"result_base64":"eyJhIjoxLCJhIjoyfQ=="}
            {"result":"quoted","result_base64":"InF1b3RlZCI="}
            {"result":"\u00e9","result_base64":"Ilx1MDBlOSI="}
            {"result":"订"}
            {"result":{"binary_bytes":2},"result_base64":"6K4="}"#]].assert_eq(&rendered.join("\n"));
    }

    #[test]
    fn original_bytes_can_always_be_recovered() {
        for bytes in [
            &b"1.10"[..],
            b" [1 , 2]\n",
            b"\xd6\xd0",
            b"\"\"",
            b"-0",
            b"[1,[\"\\\\\"]]",
            b"{}",
            br#"[{"a":{"b":1,"b":2}}]"#,
            br#"["\\", ":"]"#,
        ] {
            let rendered: Value = serde_json::from_str(&render(bytes)).expect("the output is valid JSON");
            let read = match (&rendered["result_base64"], &rendered["result"]) {
                (Value::String(base64), _) => {
                    BASE64_STANDARD.decode(base64).expect("the field is valid base64")
                }
                (_, Value::String(text)) => text.clone().into_bytes(),
                (_, value) => value.to_string().into_bytes(),
            };
            assert_eq!(read, bytes, "{rendered}");
        }
    }
}
