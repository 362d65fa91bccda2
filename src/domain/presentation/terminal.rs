//! Turns the output of a program into text that is safe to show anywhere.

use std::borrow::Cow;

use crate::control_sequences::without_sequences;

/// What `tput sgr0` writes before it resets the colours, and how a progress meter hides and shows the cursor.
const DECORATIONS: [&str; 3] = ["\x1b(B", "\x1b[?25l", "\x1b[?25h"];
/// The moves to the first column, which some progress meters write in place of a carriage return.
const LINE_RESTARTS: [&str; 3] = ["\x1b[G", "\x1b[0G", "\x1b[1G"];

/// Returns the text as a reader would last see it in a terminal, without colours.
///
/// Line breaks, tabs and indentation stay. Of a line with carriage returns, such as a progress meter, the last part that has
/// text stays. Other control characters, and those that change the direction of text, become escapes such as `\u{1b}`.
pub fn terminal_text(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for (number, line) in text.split('\n').enumerate() {
        if number > 0 {
            shown.push('\n');
        }
        for character in visible_line(line).chars() {
            let is_directional = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            if is_directional || character.is_control() && character != '\t' {
                shown.extend(character.escape_unicode());
            } else {
                shown.push(character);
            }
        }
    }
    shown
}

/// Returns the last part of a line that has text, without colours. Other control characters stay as they are.
pub(super) fn visible_line(line: &str) -> String {
    let line = replaced(line, &LINE_RESTARTS, "\r");
    line.rsplit('\r').map(without_colours).find(|part| !part.trim().is_empty()).unwrap_or_default()
}

/// Removes colour sequences, the erasures that compilers and `grep` write with them, and a sequence that was cut off.
pub fn without_colours(text: &str) -> String {
    let is_colour = |sequence: &str| {
        matches!(sequence.trim_start_matches(|c| matches!(c, '0'..='9' | ';' | ':')), "m" | "K" | "")
    };
    without_sequences(&replaced(text, &DECORATIONS, ""), is_colour)
}

fn replaced<'a>(text: &'a str, sequences: &[&str], replacement: &str) -> Cow<'a, str> {
    if !text.contains('\x1b') {
        return Cow::Borrowed(text);
    }
    Cow::Owned(sequences.iter().fold(text.to_owned(), |text, sequence| text.replace(sequence, replacement)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_indentation_stay_and_colours_go() {
        let text = "\x1b[1;31mError\x1b[0m\x1b[K [3]\r\n\n\tat \x1b[38:5:1ma\n    b\x1b[3";
        assert_eq!(terminal_text(text), "Error [3]\n\n\tat a\n    b");
    }

    #[test]
    fn progress_meter_shows_its_last_state() {
        assert_eq!(terminal_text("1 of 100\r100 of 100\rdisk full\n1%\r2%\r   \r\x1b[2K"), "disk full\n2%");
        assert_eq!(terminal_text("\x1b[?25l1%\x1b[1G\x1b[31mfull\x1b(B\x1b[m\n\x1b[?25h"), "full\n");
    }

    #[test]
    fn other_control_sequences_become_text() {
        let shown = terminal_text("é\x1b[2J\x1b]0;title\x07\u{9b}\u{202e}\x08");
        assert_eq!(shown, r"é\u{1b}[2J\u{1b}]0;title\u{7}\u{9b}\u{202e}\u{8}");
        assert_eq!(terminal_text(&shown), shown);
    }
}
