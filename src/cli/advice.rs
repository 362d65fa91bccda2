//! What a command line that cannot be read is told to write instead, where clap does not know it.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

/// Puts the right advice in place of clap's, which is to write `-- --wiat` where `--payload=--wiat` is meant.
pub(super) fn correct(error: &mut Error, command: &Command, typed: &[String]) {
    if let Some(option) = option_without_value(error, typed) {
        let advice = format!("a value that looks like a flag goes behind an equals sign: {option}=VALUE");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    if error.kind() != ErrorKind::UnknownArgument {
        return;
    }
    let Some(ContextValue::String(stranger)) = error.get(ContextKind::InvalidArg) else { return };
    match advice(stranger, command, typed) {
        Some(advice) => {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
        }
        None if stranger.starts_with('-') => {
            error.remove(ContextKind::Suggested);
        }
        None => {}
    }
}

/// The option that lacks its value because a flag follows it.
fn option_without_value(error: &Error, typed: &[String]) -> Option<String> {
    let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg) else { return None };
    let option = option.split(' ').next()?;
    let is_missing = error.kind() == ErrorKind::InvalidValue
        && error.get(ContextKind::InvalidValue) == Some(&ContextValue::String(String::new()));
    let precedes_flag = typed.windows(2).any(|pair| pair[0] == option && pair[1].starts_with('-'));
    (is_missing && precedes_flag).then(|| option.to_owned())
}

fn advice(stranger: &str, command: &Command, typed: &[String]) -> Option<String> {
    // clap names the first letter of `-la`.
    let is_it = |word: &&String| *word == stranger || (stranger.len() == 2 && word.starts_with(stranger));
    let word = typed.iter().find(is_it)?;
    let before = typed.iter().take_while(|word| !is_it(word)).last()?;
    let has = |text: &str| typed.iter().any(|word| word == text);
    if stranger.starts_with('-') {
        return takes_value(command, before.strip_prefix("--")?).then(|| {
            format!("a value that looks like a flag goes behind an equals sign: {before}={}", quoted(word))
        });
    }
    if has("--cron") || has("preview") {
        return Some("an expression is one word, so it goes in quotes: '0 0 2 * * ?'".into());
    }
    has("submit").then(|| format!("what the job is given goes with --payload {}", quoted(word)))
}

/// Whether some verb has a flag of this name with a value.
fn takes_value(command: &Command, flag: &str) -> bool {
    let is_it = |arg: &clap::Arg| arg.get_long() == Some(flag) && arg.get_action().takes_values();
    command.get_arguments().any(is_it) || command.get_subcommands().any(|verb| takes_value(verb, flag))
}

/// As a shell takes it for one word.
fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:=,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stranger_on_the_command_line_is_told_where_it_belongs() {
        let told = |line: &[&str]| {
            let typed: Vec<String> = ["raftsman"].iter().chain(line).map(|word| (*word).to_owned()).collect();
            let command = super::super::command();
            let mut error = command.clone().try_get_matches_from(&typed).expect_err("it is wrong");
            correct(&mut error, &command, &typed);
            let text = error.to_string();
            text.lines()
                .filter(|line| line.contains("error:") || line.contains("tip:"))
                .collect::<Vec<_>>()
                .join("\n")
        };
        let lines: [&[&str]; 7] = [
            &["job", "submit", "sh", "--payload", "--wait"],
            &["job", "submit", "sh", "--payload", "--wiat"],
            &["job", "submit", "sh", "echo it's me"],
            &["job", "submit", "sh", "--cron", "0", "0", "2", "*", "*", "?"],
            &["cron", "preview", "0", "0", "2", "*", "*", "?"],
            &["job", "submit", "sh", "-p", "hi"],
            &["job", "list", "--stat", "dead"],
        ];
        expect_test::expect![[r#"
            error: a value is required for '--payload <TEXT>' but none was supplied
              tip: a value that looks like a flag goes behind an equals sign: --payload=VALUE
            error: unexpected argument '--wiat' found
              tip: a similar argument exists: '--wait'
              tip: a value that looks like a flag goes behind an equals sign: --payload=--wiat
            error: unexpected argument 'echo it's me' found
              tip: what the job is given goes with --payload 'echo it'\''s me'
            error: unexpected argument '0' found
              tip: an expression is one word, so it goes in quotes: '0 0 2 * * ?'
            error: unexpected argument '0' found
              tip: an expression is one word, so it goes in quotes: '0 0 2 * * ?'
            error: unexpected argument '-p' found
            error: unexpected argument '--stat' found
              tip: a similar argument exists: '--state'"#]]
        .assert_eq(&lines.map(told).join("\n"));
    }
}
