//! Identifies a script by the programs that it runs, without their arguments. This tells apart the failures of scripts whose
//! error is only an exit code.
//!
//! The keys of alarms hold the result, so a change needs a feature level.

use raftsman_domain::JobSpec;
use raftsman_domain::shell_command::{SHELL_KIND, ScriptForm, recover_script};
use xxhash_rust::xxh3::xxh3_64;

use super::cause::{described_cause, error_cause};
use crate::schema::row::HistoryRow;

/// How much of a script is read. A list of problems reads the scripts of thousands of failures.
const SCRIPT_BYTES_MAX: usize = 4 << 10;
/// The words that can precede the program of a command.
const KEYWORDS: &str = "! { } if then elif else fi while until do done esac time";
/// The commands that any script may contain, whatever its work is.
const BUILTINS: &str = ": [ [[ case cd echo exit export false for printf set sleep test true";
/// The programs whose first operand is what they run. `run` follows those such as `uv` and `npm`.
const LAUNCHERS: &str = ". bash bundle chronic dash env exec go ionice java make nice node nohup npm npx perl php poetry \
                         python ruby run setsid sh source stdbuf sudo timeout uv xargs zsh";
/// The programs whose first operand is a path, which may differ from run to run, and whose second is what they run.
const LAUNCHERS_WITH_PATH: &str = "chroot flock";

/// Returns a hash of the programs of a one-shot script, if nothing else describes the cause of its failure.
pub fn script_programs(spec: &JobSpec, row: &HistoryRow) -> Option<u64> {
    let is_unexplained = spec.kind.as_str() == SHELL_KIND
        && !spec.is_periodic()
        // The hash is shown in the subject of an alarm, where it would confirm a guess.
        && !spec.extension.secret_payload
        && row.extension.workflow.is_none()
        && row.extension.error_origin.is_none()
        && row.has_failed()
        && described_cause(&row.failure_text()).is_none();
    is_unexplained.then(|| xxh3_64(identity(&spec.payload).join("\n").as_bytes()))
}

/// A script that runs no program is identified by its text, like an error.
fn identity(payload: &[u8]) -> Vec<String> {
    let recovered = if payload.starts_with(b"#!") { recover_script(payload) } else { None };
    let script = match &recovered {
        Some(found) if found.form == ScriptForm::Compiled => found.source.command.as_bytes(),
        Some(_) | None => payload,
    };
    identity_of(&String::from_utf8_lossy(&script[..script.len().min(SCRIPT_BYTES_MAX)]), |inline| {
        identity_of(inline, |nested| vec![error_cause(nested)])
    })
}

/// `of_inline` identifies code that is an operand, as after `sh -c`.
fn identity_of(script: &str, of_inline: fn(&str) -> Vec<String>) -> Vec<String> {
    let (commands, mut programs) = (commands(script), Vec::new());
    for command in &commands {
        let is_operand = |word: &&String| {
            !is_in(KEYWORDS, word)
                && !is_assignment(word)
                && !word.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        };
        let mut words = command.iter();
        while let Some(word) = words.find(is_operand) {
            if word.contains([' ', '\n']) {
                programs.extend(of_inline(word));
            } else if !is_in(BUILTINS, word) && !word.starts_with(['<', '>']) {
                programs.push(word.clone());
            }
            let name = word.rsplit('/').next().unwrap_or_default();
            let without_version = name.trim_end_matches(|c: char| c == '.' || c.is_ascii_digit());
            if is_in(LAUNCHERS_WITH_PATH, name) {
                // An option can have a number as its value, as in `flock -w 5`.
                let _path = words.find(|next| !next.starts_with('-') && next.parse::<f64>().is_err());
            } else if name == "sudo" && words.as_slice().first().is_some_and(|next| next == "-u") {
                let _user = words.nth(1);
            } else if !is_in(LAUNCHERS, name) && !is_in(LAUNCHERS, without_version) {
                break;
            }
        }
    }
    if programs.is_empty() {
        commands.iter().map(|command| error_cause(&command.join(" "))).collect()
    } else {
        programs
    }
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
}

/// Splits a script into simple commands, and those into words without quotes. It stops at a here-document, which is input.
fn commands(script: &str) -> Vec<Vec<String>> {
    let (mut commands, mut words, mut word) = (Vec::new(), Vec::new(), String::new());
    let (mut characters, mut quote) = (script.chars().chain(['\n']).peekable(), None);
    while let Some(character) = characters.next() {
        match (character, quote) {
            (_, Some(open)) if character == open => quote = None,
            ('\\', None | Some('"')) => word.extend(characters.next().filter(|escaped| *escaped != '\n')),
            (_, Some(_)) => word.push(character),
            ('\'' | '"', None) => quote = Some(character),
            ('#', None) if word.is_empty() => while characters.next_if(|next| *next != '\n').is_some() {},
            ('<', None) if characters.peek() == Some(&'<') => break,
            (' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '(' | ')' | '`', None) => {
                words.extend((!word.is_empty()).then(|| std::mem::take(&mut word)));
                if !matches!(character, ' ' | '\t' | '\r') && !words.is_empty() {
                    commands.push(std::mem::take(&mut words));
                }
            }
            (_, None) => word.push(character),
        }
    }
    words.extend((!word.is_empty()).then_some(word));
    commands.extend((!words.is_empty()).then_some(words));
    commands
}

#[cfg(test)]
mod tests {
    use raftsman_domain::shell_command::{EnvValue, ShellCommand, compile_command};

    use super::*;

    /// Each script has `ARG` where its runs differ.
    const SCRIPTS: [&str; 20] = [
        "./sync.sh ARG",
        "./backup.sh --customer=ARG &>/tmp/ARG.log",
        "cd /srv/ARG && NAME=ARG ./import.sh 'for ARG; (ARG)' | gzip",
        "python3.12 -u report.py ARG",
        "python3.12 -u invoice.py ARG",
        "timeout 30 env A=ARG /usr/bin/python -m billing ARG.csv",
        "flock /run/ARG.lock python3 stock.py ARG",
        "flock /run/ARG.lock mailer.sh ARG",
        "/usr/bin/flock -n -w 0.5 1-ARG.lock ./resize.sh ARG",
        "flock '/run/the ARG' -c './rotate.sh ARG'",
        "sudo -u app ./sync.sh ARG",
        "sudo -u app ./backup.sh ARG",
        "uv run mail.py \"ARG\"",
        "uv run sms.py \\\n ARG",
        "bash -c './rotate.sh ARG'",
        "bash -c 'echo the disk is full; exit 1'",
        "# ARG\necho starting ARG\nif ! psql <<END\nARG\nEND",
        "for name in ARG; do ./greet $name; done",
        "echo 'no space left'; exit 1",
        "echo 'the certificate has expired'; exit 1",
    ];

    #[test]
    fn scripts_differ_in_their_programs_and_not_in_their_arguments() {
        let of = |script: &str, argument| identity(script.replace("ARG", argument).as_bytes());
        for (index, script) in SCRIPTS.iter().enumerate() {
            assert_eq!(of(script, "ann"), of(script, "bob"), "{script}");
            assert!(SCRIPTS[..index].iter().all(|other| of(other, "ann") != of(script, "ann")), "{script}");
        }
        assert_eq!(of("echo order ARG failed; exit 1", "17"), of("echo order ARG failed; exit 1", "4711"));
    }

    #[test]
    fn compiled_command_is_identified_as_it_was_written() {
        let env = [("MODE".to_owned(), EnvValue::Text("fast".into()))].into();
        let source = ShellCommand { command: "./fetch a\n./load b".into(), env, dir: Some("/srv".into()) };
        assert_eq!(identity(compile_command(&source).unwrap().as_bytes()), ["./fetch", "./load"]);
    }
}
