//! Adds to a script the checks that `-e` and `pipefail` lack, and takes back the failure that `pipefail` invents.
//!
//! The added text has no newline, so errors keep their line numbers. It calls no function, so it also works in a function that is
//! exported. It has no quote or backslash, so it also works in backquotes. It leaves `$?` as the script would find it.

use std::ops::Range;

use super::syntax::{Command, Dialect, Form, List, ListIndex, Operator, Pipeline, Role, Syntax, parse};

/// Surrounds a command that writes to a pipe. If it fails, `read -t 0` shows whether its reader has gone, and SIGPIPE is then no
/// failure. Bash 3 lacks `read -t 0`. The command is in the background because `-e` would not apply inside it on the left of `||`.
const BASH_WRITER: [&str; 3] = [
    "{ ( ",
    " ) <&0 & { command wait $! || { raftsman_code=$?; trap - ERR; \
     command read -t 0 <&1 || case $raftsman_code:$BASH_VERSION in (141:3*) ;; (*) exit $raftsman_code; esac; \
     case $raftsman_code in (141) ;; (*) ",
    "; esac; }; } 2>/dev/null; }",
];
/// The same for sh, which empties the stdin of a background command before it redirects. In dash, `read -t` exits with 2.
const SH_WRITER: [&str; 3] = [
    "{ ( ",
    " ) <&7 7<&- & { command wait $! || { raftsman_code=$?; \
     command read -t 0 <&1 || case $raftsman_code:$? in (141:2) ;; (*) exit $raftsman_code; esac; \
     case $raftsman_code in (141) ;; (*) ",
    "; esac; }; } 2>/dev/null; } 7<&0",
];
/// The cases of `$?:$-` in which a command has failed. It fails again in a place where `-e` applies, if that is set.
const FAILED: &str = "(*e*) (exit $?);; (*) (exit $?) && :; esac";
/// The case in which a test is false. It keeps the exit code 1, and `-e` ignores it.
const FALSE: &str = "(1:*) ! :;; ";
/// The same for `command -v`, which exits with 127 in some shells.
const NOT_FOUND: &str = "(1:*|127:*) ! :;; ";
/// Most shells clear `-e` in a substitution. This precedes an assignment, and replaces the opening parenthesis.
const CAPTURE: [&str; 2] = ["raftsman_options=$- ", "(case $raftsman_options in (*e*) set -e; esac; "];
/// Precedes the call of a function in a substitution. The trap of `strict` then reports the function's failures, which would be lost
/// if the substitution is an argument.
const WATCH: &str = "raftsman_subshell=$BASH_SUBSHELL raftsman_depth=${#FUNCNAME[@]}; ";

/// Whether a shell runs with `pipefail`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pipes {
    Checked,
    Unchecked,
}

/// What the later commands of a pipe make of a writer's exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reader {
    /// It ends in a search for one match. A match is the answer whatever the writer does next, and the pipe fails without one.
    Search,
    /// A filter that may stop once it has what it needs. curl and Python then exit with a code of their own. That code is ambiguous,
    /// so it may stop the script but must not select a branch.
    Filter,
    /// Any exit code but that of SIGPIPE is a failure, also if the reader has finished, as `tar x` does at the end of an archive.
    Other,
}

/// Returns `None` if the script has a syntax error.
pub(super) fn add_checks(script: &str, dialect: Dialect, pipes: Pipes) -> Option<String> {
    let syntax = parse(script, dialect)?;
    let mut editor = Editor {
        script,
        syntax: &syntax,
        dialect,
        pipes,
        unwatched: unwatched(script, &syntax),
        edits: Vec::new(),
    };
    syntax.lists.iter().for_each(|list| editor.list(list));
    // The sort is stable, and the edits of one list are made from left to right.
    editor.edits.sort_by_key(|(span, _)| span.start);
    let (mut text, mut copied) = (String::new(), 0);
    for (span, replacement) in editor.edits {
        text.extend([script.get(copied..span.start)?, &replacement]);
        copied = span.end;
    }
    text.push_str(&script[copied..]);
    Some(text)
}

struct Editor<'a> {
    script: &'a str,
    syntax: &'a Syntax,
    dialect: Dialect,
    pipes: Pipes,
    unwatched: Vec<Range<usize>>,
    edits: Vec<(Range<usize>, String)>,
}

impl Editor<'_> {
    /// `-e` ignores a failure on the left of `&&`, so `a && b` becomes `if { a; }; then b; else FAIL; fi`.
    fn list(&mut self, list: &List) {
        let Some((last, others)) = list.pipelines.split_last() else { return };
        // Signals for a background job must reach its commands.
        if list.role == Role::Background && others.is_empty() {
            return;
        }
        let span = list.pipelines[0].span.start..last.span.end;
        let is_whole_script = self.script[span.clone()] == *self.script.trim();
        let is_watched = !self.unwatched.iter().any(|unwatched| unwatched.contains(&span.start));
        let is_checked = list.role == Role::Statement && is_watched && !is_whole_script && !self.jumps(last);
        let is_and = |pipeline: &&Pipeline| pipeline.operator.is_some_and(|operator| operator.text == "&&");
        // A later `||` handles the failures before it.
        let unhandled = if is_checked { others.iter().rev().take_while(is_and).count() } else { 0 };
        let unhandled = others.len() - unhandled..others.len();
        // Inside a substitution, nothing shows whether the script has turned `-e` off.
        if list.is_substituted
            && self.dialect == Dialect::Bash
            && list.pipelines[0].commands.iter().any(|command| self.calls_function(command))
            && !["$?", "PIPESTATUS"].iter().any(|name| self.script[span.clone()].contains(name))
            && !["set +e", "+o errexit"].iter().any(|option| self.script.contains(option))
        {
            self.insert(span.start, WATCH);
        }
        if !unhandled.is_empty() {
            self.insert(span.start, "if { ");
        }
        for (index, pipeline) in list.pipelines.iter().enumerate() {
            for (position, command) in pipeline.commands.iter().enumerate() {
                self.command(command, reader(&pipeline.commands[position + 1..]));
            }
            if let Some(operator) = pipeline.operator
                && unhandled.contains(&index)
            {
                self.replace(
                    operator,
                    if index + 1 < unhandled.end { "; }; then if { " } else { "; }; then " },
                );
            }
        }
        if is_checked && last.is_negated {
            self.insert(span.end, &format!(" || case $?:$- in {FAILED}"));
        }
        for pipeline in others[unhandled].iter().rev() {
            let false_case = match pipeline.commands.last().and_then(program) {
                Some(("command", [option, ..])) if option == "-v" => NOT_FOUND,
                _ if self.is_test(pipeline) => FALSE,
                _ => "",
            };
            self.insert(span.end, &format!("; else case $?:$- in {false_case}{FAILED}; fi"));
        }
    }

    fn command(&mut self, command: &Command, reader: Reader) {
        // These two show the state of the main shell only if they are directly in the pipe.
        let needs_main_shell = matches!(program(command), Some(("jobs" | "trap", _)));
        match (command.operator, &command.form) {
            (Some(operator), _) if self.pipes == Pipes::Checked && !needs_main_shell => {
                let [start, middle, end] =
                    if self.dialect == Dialect::Bash { BASH_WRITER } else { SH_WRITER };
                let (before, after) = match reader {
                    Reader::Search => ("{ ( ", " ) || :; }".to_owned()),
                    Reader::Filter => (start, format!("{middle}(exit $raftsman_code); :{end}")),
                    Reader::Other => (start, format!("{middle}exit $raftsman_code{end}")),
                };
                self.insert(command.span.start, before);
                if operator.text == "|&" {
                    self.insert(command.span.end, " 2>&1");
                }
                self.insert(command.span.end, &after);
                self.replace(operator, "|");
            }
            (None, Form::Capture { span, body }) => {
                let reads_status =
                    ["$?", "PIPESTATUS"].iter().any(|name| self.script[span.clone()].contains(name));
                if self.has_several_statements(body) && !reads_status {
                    self.insert(command.span.start, CAPTURE[0]);
                    self.replace(Operator { at: span.start, text: "(" }, CAPTURE[1]);
                }
            }
            _ => {}
        }
    }

    fn has_several_statements(&self, body: &[ListIndex]) -> bool {
        let is_compound = |command: &Command| match &command.form {
            Form::Simple(_) => self.calls_function(command),
            Form::Capture { .. } | Form::Test => false,
            Form::Group(_) | Form::Subshell(_) | Form::Other => true,
        };
        body.len() > 1 || self.last_pipelines(body).iter().flat_map(|found| &found.commands).any(is_compound)
    }

    fn calls_function(&self, command: &Command) -> bool {
        let Form::Simple(words) = &command.form else { return false };
        self.syntax.functions.iter().any(|function| words.first() == Some(&function.name))
    }

    /// Whether the exit code 1 means false, rather than failed.
    fn is_test(&self, pipeline: &Pipeline) -> bool {
        let Some(command) = pipeline.commands.last() else { return false };
        pipeline.is_negated
            || match (&command.form, program(command)) {
                (Form::Test, _) | (_, Some(("test" | "[", _))) => true,
                _ if grep_arguments(command).iter().any(|word| is_quiet(word)) => true,
                (Form::Group(body) | Form::Subshell(body), _) => {
                    self.last_pipelines(body).iter().all(|inner| self.is_test(inner))
                }
                _ => false,
            }
    }

    /// Whether it never continues with the next statement, which is therefore the script's handling of a failure.
    fn jumps(&self, pipeline: &Pipeline) -> bool {
        match &pipeline.commands[..] {
            [Command { form: Form::Group(body), .. }] => {
                matches!(self.last_pipelines(body), [only] if self.jumps(only))
            }
            [command] => matches!(program(command), Some(("break" | "continue" | "return" | "exit", _))),
            _ => false,
        }
    }

    fn last_pipelines(&self, body: &[ListIndex]) -> &[Pipeline] {
        body.last().map_or(&[], |last| &self.syntax.lists[*last].pipelines)
    }

    fn insert(&mut self, at: usize, text: &str) {
        self.edits.push((at..at, text.to_owned()));
    }

    fn replace(&mut self, operator: Operator, text: &str) {
        self.edits.push((operator.at..operator.at + operator.text.len(), text.to_owned()));
    }
}

/// Returns the parts whose exit code nobody may read: background jobs, process substitutions, traps, and the functions that they name.
/// To stop there would drop work without a trace.
fn unwatched(script: &str, syntax: &Syntax) -> Vec<Range<usize>> {
    let mut spans = Vec::new();
    for list in &syntax.lists {
        let is_detached = matches!(list.role, Role::Background | Role::Process);
        let commands = list.pipelines.iter().flat_map(|pipeline| &pipeline.commands);
        let is_unwatched = |command: &&Command| is_detached || matches!(program(command), Some(("trap", _)));
        spans.extend(commands.filter(is_unwatched).map(|command| command.span.clone()));
    }
    let mut functions = Vec::from_iter(&syntax.functions);
    let mut searched = 0;
    while let Some(span) = spans.get(searched).cloned() {
        let words =
            Vec::from_iter(script[span].split(|c: char| c.is_whitespace() || "\"'`;&|()<>".contains(c)));
        spans.extend(
            functions
                .extract_if(.., |function| words.contains(&&*function.name))
                .map(|function| function.span.clone()),
        );
        searched += 1;
    }
    spans
}

fn reader(later: &[Command]) -> Reader {
    let arguments = later.last().map(grep_arguments).unwrap_or_default();
    let is_filter =
        |command| matches!(program(command), Some(("head" | "awk" | "gawk" | "sed" | "read" | "grep", _)));
    if arguments.iter().any(|word| is_quiet(word)) {
        Reader::Search
    } else if later.iter().any(is_filter) {
        Reader::Filter
    } else {
        Reader::Other
    }
}

/// Returns no arguments for another program.
fn grep_arguments(command: &Command) -> &[String] {
    match program(command) {
        Some(("grep" | "egrep" | "fgrep" | "zgrep", arguments)) => arguments,
        _ => &[],
    }
}

fn is_quiet(argument: &str) -> bool {
    match argument.strip_prefix("--") {
        Some(name) => name == "quiet" || name == "silent",
        None => argument.starts_with('-') && argument.contains('q'),
    }
}

/// Returns the file name of a simple command's program, and its arguments.
fn program(command: &Command) -> Option<(&str, &[String])> {
    let Form::Simple(words) = &command.form else { return None };
    let (path, arguments) = words.split_first()?;
    Some((path.rsplit('/').next()?, arguments))
}
