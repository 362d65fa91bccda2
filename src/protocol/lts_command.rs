//! The wire format of LTS's HTTP commands: query or form parameters, and one response shape.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

/// A wildcard for the identity of the node that receives the request. LTS's paths begin with an identity, but
/// a script may know only an address.
pub const ANY_IDENTITY: &str = "-";

/// The response to a command: `{success, msg, code, obj}`. Fields that LTS leaves null are null here too.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct LtsResponse {
    pub success: bool,
    pub msg: Option<String>,
    /// The error reason from docs/reference/errors.md, if one applies.
    pub code: Option<String>,
    pub obj: Option<Value>,
}

impl LtsResponse {
    pub fn success(msg: impl Into<String>) -> LtsResponse {
        LtsResponse { success: true, msg: Some(msg.into()), ..LtsResponse::default() }
    }

    pub fn rejected(code: impl Into<String>, msg: impl Into<String>) -> LtsResponse {
        LtsResponse { success: false, msg: Some(msg.into()), code: Some(code.into()), obj: None }
    }

    #[must_use]
    pub fn with(mut self, obj: Value) -> LtsResponse {
        self.obj = Some(obj);
        self
    }
}

/// Merges the query and form parameters of a command. Form parameters take precedence, and an empty value
/// counts as missing.
pub fn lts_parameters(query: Option<&str>, form: &[u8]) -> BTreeMap<String, String> {
    let query = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    let all = query.chain(form_urlencoded::parse(form));
    let text = |(name, value): (std::borrow::Cow<'_, str>, std::borrow::Cow<'_, str>)| {
        (!value.is_empty()).then(|| (name.into_owned(), value.into_owned()))
    };
    all.filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_and_form_are_merged_and_empty_values_dropped() {
        let parameters = lts_parameters(Some("jobId=1%2E0&a=&b=x+y"), b"b=form&job=%7B%7D");
        let pairs: Vec<String> = parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(pairs, ["b=form", "job={}", "jobId=1.0"]);
        assert!(lts_parameters(None, b"").is_empty());
    }

    #[test]
    fn response_has_the_four_lts_fields() {
        let text = |response: &LtsResponse| serde_json::to_string(response).expect("the response serializes");
        let ok = LtsResponse::success("ok").with(serde_json::json!({"x": 1}));
        assert_eq!(text(&ok), r#"{"success":true,"msg":"ok","code":null,"obj":{"x":1}}"#);
        let rejected = LtsResponse::rejected("INVALID_ARGUMENT", "jobId is missing");
        assert_eq!(
            text(&rejected),
            r#"{"success":false,"msg":"jobId is missing","code":"INVALID_ARGUMENT","obj":null}"#
        );
    }
}
