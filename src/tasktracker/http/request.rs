//! What a service is told about its job, in headers: docs/guides/tasktracker.md has them all.
//!
//! A header takes visible ASCII only. A text with other characters is percent-encoded as in URLs, and [`ENCODED`] names the
//! header, since a text of ASCII alone stays as it is and may look encoded. Params are one JSON object with such characters
//! as `\u` escapes: their names are no names of headers, and many services take no more than 100 of those.

use std::fmt::Write as _;

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};

use crate::tasktracker::JobContext;
use crate::tasktracker::facts::FACTS;

/// Holds the params.
const PARAMS: HeaderName = HeaderName::from_static("x-raftsman-params");
/// Names the headers whose values are percent-encoded, with commas between.
const ENCODED: HeaderName = HeaderName::from_static("x-raftsman-encoded");

pub(super) fn headers(context: &JobContext) -> HeaderMap {
    let facts =
        FACTS.iter().filter_map(|fact| Some((HeaderName::from_static(fact.header), fact.of(context)?)));
    let content_type = (CONTENT_TYPE, context.content_type().to_owned());
    let mut headers = texts(std::iter::once(content_type).chain(facts));
    if !context.params().is_empty() {
        let params = serde_json::to_string(context.params()).expect("a map of texts can be written as JSON");
        headers.insert(PARAMS, value(escaped(&params)));
    }
    headers
}

fn texts(told: impl Iterator<Item = (HeaderName, String)>) -> HeaderMap {
    let (mut headers, mut encoded) = (HeaderMap::new(), Vec::new());
    for (name, text) in told {
        // Blanks around a value are lost on the way.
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
            _ => write!(encoded, "%{byte:02X}").expect("a String takes everything"),
        }
    }
    encoded
}

/// The same JSON in ASCII: what is not stands within texts only.
fn escaped(json: &str) -> String {
    let mut escaped = String::new();
    for c in json.chars() {
        if is_visible(c) {
            escaped.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                write!(escaped, "\\u{unit:04x}").expect("a String takes everything");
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
    use crate::tasktracker::tests::context_with;

    fn said(headers: &HeaderMap, name: impl AsHeaderName) -> &str {
        headers.get(name).map_or("", |value| value.to_str().expect("it is ASCII"))
    }

    #[test]
    fn text_of_ascii_stays_and_other_text_can_be_read_back() {
        let task = HeaderName::from_static("x-raftsman-task-id");
        let told = |text: &str| texts(std::iter::once((task.clone(), text.to_owned())));
        for ascii in ["t1", "order 7", "50%", "a%2Fb"] {
            assert_eq!((said(&told(ascii), &task), said(&told(ascii), ENCODED)), (ascii, ""));
        }
        let chinese = told("订单-7 100%");
        assert_eq!(said(&chinese, &task), "%E8%AE%A2%E5%8D%95-7%20100%25");
        assert_eq!(said(&chinese, ENCODED), "x-raftsman-task-id");
        assert_eq!(said(&told(" t1"), &task), "%20t1");
    }

    #[test]
    fn params_arrive_with_their_names_as_they_are() {
        let params = [("order-id", "77"), ("order.id", "78"), ("订单", "a \"b\"\n🦀"), ("", "\u{7f}")];
        let headers = headers(&context_with(&params).0);
        let told = said(&headers, PARAMS);
        let read: BTreeMap<String, String> = serde_json::from_str(told).expect("it is JSON");
        assert_eq!(read, params.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert!(!super::headers(&context_with(&[]).0).contains_key(PARAMS));
    }
}
