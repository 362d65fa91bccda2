//! Turns a script payload into a program to run, using the interpreter in its `#!` line or a strict shell if it
//! has none.
//!
//! Scripts from Windows may have a byte order mark, UTF-16 encoding or CR LF line endings. Unix interpreters
//! accept none of these, so they are converted.

use std::borrow::Cow;

use super::strict::StrictShell;
use crate::{JobError, JobResult};

/// The maximum length of a script that is passed with `-c`. Linux limits an argument to 128 KiB.
const ARGUMENT_BYTES_MAX: usize = 120_000;
/// That limit of Linux, without the final NUL. It applies to the script with its checks.
const CHECKED_BYTES_MAX: usize = (128 << 10) - 1;
const SHELL: &str = "/bin/sh";

/// A program to start, with its arguments.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    pub(super) program: String,
    pub(super) arguments: Vec<String>,
    /// A script that is written to a file, whose path becomes the last argument.
    pub(super) script: Option<Vec<u8>>,
}

impl Program {
    pub(super) fn command(command: &str) -> Program {
        Program { program: SHELL.into(), arguments: vec!["-c".into(), command.into()], script: None }
    }

    /// # Errors
    /// Fails if the payload is not text or is too long for an argument.
    pub(super) fn payload(payload: &[u8], strict: &StrictShell) -> JobResult<Program> {
        let script = unix_lines(&decoded(payload)?).into_owned();
        match interpreter(&script) {
            Some((program, argument)) if program != SHELL || argument.is_some() => {
                Ok(Program { program, arguments: argument.into_iter().collect(), script: Some(script) })
            }
            Some(_) | None if script.len() > ARGUMENT_BYTES_MAX => Err(JobError::fail(format!(
                "the script has {} bytes, but a shell accepts at most {ARGUMENT_BYTES_MAX}; shorten it, \
                 or start it with a line such as #!/bin/bash",
                script.len()
            ))),
            Some(_) => {
                let script = String::from_utf8(script).map_err(|_| not_text_error())?;
                Program::command(&strict.adapt_compiled(&script).unwrap_or(script)).if_it_fits()
            }
            None => {
                let script = String::from_utf8(script).map_err(|_| not_text_error())?;
                let arguments = strict.script_arguments(&script);
                Program { program: strict.program().into(), arguments, script: None }.if_it_fits()
            }
        }
    }

    fn if_it_fits(self) -> JobResult<Program> {
        match self.arguments.iter().map(String::len).find(|bytes| *bytes > CHECKED_BYTES_MAX) {
            None => Ok(self),
            Some(bytes) => Err(JobError::fail(format!(
                "with its checks for failures, the script has {bytes} bytes, but a shell accepts at most \
                 {CHECKED_BYTES_MAX}; move it to a file on the worker's host"
            ))),
        }
    }
}

fn not_text_error() -> anyhow::Error {
    JobError::fail("the script is not text")
}

/// Removes a byte order mark and converts from UTF-16 if the mark indicates it.
fn decoded(payload: &[u8]) -> JobResult<Cow<'_, [u8]>> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks(2).map(|pair| unit([pair[0], pair.get(1).copied().unwrap_or(0)]));
        let text: Result<String, _> = char::decode_utf16(units).collect();
        text.map(String::into_bytes).map_err(|_| not_text_error())
    };
    let script: Cow<'_, [u8]> = match payload {
        [0xef, 0xbb, 0xbf, rest @ ..] => rest.into(),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?.into(),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?.into(),
        all => all.into(),
    };
    if script.contains(&0) { Err(not_text_error()) } else { Ok(script) }
}

/// Converts CR LF to LF if most lines end in CR LF. A few in an otherwise LF script are kept, because they
/// are probably data that the script prints.
fn unix_lines(script: &[u8]) -> Cow<'_, [u8]> {
    let lines = script.iter().filter(|byte| **byte == b'\n').count();
    let crlf_lines = script.windows(2).filter(|two| two == b"\r\n").count();
    if 2 * crlf_lines <= lines {
        return script.into();
    }
    let is_end = |at: usize| script[at] == b'\r' && script.get(at + 1) == Some(&b'\n');
    (0..script.len()).filter(|at| !is_end(*at)).map(|at| script[at]).collect::<Vec<u8>>().into()
}

/// Parses the `#!` line as Linux does: everything after the program is a single argument.
fn interpreter(script: &[u8]) -> Option<(String, Option<String>)> {
    let line = script.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    let line = std::str::from_utf8(line).ok()?.trim();
    let (program, argument) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    let argument = Some(argument.trim()).filter(|argument| !argument.is_empty());
    (!program.is_empty()).then(|| (program.to_owned(), argument.map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(payload: impl AsRef<[u8]>) -> (String, Vec<String>, Option<String>) {
        let Program { program, arguments, script } =
            Program::payload(payload.as_ref(), &StrictShell::Sh).expect("it can run");
        (program, arguments, script.map(|script| String::from_utf8(script).unwrap()))
    }

    fn utf16(text: &str) -> Vec<u8> {
        [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn the_first_line_names_the_interpreter_and_one_argument() {
        let script = "#!/usr/bin/env python3\nprint(1)";
        assert_eq!(parse(script), ("/usr/bin/env".into(), vec!["python3".into()], Some(script.into())));
        assert_eq!(parse("#! /bin/bash -e -u \n").1, ["-e -u"]);
        assert_eq!(parse("#!/bin/bash").0, "/bin/bash");
        for script in ["echo 1", "", "#!\necho 1", "# !/bin/bash\n"] {
            assert_eq!(parse(script).1, ["-e", "-c", "--", script, "sh"]);
        }
        assert_eq!(parse("#!/bin/sh\necho 1").1, ["-c", "#!/bin/sh\necho 1"]);
        assert_eq!(parse("#!/bin/sh -e\nfalse").1, ["-e"]);
    }

    #[test]
    fn files_from_windows_run() {
        let script = "#!/bin/bash\necho 订单\n";
        let expected = parse(script);
        let windows = script.replace('\n', "\r\n");
        assert_eq!(parse(&windows), expected);
        assert_eq!(parse(format!("\u{feff}{windows}")), expected);
        assert_eq!(parse(utf16(&windows)), expected);
        let own = "printf 'GET / HTTP/1.1\r\n'\necho\n";
        assert_eq!(parse(own).1[3], own, "a script that prints CR LF is unchanged");
    }

    #[test]
    fn binary_payload_is_rejected_and_other_charsets_are_left_to_the_interpreter() {
        for invalid in
            [&b"echo \0"[..], b"echo \xb6\xa9", b"\xff\xfe\x00\xd8", &[b'#'; ARGUMENT_BYTES_MAX + 1]]
        {
            assert!(Program::payload(invalid, &StrictShell::Sh).is_err(), "{:?}", &invalid[..4]);
        }
        assert!(Program::payload("a | b\n".repeat(1000).as_bytes(), &StrictShell::Sh).is_err());
        let gbk = b"#!/usr/bin/python3\n# coding: gbk\nprint('\xb6\xa9')";
        assert_eq!(
            Program::payload(gbk, &StrictShell::Sh).expect("it can run").script.as_deref(),
            Some(&gbk[..])
        );
    }
}
