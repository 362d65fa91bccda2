//! Recognizes a system table that is being read as a user's crontab. Any word can be a program, so this only leads to
//! a warning.

use super::line::{self, Line, is_user_name};
use super::task_id::{GUARDS, WRAPPERS};
use super::{Crontab, Table};

/// Common programs besides the guards and wrappers.
#[rustfmt::skip]
const PROGRAMS: [&str; 28] = [
    "cat", "chmod", "chown", "cp", "curl", "df", "docker", "du", "echo", "find", "for", "gzip", "java", "logrotate", "ls",
    "mkdir", "mv", "npm", "rm", "rsync", "run-one", "run-parts", "scp", "sudo", "systemctl", "tar", "touch", "wget",
];

impl Crontab {
    /// Returns the number of the first line whose command seems to start with a user name.
    pub fn line_with_user_name(&self) -> Option<usize> {
        let Table::User { .. } = self.table else { return None };
        let (mut has_legend, mut previous) = (false, None);
        self.text.lines().zip(1..).find_map(|(text, number)| match line::parse(text, &self.table).ok()? {
            Line::Comment(comment) => {
                let words: Vec<String> = comment.split_whitespace().map(str::to_lowercase).collect();
                has_legend |=
                    words.windows(2).any(|pair| pair[0].contains("user") && pair[1].contains("command"));
                None
            }
            Line::Job(job) => {
                let mut words = job.command.split_whitespace();
                let (first, second) = (words.next()?, words.next()?);
                let is_possible = is_user_name(first)
                    && !is_program(first)
                    && !second.starts_with(['-', '>', '<', '|', '&', '2']);
                let is_repeated = previous.replace(first) == Some(first);
                (is_possible && (has_legend || is_repeated || starts_command(second))).then_some(number)
            }
            Line::Blank | Line::Variable { .. } => None,
        })
    }
}

fn starts_command(word: &str) -> bool {
    is_program(word)
        || word.starts_with(['$', '(', '{'])
        || word.contains(['/', '=']) && !word.contains("://")
}

fn is_program(word: &str) -> bool {
    let without_version = word.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    GUARDS.iter().chain(&WRAPPERS).chain(&PROGRAMS).any(|known| [word, without_version].contains(known))
        || [".sh", ".py", ".pl", ".php", ".rb"].iter().any(|extension| word.ends_with(extension))
}
