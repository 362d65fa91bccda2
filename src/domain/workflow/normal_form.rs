//! Removes the differences between workflows that come from the iteration order of a program's maps and sets.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::value::RawValue;

use super::Workflow;

/// Deeper JSON is left as it is, because each level parses its text again.
const JSON_DEPTH_MAX: u32 = 16;

impl Workflow {
    /// Returns a copy for comparisons, in which the steps, their predecessors and the keys of their JSON payloads are sorted.
    #[doc(hidden)]
    #[must_use]
    pub fn normal_form(&self) -> Arc<Workflow> {
        let mut steps = self.steps.clone();
        steps.sort_by(|one, other| one.name.cmp(&other.name));
        for step in &mut steps {
            step.after.sort();
            step.workflow = step.workflow.as_deref().map(Workflow::normal_form);
            if let Some(text) = step.payload.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok()) {
                step.payload = Some(with_sorted_keys(text, JSON_DEPTH_MAX).into());
            }
        }
        Arc::new(Workflow { steps, on_failure: self.on_failure })
    }
}

/// Whether two payloads differ at most in the order of their JSON keys.
#[doc(hidden)]
pub fn is_same_payload(one: &[u8], other: &[u8]) -> bool {
    let sorted =
        |bytes: &[u8]| std::str::from_utf8(bytes).ok().map(|text| with_sorted_keys(text, JSON_DEPTH_MAX));
    one == other || one.len() == other.len() && sorted(one).is_some_and(|text| Some(text) == sorted(other))
}

/// Returns a payload for comparisons and hashes, in which the keys of JSON objects are sorted. Sorting removes whitespace, so
/// the result is padded to the original length, which [`is_same_payload`] compares too.
#[doc(hidden)]
pub fn normal_payload(payload: &Bytes) -> Bytes {
    let Ok(text) = std::str::from_utf8(payload) else { return payload.clone() };
    let mut sorted = with_sorted_keys(text, JSON_DEPTH_MAX).into_bytes();
    sorted.resize(sorted.len().max(payload.len()), b' ');
    sorted.into()
}

/// Numbers keep all their digits, and text that is not JSON stays unchanged.
fn with_sorted_keys(text: &str, depth: u32) -> String {
    let Some(depth) = depth.checked_sub(1) else { return text.to_owned() };
    if let Ok(object) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
        let members: Vec<_> = object
            .iter()
            .map(|(key, value)| format!("{key:?}:{}", with_sorted_keys(value.get(), depth)))
            .collect();
        format!("{{{}}}", members.join(","))
    } else if let Ok(array) = serde_json::from_str::<Vec<&RawValue>>(text) {
        let items: Vec<_> = array.iter().map(|item| with_sorted_keys(item.get(), depth)).collect();
        format!("[{}]", items.join(","))
    } else {
        text.to_owned()
    }
}
