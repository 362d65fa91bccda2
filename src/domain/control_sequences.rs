//! Removes ANSI control sequences from a text. The state machine stores the result, so it must not change.

const CONTROL_SEQUENCE: &str = "\x1b[";

/// Removes each control sequence for whose parameters and final character `is_removed` is true.
pub fn without_sequences(text: &str, is_removed: impl Fn(&str) -> bool) -> String {
    let mut parts = text.split(CONTROL_SEQUENCE);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c| matches!(c, ' '..='?'));
        let after = rest.strip_prefix(|c| matches!(c, '@'..='~')).unwrap_or(rest);
        if is_removed(&part[..part.len() - after.len()]) {
            plain.push_str(after);
        } else {
            plain.extend([CONTROL_SEQUENCE, part]);
        }
    }
    plain
}
