//! Removes terminal control sequences from a program's output, so that a secret is found even if they interrupt it.
//!
//! It must remove at least what readers hide when they show the output. Otherwise a secret could appear only there.

use std::ops::Range;

const ESCAPE: u8 = 0x1b;
const BELL: u8 = 0x07;

/// Output without escape sequences and ASCII control characters, except for line feeds and tabs. Valid UTF-8 stays valid.
pub(crate) struct PlainText {
    pub(crate) bytes: Vec<u8>,
    /// The position of each byte in the original.
    offsets: Vec<usize>,
}

impl PlainText {
    /// Returns `None` if there is nothing to remove.
    pub(crate) fn of(original: &[u8]) -> Option<PlainText> {
        if !original.iter().copied().any(is_control) {
            return None;
        }
        let (mut plain, mut at) = (PlainText { bytes: Vec::new(), offsets: Vec::new() }, 0);
        while let Some(&byte) = original.get(at) {
            if !is_control(byte) {
                plain.bytes.push(byte);
                plain.offsets.push(at);
            }
            at += 1;
            if byte == ESCAPE {
                at += sequence_length(&original[at..]);
            }
        }
        Some(plain)
    }

    /// Returns the part of the original for a range that is not empty. It excludes the control sequences around that range.
    pub(crate) fn original_range(&self, range: Range<usize>) -> Range<usize> {
        self.offsets[range.start]..self.offsets[range.end - 1] + 1
    }
}

fn is_control(byte: u8) -> bool {
    byte.is_ascii_control() && !matches!(byte, b'\n' | b'\t')
}

/// Returns how many of the bytes after an escape character belong to its sequence, as ECMA-48 defines it.
fn sequence_length(text: &[u8]) -> usize {
    let up_to_final_byte = |rest: &[u8], first_final_byte: u8| {
        let length = rest.iter().take_while(|byte| (b' '..first_final_byte).contains(*byte)).count();
        length + usize::from(rest.get(length).is_some_and(u8::is_ascii_graphic))
    };
    match text {
        [b'[', rest @ ..] => 1 + up_to_final_byte(rest, b'@'),
        // A title or a link lasts until its terminator, which is a bell or another sequence.
        [b']', rest @ ..] => match rest.iter().position(|byte| is_control(*byte)) {
            Some(length) if matches!(rest[length], BELL | ESCAPE) => 1 + length,
            Some(_) | None => 1,
        },
        _ => up_to_final_byte(text, b'0'),
    }
}
