//! Reads the claims about a person from an ID token and a UserInfo response.

use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Claims(Map<String, Value>);

impl Claims {
    /// Returns a claim that is non-empty text. An `email` counts only if the provider has verified it, because
    /// many providers let a person enter any address.
    pub fn text(&self, name: &str) -> Option<&str> {
        // Amazon Cognito sends the flag as a string.
        let is_verified = || self.get("email_verified").is_some_and(|flag| flag == true || flag == "true");
        let text = self.get(name)?.as_str().filter(|text| !text.trim().is_empty());
        text.filter(|_| name != "email" || is_verified())
    }

    /// Returns a claim that is a list of strings, a single string, or an object like Zitadel's, which maps each role to
    /// the ids and names of the organisations that granted it.
    pub fn list(&self, name: &str) -> Option<Vec<String>> {
        let is_grant = |value: &Value| {
            value.as_object().is_some_and(|by| !by.is_empty() && by.values().all(Value::is_string))
        };
        match self.get(name)? {
            Value::Object(roles) => roles.values().all(is_grant).then(|| roles.keys().cloned().collect()),
            Value::Array(items) => Some(items.iter().filter_map(Value::as_str).map(str::to_owned).collect()),
            _ => self.text(name).map(|text| vec![text.to_owned()]),
        }
    }

    /// Whether the provider left the claim out because it is too large. Microsoft Entra does so for groups.
    pub fn is_omitted(&self, name: &str) -> bool {
        let is_elsewhere = self.0.get("_claim_names").is_some_and(|names| names.get(name).is_some());
        !self.0.contains_key(name) && (is_elsewhere || (name == "groups" && self.0.contains_key("hasgroups")))
    }

    /// Adds the claims that are missing here.
    pub(super) fn complete_with(&mut self, Claims(mut other): Claims) {
        self.0.retain(|_, value| !value.is_null());
        // The flag of one source must not vouch for a different address from the other.
        match (self.0.get("email"), other.get("email")) {
            (Some(own), theirs) if Some(own) != theirs => drop(other.remove("email_verified")),
            (None, Some(_)) => drop(self.0.remove("email_verified")),
            _ => {}
        }
        other.append(&mut self.0);
        self.0 = other;
    }

    /// A name is tried as a whole before it is read as a path such as `realm_access.roles`, because the names of
    /// custom claims are often URLs.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name).or_else(|| {
            let mut path = name.split('.');
            let first = self.0.get(path.next()?)?;
            path.try_fold(first, |value, key| value.get(key))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(json: Value) -> Claims {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn groups_are_read_from_lists_strings_nested_objects_and_url_names() {
        let claims = claims(json!({
            "groups": ["a", 7, "b"], "hd": "example.com", "realm_access": { "roles": ["c"] },
            "https://example.com/groups": ["d"], "count": 3,
        }));
        let list = |name| claims.list(name).map(|list| list.join(" "));
        let found = ["groups", "hd", "realm_access.roles", "https://example.com/groups"].map(list);
        assert_eq!(found.map(Option::unwrap), ["a b", "example.com", "c", "d"]);
        assert_eq!(["count", "realm_access", "realm_access.x", ""].map(list), [None, None, None, None]);
    }

    #[test]
    fn keys_of_an_object_count_only_if_they_are_granted_roles() {
        let claims = claims(json!({
            "roles": { "ops": { "1": "example.com" } }, "flags": { "ops": false }, "clients": { "ops": { "roles": [] } },
        }));
        assert_eq!(claims.list("roles").unwrap(), ["ops"]);
        assert_eq!([claims.list("flags"), claims.list("clients")], [None, None]);
    }

    #[test]
    fn null_claim_is_completed_like_a_missing_one() {
        let mut merged = claims(json!({ "groups": null }));
        merged.complete_with(claims(json!({ "groups": ["a"] })));
        assert_eq!(merged.list("groups").unwrap(), ["a"]);
    }

    #[test]
    fn email_counts_only_if_its_own_source_verified_it() {
        let (one, two) = ("one@example.com", "two@example.com");
        for (token, user_info, expected) in [
            (json!({ "email": one }), json!({}), None),
            (json!({ "email": one, "email_verified": false }), json!({}), None),
            (json!({ "email": one, "email_verified": "true" }), json!({}), Some(one)),
            (json!({ "email": one }), json!({ "email": one, "email_verified": true }), Some(one)),
            (json!({ "email": one }), json!({ "email": two, "email_verified": true }), None),
            (json!({ "email_verified": true }), json!({ "email": two }), None),
            (json!({}), json!({ "email": two, "email_verified": true }), Some(two)),
        ] {
            let mut merged = claims(token.clone());
            merged.complete_with(claims(user_info.clone()));
            assert_eq!(merged.text("email"), expected, "{token} {user_info}");
            assert_eq!(merged.list("email").is_some(), expected.is_some(), "{token} {user_info}");
        }
    }
}
