//! Builds the request headers that carry a job's metadata. docs/guides/tasktracker.md lists them.
//!
//! Header values may contain only visible ASCII. Other values are percent-encoded and their headers are
//! listed in [`ENCODED`], because an unencoded ASCII value could look encoded. Params are sent as one JSON
//! object with `\u` escapes, because param names need not be valid header names and many servers accept at
//! most 100 headers.

use std::fmt::Write as _;

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};

use crate::JobContext;
use crate::metadata::METADATA_FIELDS;

/// The header that holds the params as JSON.
const PARAMS: HeaderName = HeaderName::from_static("x-raftsman-params");
/// The header that lists, separated by commas, the headers whose values are percent-encoded.
const ENCODED: HeaderName = HeaderName::from_static("x-raftsman-encoded");

pub(super) fn headers(context: &JobContext) -> HeaderMap {
    let content_type = (CONTENT_TYPE, context.content_type().to_owned());
    let mut headers = encode_headers(std::iter::once(content_type).chain(metadata(context)));
    if !context.params().is_empty() {
        let params = serde_json::to_string(context.params()).expect("a map of strings serializes to JSON");
        headers.insert(PARAMS, value(escaped(&params)));
    }
    headers
}

pub(crate) fn metadata_headers(context: &JobContext) -> HeaderMap {
    encode_headers(metadata(context))
}

fn metadata(context: &JobContext) -> impl Iterator<Item = (HeaderName, String)> {
    METADATA_FIELDS
        .iter()
        .filter_map(|field| Some((HeaderName::from_static(field.header), field.value_for(context)?)))
}

fn encode_headers(values: impl Iterator<Item = (HeaderName, String)>) -> HeaderMap {
    let (mut headers, mut encoded) = (HeaderMap::new(), Vec::new());
    for (name, text) in values {
        // HTTP strips leading and trailing spaces, so such values are encoded too.
        if text.chars().all(is_visible) && text.trim() == text {
            headers.insert(name, value(text));
        } else {
            encoded.push(name.to_string());
            headers.insert(name, value(percent_encoded(&text)));
        }
    }
    if !encoded.is_empty() {
        headers.insert(ENCODED, value(encoded.join(", ")));
    }
    headers
}

fn is_visible(c: char) -> bool {
    c == ' ' || c.is_ascii_graphic()
}

fn value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).expect("visible ASCII is allowed")
}

fn percent_encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        match byte {
            b'!'..=b'~' if byte != b'%' => encoded.push(byte.into()),
            _ => write!(encoded, "%{byte:02X}").expect("writing to a String cannot fail"),
        }
    }
    encoded
}

/// Escapes JSON to visible ASCII. This is safe because other characters occur only inside JSON strings.
fn escaped(json: &str) -> String {
    let mut escaped = String::new();
    for c in json.chars() {
        if is_visible(c) {
            escaped.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                write!(escaped, "\\u{unit:04x}").expect("writing to a String cannot fail");
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use reqwest::header::AsHeaderName;

    use super::*;
    use crate::tests::context_with;

    fn header_text(headers: &HeaderMap, name: impl AsHeaderName) -> &str {
        headers.get(name).map_or("", |value| value.to_str().expect("it is ASCII"))
    }

    #[test]
    fn ascii_is_unchanged_and_other_text_is_percent_encoded() {
        let task = HeaderName::from_static("x-raftsman-task-id");
        let values = |text: &str| encode_headers(std::iter::once((task.clone(), text.to_owned())));
        for ascii in ["t1", "order 7", "50%", "a%2Fb"] {
            assert_eq!(
                (header_text(&values(ascii), &task), header_text(&values(ascii), ENCODED)),
                (ascii, "")
            );
        }
        let chinese = values("订单-7 100%");
        assert_eq!(header_text(&chinese, &task), "%E8%AE%A2%E5%8D%95-7%20100%25");
        assert_eq!(header_text(&chinese, ENCODED), "x-raftsman-task-id");
        assert_eq!(header_text(&values(" t1"), &task), "%20t1");
    }

    #[test]
    fn params_keep_their_original_names() {
        let params = [("order-id", "77"), ("order.id", "78"), ("订单", "a \"b\"\n🦀"), ("", "\u{7f}")];
        let headers = headers(&context_with(&params).0);
        let values = header_text(&headers, PARAMS);
        let read: BTreeMap<String, String> = serde_json::from_str(values).expect("it is JSON");
        assert_eq!(read, params.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert!(!super::headers(&context_with(&[]).0).contains_key(PARAMS));
    }
}
