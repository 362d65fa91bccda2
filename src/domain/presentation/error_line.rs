//! Finds the line of an error that says what went wrong.
//!
//! The SDKs put that line first. In the traces that programs print themselves, its position depends on the language.

use super::terminal::visible_line;
use super::{shortened, terminal_text};

/// Long enough for an exception and its cause, and short enough for a table or a chat message.
const LINE_CHARS_MAX: usize = 240;
const CAUSE: &str = "Caused by: ";
const PYTHON_HEADER: &str = "Traceback (most recent call last):";
const PYTHON_FRAME: &str = "File \"";
/// How the further lines of the messages of PostgreSQL and of common Python libraries begin.
const DETAILS: [&str; 7] = ["DETAIL:", "HINT:", "CONTEXT:", "LINE ", "[SQL", "[parameters", "(Background"];

/// Returns one line for a run's error, such as `ValueError: bad address`, followed by its innermost cause if it has one.
/// The line has no colours or control characters, and at most 240 characters.
pub fn error_line(error: &str) -> String {
    let lines = lines_with_text(error);
    let Some(first) = lines.first().map(|line| line.trim()) else { return String::new() };
    let line = if let Some(prefix) = first.strip_suffix(PYTHON_HEADER) {
        // A workflow puts the name of the step before the traceback. An excerpt may end before the exception.
        python_exception(&lines).map_or_else(|| first.to_owned(), |at| format!("{prefix}{}", lines[at]))
    } else if first.starts_with(PYTHON_FRAME) {
        // Python's summary of a syntax error begins with its position.
        lines[1..].iter().find(|line| !is_indented(line)).map_or(first, String::as_str).to_owned()
    } else if is_rust_panic(first) {
        lines.get(1).map_or(first, String::as_str).to_owned()
    } else if let Some(message) = lines.get(1).filter(|next| is_message_of(first, next)) {
        with_cause(&format!("{first} {}", message.trim()), &lines[2..])
    } else {
        with_cause(first, &lines[1..])
    };
    shortened(terminal_text(&line).replace('\t', " ").trim(), LINE_CHARS_MAX)
}

/// Returns the line that explains why a script failed: the last one that a terminal would show or, if the output ends with a
/// stack trace or with hints, the one that names the error. The notices of a compiled command about where it stopped explain little,
/// so the failed line is named only if there is no other text.
///
/// It has no colours. It is neither shortened nor escaped, so that the secrets in it can still be recognised.
pub fn script_error_line(stderr: &str) -> String {
    let mut lines = lines_with_text(stderr);
    let failed_line = lines.iter().rfind(|line| line.starts_with("line ")).cloned();
    lines.retain_mut(|line| {
        line.truncate(before_stop_notice(line).len());
        !line.is_empty()
    });
    let of_trace = final_python_error(&lines)
        .or_else(|| final_go_panic(&lines))
        .or_else(|| final_rust_panic(&lines))
        .or_else(|| final_stack_header(&lines));
    of_trace
        .or_else(|| final_continued_error(&lines))
        .or_else(|| lines.last().cloned())
        .or(failed_line)
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// Returns the text before a notice of a compiled command. An error without a line feed shares its line with the notice.
fn before_stop_notice(line: &str) -> &str {
    fn before_number<'a>(text: &'a str, words: &str) -> Option<&'a str> {
        text.trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix(words)
    }
    before_number(line, " failed with exit code ")
        .and_then(|rest| before_number(rest, "line "))
        .or_else(|| line.strip_suffix("a line failed in a subshell"))
        .unwrap_or(line)
}

fn lines_with_text(text: &str) -> Vec<String> {
    text.split('\n').map(visible_line).filter(|line| !line.is_empty()).collect()
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// A message that starts with a line break leaves only the exception's type on the first line.
fn is_message_of(first: &str, next: &str) -> bool {
    let is_bare_type =
        first.ends_with(':') && first.rsplit(": ").next().is_some_and(|last| !last.contains(' '));
    is_bare_type
        && ![PYTHON_HEADER, PYTHON_FRAME, CAUSE, "at "].iter().any(|start| next.trim().starts_with(*start))
}

/// Adds the innermost cause. An SDK names it before the stack, and otherwise it is the last one.
fn with_cause(headline: &str, rest: &[String]) -> String {
    let mut causes = rest.iter().filter_map(|line| line.strip_prefix(CAUSE)).map(str::trim);
    let unwrapped =
        causes.clone().filter_map(|cause| without_wrappers(headline, cause)).min_by_key(String::len);
    let before_stack = rest.iter().take_while(|line| !is_indented(line) && !line.starts_with(headline));
    let summarised = before_stack.filter_map(|line| line.strip_prefix(CAUSE)).last();
    let shown = unwrapped.as_deref().unwrap_or(headline);
    match summarised.or_else(|| causes.next_back()) {
        Some(cause) if !shown.contains(cause) => format!("{shown} (caused by {cause})"),
        Some(_) | None => shown.to_owned(),
    }
}

/// A Java exception that only wraps another, such as `CompletionException`, has that one as its message.
fn without_wrappers(headline: &str, cause: &str) -> Option<String> {
    let mut prefix = headline.strip_suffix(cause)?;
    while let Some(name) = prefix.strip_suffix("Exception: ").and_then(|rest| rest.rsplit(' ').next())
        && name.contains('.')
    {
        prefix = &prefix[..prefix.len() - name.len() - "Exception: ".len()];
    }
    Some(format!("{prefix}{cause}"))
}

/// Returns the position of the exception that follows the last frame of a traceback.
fn python_exception(lines: &[String]) -> Option<usize> {
    let frame =
        lines.iter().rposition(|line| is_indented(line) && line.trim_start().starts_with(PYTHON_FRAME))?;
    (frame..lines.len()).find(|at| !is_indented(&lines[*at]))
}

fn final_python_error(lines: &[String]) -> Option<String> {
    let at = python_exception(lines)?;
    lines[at + 1..].iter().all(|line| is_detail(line)).then(|| lines[at].clone())
}

fn is_detail(line: &str) -> bool {
    is_indented(line) || DETAILS.iter().any(|start| line.starts_with(start))
}

/// Finds an error that the final lines continue with hints. Other text above indented lines is often only a heading.
fn final_continued_error(lines: &[String]) -> Option<String> {
    let at = lines.iter().rposition(|line| !is_detail(line))?;
    let (error, next) = (&lines[at], lines.get(at + 1)?);
    let lower = error.to_lowercase();
    let is_error = ["error", "fatal", "fail", "cannot", "could not"].iter().any(|word| lower.contains(word));
    is_error.then(|| if error.ends_with(':') { format!("{error} {}", next.trim()) } else { error.clone() })
}

fn final_go_panic(lines: &[String]) -> Option<String> {
    let at =
        lines.iter().rposition(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    // `go run` adds the exit status.
    let last = lines.iter().rfind(|line| !line.starts_with("exit status "))?;
    let has_stack = lines[at..].iter().any(|line| line.starts_with("goroutine "));
    (has_stack && is_indented(last)).then(|| lines[at].clone())
}

fn is_rust_panic(line: &str) -> bool {
    line.starts_with("thread '") && line.contains(" panicked at ") && line.ends_with(':')
}

fn final_rust_panic(lines: &[String]) -> Option<String> {
    let at = lines.iter().rposition(|line| is_rust_panic(line))?;
    let is_trailer =
        |line: &String| is_indented(line) || line.starts_with("note: ") || line == "stack backtrace:";
    let (message, rest) = lines[at + 1..].split_first()?;
    rest.iter().all(is_trailer).then(|| message.clone())
}

/// Finds the line above a final stack of Java or JavaScript.
fn final_stack_header(lines: &[String]) -> Option<String> {
    // Node.js prints the error's properties and its own version after the stack.
    let is_in_stack = |line: &String| {
        is_indented(line) || line.starts_with(CAUSE) || line == "}" || line.starts_with("Node.js v")
    };
    let at = lines.iter().rposition(|line| !is_in_stack(line))?;
    let stack = &lines[at + 1..];
    let has_frames = stack.iter().any(|line| line.trim_start().starts_with("at "));
    let of_thread = lines[at].strip_prefix("Exception in thread \"").and_then(|rest| rest.split_once("\" "));
    has_frames.then(|| with_cause(of_thread.map_or(lines[at].as_str(), |(_, exception)| exception), stack))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PYTHON: &str = "Traceback (most recent call last):\n  File \"app.py\", line 7, in send\n    raise \
                          ValueError(to)\nValueError: bad address\n";
    const JAVA: &str = "java.lang.IllegalStateException: no mail\n\tat a.B.c(B.java:7)\nCaused by: a.Middle\n\tat \
                        a.B.d(B.java:9)\nCaused by: java.io.IOException: refused\n\t... 3 more\n";
    const JAVA_LINE: &str =
        "java.lang.IllegalStateException: no mail (caused by java.io.IOException: refused)";
    const RUST: &str =
        "thread 'main' panicked at src/main.rs:2:5:\nno order 7\nnote: run with `RUST_BACKTRACE=1`\n";

    #[test]
    fn each_kind_of_error_has_its_line() {
        let chained = format!(
            "{PYTHON}\nDuring handling of the above exception:\n\n{}",
            PYTHON.replace("Value", "Key")
        );
        for (error, line) in [
            ("", ""),
            ("\n exit code 3: \x1b[31mdisk\tfull\x1b[0m\x07", r"exit code 3: disk full\u{7}"),
            (&format!("ValueError: bad address\n{PYTHON}"), "ValueError: bad address"),
            (PYTHON, "ValueError: bad address"),
            (&format!("RuntimeError: \nduplicate key\nDETAIL: 7\n{PYTHON}"), "RuntimeError: duplicate key"),
            ("step a failed: Error:\n  no rows\n    at f (a.js:1:7)", "step a failed: Error: no rows"),
            (&format!("RuntimeError: \n{PYTHON}"), "RuntimeError:"),
            ("Error: \n    at f (a.js:1:7)", "Error:"),
            (&chained, "KeyError: bad address"),
            (&format!("step mail failed: {PYTHON}"), "step mail failed: ValueError: bad address"),
            (&PYTHON[..60], PYTHON_HEADER),
            (
                "File \"a.py\", line 1\n    x y\n      ^\nSyntaxError: invalid syntax",
                "SyntaxError: invalid syntax",
            ),
            (
                &format!("KeyError: 1\nCaused by: OSError: gone\n{PYTHON}"),
                "KeyError: 1 (caused by OSError: gone)",
            ),
            (JAVA, JAVA_LINE),
            ("a.Wrapper: a.Inner: x\nCaused by: a.Inner: x", "a.Wrapper: a.Inner: x"),
            (
                "step a failed: a.CompletionException: a.Inner: x\nCaused by: a.Inner: x",
                "step a failed: a.Inner: x",
            ),
            (
                "a.ExecutionException: a.Own: x\n\tat a.B.c\nCaused by: a.Own: x\nCaused by: a.Inner: y",
                "a.Own: x (caused by a.Inner: y)",
            ),
            ("TypeError: x is undefined\n    at send (app.js:3:9)", "TypeError: x is undefined"),
            ("panic: boom\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:5", "panic: boom"),
            (RUST, "no order 7"),
        ] {
            assert_eq!(error_line(error), line, "{error}");
        }
    }

    #[test]
    fn long_line_is_shortened() {
        assert_eq!(error_line(&"订".repeat(240)), "订".repeat(240));
        assert_eq!(error_line(&"订".repeat(241)), "订".repeat(239) + "…");
    }

    #[test]
    fn script_is_explained_by_its_last_line_or_its_final_trace() {
        let node =
            "/a.js:1\nthrow e\n^\n\nError: boom\n    at f (/a.js:1:7) {\n  code: 'X'\n}\n\nNode.js v22.1.0\n";
        let go = "panic: boom\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:5 +0x1\nexit status 2\n";
        let java = format!("Exception in thread \"main\" {JAVA}");
        let python = format!("{PYTHON}DETAIL:  Key (id)=(7) exists.\n");
        for (trace, line) in [
            ("1 of 2\r2 of 2\r\x1b[31mdisk full\x1b[0m\n\n", "disk full"),
            (&python, "ValueError: bad address"),
            (&java, JAVA_LINE),
            (node, "Error: boom"),
            (
                "dump: error: db1 refused\n\tDoes the server run?\n\tIs it reachable?\n",
                "dump: error: db1 refused",
            ),
            ("ERROR:  no table\nLINE 1: select\n        ^\nHINT:  Create it.\n", "ERROR:  no table"),
            ("The upload failed:\n  quota exceeded\n", "The upload failed: quota exceeded"),
            ("Copying tables\n  orders: disk full\n", "orders: disk full"),
            (go, "panic: boom"),
            (RUST, "no order 7"),
        ] {
            assert_eq!(script_error_line(&format!("starting\n{trace}")), line, "{trace}");
            let stopped = format!("{trace}line 12 failed with exit code 1\na line failed in a subshell\n");
            assert_eq!(script_error_line(&stopped), line, "{trace}");
            assert_eq!(script_error_line(&format!("{trace}FATAL: quota\n")), "FATAL: quota", "{trace}");
        }
        assert_eq!(script_error_line(" \n"), "");
        assert_eq!(script_error_line("line 2 failed with exit code 1\n"), "line 2 failed with exit code 1");
        assert_eq!(script_error_line("disk fullline 2 failed with exit code 1\n"), "disk full");
    }
}
