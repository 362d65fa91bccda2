//! Reads the command line: accepts option values that start with a dash, and rejects empty selectors.
//!
//! Both rules guard against an unset shell variable. Quoted, it becomes an empty value, which the API reads as "no
//! filter". Unquoted, it disappears, and the option must not swallow the flag that follows it.

use std::ffi::OsString;
use std::io::Write as _;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory as _, Error, FromArgMatches as _};
use raftsman_domain::{FieldError, nearest_name, redact_tokens};

use super::failure::Failure;
use super::output::warn;
use super::{error_tips, unused_flags};
use crate::{Cli, command};

/// The ids of the arguments that choose which objects a command applies to.
const SELECTORS: [&str; 21] = [
    "group",
    "groups",
    "identity",
    "kind",
    "kinds",
    "name",
    "names",
    "node",
    "node_group",
    "node_groups",
    "rule",
    "runs",
    "subject",
    "target",
    "task_id",
    "task_id_prefix",
    "tasktracker",
    "text",
    "to",
    "token",
    "what",
];

/// The subcommand that was chosen, with its arguments and the global ones.
pub(crate) struct Invocation<'a> {
    /// Its full name, such as `job submit`.
    pub(crate) path: String,
    pub(crate) matches: &'a ArgMatches,
    definition: &'a Command,
}

/// Parses the arguments of this process and prints warnings about them. Exits after a syntax error or `--help`.
///
/// # Errors
/// Each selector that is empty.
pub(crate) fn parse() -> Result<Cli, Failure> {
    // Laying out the help costs more than parsing, so only a command line that ends in a message gets it.
    let mut definition = Cli::command();
    let ScannedArgs { words, subcommands } = scan(&definition, std::env::args_os());
    let matches =
        definition.try_get_matches_from_mut(&words).or_else(|_| command().try_get_matches_from(&words));
    let matches = matches.unwrap_or_else(|error| exit(error, &words));
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| exit(error, &words));
    let invocation = Invocation::of(&definition, &matches);
    invocation.check_selectors()?;
    if invocation.path == "job runs" && subcommands.last().is_some_and(|typed| typed == "run") {
        warn("`job run` is short for `job runs`, which lists past runs; to run a job now, use `job trigger`");
    }
    unused_flags::flags(&invocation).into_iter().for_each(warn);
    Ok(cli)
}

/// Prints clap's message and exits: with 2 for a wrong command, with 0 for help.
fn exit(mut error: Error, words: &[OsString]) -> ! {
    // clap shows the help by itself only if no option is set, not even by an environment variable.
    if error.kind() == ErrorKind::MissingSubcommand
        && let Err(help) = command().try_get_matches_from(words.iter().cloned().chain(["-h".into()]))
    {
        let _closed = write!(std::io::stderr(), "{}", redact_tokens(&help.to_string()));
        std::process::exit(error.exit_code());
    }
    let typed: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    error_tips::improve_tip(&mut error, &command(), &typed);
    let message = error.to_string();
    let redacted = redact_tokens(&message);
    if redacted == message {
        error.exit();
    }
    let _closed = std::io::stderr().write_all(redacted.as_bytes());
    std::process::exit(error.exit_code());
}

struct ScannedArgs {
    /// The command line, with `--option -value` rewritten as `--option=-value`.
    words: Vec<OsString>,
    /// The subcommands as they were typed, which may be abbreviated.
    subcommands: Vec<String>,
}

/// `root` need not be built, which would cost more than most commands. The scan therefore adds the flags that clap would add.
fn scan(root: &Command, typed: impl Iterator<Item = OsString>) -> ScannedArgs {
    let mut typed = typed.peekable();
    let mut scanned = ScannedArgs { words: typed.next().into_iter().collect(), subcommands: Vec::new() };
    let mut current = root;
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help).global(true);
    let version = Arg::new("version").short('V').long("version").action(ArgAction::Version);
    let mut flags: Vec<&Arg> = root.get_arguments().chain([&help, &version]).collect();
    while let Some(mut word) = typed.next() {
        let text = word.to_string_lossy().into_owned();
        if text == "--" {
            scanned.words.push(word);
            break;
        }
        if flag(&flags, &text).is_some_and(|arg| arg.get_action().takes_values())
            && let Some(value) = typed.next_if(|next| !resembles_flag(&flags, &next.to_string_lossy()))
        {
            if value.as_encoded_bytes().starts_with(b"-") {
                word.push("=");
                word.push(value);
                scanned.words.push(word);
            } else {
                scanned.words.extend([word, value]);
            }
            continue;
        }
        if let Some(inner) = subcommand(current, &text) {
            current = inner;
            flags =
                inner.get_arguments().chain(flags.into_iter().filter(|arg| arg.is_global_set())).collect();
            scanned.subcommands.push(text);
        }
        scanned.words.push(word);
    }
    scanned.words.extend(typed);
    scanned
}

/// The flag that `word` names exactly: `--name` or `-n`.
fn flag<'a>(flags: &[&'a Arg], word: &str) -> Option<&'a Arg> {
    flags.iter().copied().find(|arg| match word.strip_prefix("--") {
        Some(name) => long_names(arg).any(|long| long == name),
        None => arg.get_short().is_some_and(|short| word == format!("-{short}")),
    })
}

fn long_names(arg: &Arg) -> impl Iterator<Item = &str> {
    arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default())
}

/// Whether `word` is one of the command's flags, or an abbreviation or misspelling of one. As a value it needs an equals sign.
fn resembles_flag(flags: &[&Arg], word: &str) -> bool {
    let name = word.split('=').next().unwrap_or(word);
    if name.contains(char::is_whitespace) {
        return false;
    }
    match name.strip_prefix("--") {
        Some(long) => {
            let known = || flags.iter().copied().flat_map(long_names);
            known().any(|name| name.starts_with(long)) || nearest_name(long, known()).is_some()
        }
        None => name.get(..2).is_some_and(|short| flag(flags, short).is_some()),
    }
}

/// The subcommand with this name or alias, or the first one that it abbreviates. clap rejects an ambiguous abbreviation.
pub(super) fn subcommand<'a>(command: &'a Command, word: &str) -> Option<&'a Command> {
    let abbreviates = |inner: &&Command| {
        inner.get_all_aliases().chain([inner.get_name()]).any(|name| name.starts_with(word))
    };
    command.find_subcommand(word).or_else(|| command.get_subcommands().find(abbreviates))
}

impl<'a> Invocation<'a> {
    fn of(mut definition: &'a Command, mut matches: &'a ArgMatches) -> Invocation<'a> {
        let mut path = Vec::new();
        while let Some((name, inner)) = matches.subcommand()
            && let Some(found) = definition.find_subcommand(name)
        {
            path.push(name);
            (definition, matches) = (found, inner);
        }
        Invocation { path: path.join(" "), matches, definition }
    }

    /// Whether the argument with this id was typed, as opposed to a default or an environment variable.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.source(id) == Some(ValueSource::CommandLine)
    }

    /// Returns the argument's value from any source in lower case, or an empty string if it has none.
    pub(crate) fn value(&self, id: &str) -> String {
        self.values(id).first().map(|value| value.to_lowercase()).unwrap_or_default()
    }

    /// The argument as the user knows it: `--node-group`, or `GROUP` if it is positional.
    pub(crate) fn name(&self, id: &str) -> String {
        match self.argument(id).and_then(Arg::get_long) {
            Some(long) => format!("--{long}"),
            None => id.to_uppercase(),
        }
    }

    fn argument(&self, id: &str) -> Option<&Arg> {
        self.definition.get_arguments().find(|arg| arg.get_id() == id)
    }

    fn source(&self, id: &str) -> Option<ValueSource> {
        self.argument(id).and_then(|_| self.matches.value_source(id))
    }

    fn values(&self, id: &str) -> Vec<String> {
        let raw = self.argument(id).and_then(|_| self.matches.get_raw(id));
        raw.into_iter().flatten().map(|value| value.to_string_lossy().into_owned()).collect()
    }

    fn check_selectors(&self) -> Result<(), Failure> {
        // `alarm silence --by` names the caller; it selects nothing.
        let by = (self.path == "audit list").then_some("by");
        let is_empty = |id: &&str| {
            self.source(id).is_some_and(|source| source != ValueSource::DefaultValue)
                && self.values(id).iter().any(String::is_empty)
        };
        let error = |id: &str| {
            FieldError::new(
                self.name(id),
                "is empty (is a shell variable unset?); give a value, or leave it out",
            )
        };
        let empty: Vec<FieldError> = SELECTORS.into_iter().chain(by).filter(is_empty).map(error).collect();
        if empty.is_empty() { Ok(()) } else { Err(Failure::Usage(empty)) }
    }
}
