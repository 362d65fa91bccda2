//! Truncates long output by keeping its beginning and end, with a marker between them that counts the omitted
//! bytes.
//!
//! All runners use this rule for results, errors and job log lines, because the name of a failure is usually
//! at the beginning of the output and its cause at the end. UTF-8 characters are never split. Oversized
//! results of typed JobRunners are rejected instead, because truncated JSON is invalid.
//!
//! The cluster recognises a cut result by the text and position of the marker, so neither may change.

/// The length of the marker with the largest possible count.
const MARKER_BYTES_MAX: usize = "[... 18446744073709551615 bytes cut ...]".len();

/// Accepts any amount of input and uses memory proportional to `bytes_max`.
#[derive(Debug)]
pub(super) struct Excerpt {
    bytes_max: usize,
    beginning: Vec<u8>,
    /// The most recent input. Old bytes are dropped from the front in large chunks.
    end: Vec<u8>,
    dropped: usize,
}

impl Excerpt {
    pub(super) fn with_limit(bytes_max: usize) -> Excerpt {
        Excerpt { bytes_max, beginning: Vec::new(), end: Vec::new(), dropped: 0 }
    }

    pub(super) fn add(&mut self, bytes: &[u8]) {
        let room = self.bytes_max / 2 - self.beginning.len();
        let (first, later) = bytes.split_at(room.min(bytes.len()));
        self.beginning.extend_from_slice(first);
        self.end.extend_from_slice(later);
        if self.end.len() > 2 * self.bytes_max {
            let dropped = self.end.len() - self.bytes_max;
            self.end.drain(..dropped);
            self.dropped += dropped;
        }
    }

    /// Applies `overwrite`, which must keep the length, and then a lower limit. In this order, `overwrite` also sees the
    /// bytes on both sides of the final cut.
    #[cfg(feature = "cli")]
    pub(super) fn narrowed(self, bytes_max: usize, overwrite: impl Fn(Vec<u8>) -> Vec<u8>) -> Excerpt {
        let Excerpt { mut beginning, mut end, dropped, .. } = self;
        if dropped == 0 {
            beginning.append(&mut end);
        }
        let mut narrowed = Excerpt::with_limit(bytes_max);
        narrowed.add(&overwrite(beginning));
        narrowed.dropped += dropped;
        narrowed.add(&overwrite(end));
        narrowed
    }

    /// Returns the whole input if it fits, and otherwise both ends with `[... 1234 bytes cut ...]` between
    /// them.
    pub(super) fn into_bytes(self) -> Vec<u8> {
        let Excerpt { bytes_max, beginning: mut text, end, dropped } = self;
        let length = text.len() + dropped + end.len();
        if length <= bytes_max {
            text.extend(end);
            return text;
        }
        let room = bytes_max.saturating_sub(MARKER_BYTES_MAX);
        text.truncate(room / 2);
        text.truncate(complete_utf8_len(&text));
        let end = &end[end.len().saturating_sub(room - room / 2)..];
        let end = &end[leading_continuation_len(end)..];
        text.extend(format!("[... {} bytes cut ...]", length - text.len() - end.len()).into_bytes());
        text.extend(end);
        text
    }
}

/// Truncates a complete string in the same way as [`Excerpt`].
pub(super) fn excerpt(text: String, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text;
    }
    let mut excerpt = Excerpt::with_limit(bytes_max);
    excerpt.add(text.as_bytes());
    String::from_utf8(excerpt.into_bytes()).expect("the text is cut only at character boundaries")
}

/// Returns the length of `bytes` without a trailing incomplete UTF-8 character. Invalid bytes count as
/// complete.
pub(super) fn complete_utf8_len(bytes: &[u8]) -> usize {
    let last_four = bytes.len().saturating_sub(4);
    let Some(begins) = (last_four..bytes.len()).rev().find(|at| !is_continuation_byte(bytes[*at])) else {
        return bytes.len();
    };
    let char_len = match bytes[begins] {
        0xc0..=0xdf => 2,
        0xe0..=0xef => 3,
        0xf0..=0xf7 => 4,
        _ => 1,
    };
    if begins + char_len > bytes.len() { begins } else { bytes.len() }
}

/// Returns the number of UTF-8 continuation bytes at the start of `bytes`.
fn leading_continuation_len(bytes: &[u8]) -> usize {
    bytes.iter().take(3).take_while(|byte| is_continuation_byte(**byte)).count()
}

fn is_continuation_byte(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_within_the_limit_is_unchanged() {
        for pieces in [1, 3, 100] {
            let mut excerpt = Excerpt::with_limit(100);
            let all: Vec<u8> = (0..100).collect();
            all.chunks(pieces).for_each(|piece| excerpt.add(piece));
            assert_eq!(excerpt.into_bytes(), all);
        }
    }

    #[test]
    fn long_input_keeps_both_ends_and_counts_the_rest() {
        let mut long = Excerpt::with_limit(60);
        (0..1000).for_each(|number| long.add(format!("{number:04}\n").as_bytes()));
        let truncated = String::from_utf8(long.into_bytes()).unwrap();
        assert_eq!(truncated, "0000\n0001\n[... 4980 bytes cut ...]0998\n0999\n");
    }

    #[test]
    fn no_character_is_cut_wherever_the_limit_falls() {
        for text in ["订单同步完成".repeat(40), "aé".repeat(90), "x🦀".repeat(50)] {
            for bytes_max in 41..text.len() {
                let truncated = excerpt(text.clone(), bytes_max);
                assert!(truncated.len() <= bytes_max);
                let (beginning, rest) = truncated.split_once("[... ").expect("there is a mark");
                let (count, end) = rest.split_once(" bytes cut ...]").expect("the mark has an end");
                assert!(text.starts_with(beginning) && text.ends_with(end), "{truncated}");
                assert_eq!(beginning.len() + count.parse::<usize>().unwrap() + end.len(), text.len());
            }
        }
    }

    #[test]
    fn cluster_recognises_exactly_the_results_that_were_cut() {
        use raftsman_domain::Outcome;
        use raftsman_domain::limits::RESULT_BYTES_MAX;
        for unit in ["x", "订", "x🦀"] {
            let fitting = RESULT_BYTES_MAX / unit.len();
            for count in [0, fitting, fitting + 1, 20 * fitting] {
                let result = excerpt(unit.repeat(count), RESULT_BYTES_MAX);
                assert_eq!(Outcome::is_cut(result.as_bytes()), count > fitting, "{count} times {unit}");
            }
        }
        assert!(!Outcome::is_cut(b"a quoted log line [... 12 bytes cut ...]"));
    }

    #[test]
    fn invalid_utf8_counts_as_complete() {
        assert_eq!(
            [
                complete_utf8_len(&[0x80; 9]),
                complete_utf8_len(b"ab\xff"),
                complete_utf8_len(b""),
                complete_utf8_len(b"a\xe8\xae")
            ],
            [9, 3, 0, 1]
        );
    }
}
