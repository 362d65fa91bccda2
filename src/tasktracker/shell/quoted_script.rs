//! Removes the text of a secret script from the messages that bash writes about it.
//!
//! Bash quotes a command that a signal has killed, as in `bash: line 1: 4711 Killed   dump --password=x`, and a line with a syntax
//! error. It has no option against either, and shares its stderr with the programs that it starts.

/// Bash pads the state of a process to at least this many bytes, so the command starts no earlier.
const STATE_BYTES: usize = 24;

/// Filters the lines of one command's stderr.
#[derive(Debug)]
pub(super) struct QuoteFilter {
    script: String,
    /// Whether the previous line belonged to the report of a killed command, which can have many lines.
    is_in_report: bool,
}

impl QuoteFilter {
    pub(super) fn new(script: &[u8]) -> QuoteFilter {
        QuoteFilter { script: String::from_utf8_lossy(script).into_owned(), is_in_report: false }
    }

    /// Returns the part of a line that may be shown, or `None` if the whole line is a quote.
    pub(super) fn shown<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        let mut parts = line.match_indices(": ").map(|(at, separator)| line.split_at(at + separator.len()));
        let first = parts.clone().find_map(|(before, rest)| {
            let end = before.len() + state_end(rest)?;
            (ends_with_line_number(before) || line[end..].starts_with("  ")).then_some(end)
        });
        // The later commands of a pipe are indented.
        let later = || state_end(line).filter(|_| self.is_in_report && line.starts_with(' '));
        if let Some(end) = first.or_else(later) {
            self.is_in_report = true;
            return Some(&line[..end]);
        }
        self.is_in_report &= self.has_only_words_of_script(line);
        let is_quote = |(before, rest): (&str, &str)| ends_with_line_number(before) && rest.starts_with('`');
        (!self.is_in_report && !parts.any(is_quote)).then_some(line)
    }

    /// Bash formats a command again, with other white space, explicit file descriptors and the keyword `function`.
    fn has_only_words_of_script(&self, line: &str) -> bool {
        let mut words = line.split(|c: char| !c.is_alphanumeric());
        words.all(|word| word.len() < 2 || word == "function" || self.script.contains(word))
    }
}

/// Whether the text ends like `line 12: `, in any language.
fn ends_with_line_number(text: &str) -> bool {
    let number = text.trim_end_matches([':', ' ']).rsplit_once(' ');
    number.is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// Returns the length of the process id and the state with which the text begins, as in ` 4711 Killed`.
fn state_end(text: &str) -> Option<usize> {
    let (pid, rest) = text.trim_start().split_once(' ')?;
    pid.parse::<u32>().ok()?;
    let state = &rest[..(0..=STATE_BYTES).rfind(|end| rest.is_char_boundary(*end))?];
    Some(text.len() - rest.len() + state.find("  ").unwrap_or(state.len()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::super::strict::StrictShell;
    use super::*;

    fn shown(script: &str) -> String {
        let arguments = StrictShell::find().script_arguments(&format!("set +e; {script}"));
        let stderr = Command::new("bash").args(&arguments).env("LC_ALL", "C").output().unwrap().stderr;
        let mut filter = QuoteFilter::new(arguments.concat().as_bytes());
        let stderr = String::from_utf8(stderr).unwrap();
        assert!(stderr.contains("hunter2"), "bash does not quote {script}: {stderr}");
        Vec::from_iter(stderr.lines().filter_map(|line| filter.shown(line))).join("\n")
    }

    #[test]
    fn killed_command_is_reported_without_its_arguments() {
        for (command, state) in [
            ("sh -c 'kill -KILL $$' --password=hunter2", "Killed"),
            ("printf 'half: way' >&2; KEY=hunter2 sh -c 'kill -KILL $$'", "Killed"),
            ("ulimit -c 0; sh -c 'kill -FPE $$' hunter2", "Floating point exception"),
            ("true hunter2 | true hunter2 |& sh -c 'kill -KILL $$' hunter2", "Killed"),
            ("sh -c 'kill -KILL $$' '\nhunter2\n' <<END\nhunter2\nEND", "Killed"),
            ("for key in hunter2; do true hunter2; done | sh -c 'kill -KILL $$'", "Killed"),
        ] {
            let shown = shown(&format!("{command}\necho $((6 * 7)) rows are left >&2"));
            assert!(!shown.contains("hunter2") && shown.contains(state), "{command}: {shown}");
            assert!(shown.ends_with("\n42 rows are left"), "{command}: {shown}");
        }
    }

    #[test]
    fn syntax_error_is_reported_without_its_line() {
        let shown = shown("dump --password=hunter2 )");
        assert!(!shown.contains("hunter2") && shown.contains("syntax error"), "{shown}");
    }

    #[test]
    fn output_of_a_program_is_kept() {
        let mut filter = QuoteFilter::new(b"curl https://example.com");
        for line in ["curl: 404 Not found at this address, or at any other", "  12 rows", "curl", ""] {
            assert_eq!(filter.shown(line), Some(line));
        }
    }
}
