//! Checks both directions against `vectors.json`, and runs the scripts of commands without `shell` with `/bin/sh`.

use serde_json::Value;

use super::{
    EnvValue, RecoveredScript, ScriptForm, Shell, ShellCommand, compile_command, compile_script,
    recover_command, recover_script,
};

fn vectors(group: &str) -> Vec<Value> {
    let all: Value = serde_json::from_str(include_str!("vectors.json")).unwrap();
    let cases = all[group].as_array().unwrap().clone();
    assert!(!cases.is_empty(), "{group} has no cases");
    cases
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn source(case: &Value) -> ShellCommand {
    let variable = |(name, value): (&String, &Value)| match value.get("secret") {
        Some(secret) => (name.clone(), EnvValue::Secret(text(secret))),
        None => (name.clone(), EnvValue::Text(text(value))),
    };
    ShellCommand {
        command: text(&case["command"]),
        env: case["env"].as_object().into_iter().flatten().map(variable).collect(),
        dir: case.get("dir").map(text),
    }
}

fn shell(case: &Value) -> Option<Shell> {
    case.get("shell").map(|name| Shell::from_name(&text(name)).unwrap())
}

fn alone(command: &str) -> ShellCommand {
    ShellCommand { command: command.into(), ..ShellCommand::default() }
}

#[test]
fn commands_compile_to_the_pinned_scripts_and_are_recovered_exactly() {
    for case in vectors("compiled") {
        let script = text(&case["script"]);
        assert_eq!(compile_script(&source(&case), shell(&case)).unwrap(), script, "{}", case["name"]);
        let form = if case["form"] == "plain" { ScriptForm::Plain } else { ScriptForm::Compiled };
        let expected = RecoveredScript { source: source(&case), shell: shell(&case), form };
        assert_eq!(recover_script(script.as_bytes()), Some(expected), "{}", case["name"]);
        assert_eq!(recover_command(script.as_bytes()).is_some(), shell(&case).is_none(), "{}", case["name"]);
    }
}

#[test]
fn invalid_commands_are_rejected_with_their_field() {
    for case in vectors("rejected") {
        let error = compile_script(&source(&case), shell(&case)).unwrap_err();
        assert_eq!(error.field, text(&case["field"]), "{}", case["name"]);
    }
    assert!(compile_command(&alone(&"x".repeat(120_000))).is_ok());
    assert!(compile_command(&alone(&"x".repeat(120_001))).is_err());
    assert!(compile_command(&alone(&"x\n".repeat(2_500))).is_err(), "the checks of the lines count");
}

#[test]
fn imported_crontab_lines_are_recovered() {
    for case in vectors("crontab") {
        let recovered = recover_command(text(&case["script"]).as_bytes());
        assert_eq!(recovered, Some((source(&case), ScriptForm::Crontab)), "{}", case["name"]);
    }
}

#[test]
fn other_scripts_have_no_command() {
    for case in vectors("unrecognized") {
        assert_eq!(recover_script(text(&case["script"]).as_bytes()), None, "{}", case["name"]);
    }
    assert_eq!(recover_command(b"echo \xff"), None);
}

/// Returns the exit code and the output of a command whose job has the secret `db-password`.
#[cfg(unix)]
fn run(source: &ShellCommand) -> (i32, String) {
    let mut shell = std::process::Command::new("/bin/sh");
    shell.arg("-c").arg(compile_command(source).unwrap());
    let output =
        shell.env("RAFTSMAN_PARAM_DB_PASSWORD", "it's $secret").env("HOME", "/usr").output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[cfg(unix)]
#[test]
fn several_lines_stop_at_the_first_that_fails() {
    for (command, code, output) in [
        ("echo a\n(exit 7)\necho b\n", 7, "a\n"),
        ("echo a\nfalse && echo b\necho c", 1, "a\n"),
        ("echo a\nfalse && echo b", 1, "a\n"),
        ("for n in 1 2; do\n  echo $n\n  false\ndone\necho c", 1, "1\n"),
        ("for n in 1 2; do\n  [ $n = 2 ] && echo $n # it's # a\n  echo b\ndone\necho c", 1, ""),
        ("if true; then\n  (exit 3) && echo a;\n  echo b\nfi", 3, ""),
        (
            "if false\nthen :\nelse\n  case a in\n  a) # c\n    echo b\n    false && :\n    echo c;;\n  esac\nfi",
            1,
            "b\n",
        ),
        ("printf 'a\\nb\\n' | while read -r x\ndo\n  echo $x\n  false && :\ndone\necho c", 1, "a\n"),
        ("for n in 1 2; do\ncat <<E && false\n$n;\nE\ndone", 1, "1;\n"),
        ("f() {\n  false\n}\nif f; then echo a; fi\nf || echo b\nf\necho c", 1, "b\n"),
        ("x=\"$(\n  false && :\n  echo a\n)\"\necho b", 1, ""),
        ("trap 'echo $?' EXIT\n(exit 75)\necho a", 75, "75\n"),
        ("false; echo a\necho b", 0, "a\nb\n"),
        ("set -e\n(exit 4); echo a\necho b", 4, ""),
        ("false || echo a\n\n# It's a comment.\necho b", 0, "a\nb\n"),
        ("set +e\n(exit 3)\n\necho $?\nset -e\nfalse && :\necho b", 1, "3\n"),
        ("echo a\nif true; then\necho b", 2, ""),
    ] {
        assert_eq!(run(&alone(command)), (code, output.to_owned()), "{command}");
    }
    assert_eq!(run(&ShellCommand { dir: Some("/".into()), ..alone("false; echo a") }), (0, "a\n".into()));
}

#[cfg(unix)]
#[test]
fn stopped_subshell_fails_the_run_unless_it_is_tested_or_stopping_is_off() {
    for shell in ["/bin/sh", "/bin/bash"] {
        for (command, code, output) in [
            // The output bypasses `cat`, because bash may handle the stop before it has started that command.
            (
                "exec 3>&1\nfor n in 1 2; do\necho $n\n(exit 3)\ndone >&3 2>&1 | cat\necho c",
                1,
                "1\nline 4 failed with exit code 3\n",
            ),
            ("for n in 1 2; do\nfalse\ndone | cat", 1, ""),
            ("set -u\n: \"$(\nfalse\n)\"\necho b", 1, ""),
            ("(\n(exit 4)\n)\necho c", 4, ""),
            ("(\nfalse\n) || echo b\necho c", 0, "b\nc\n"),
            ("f() {\nfalse\n}\nx=$(f) || echo b\necho c", 0, "b\nc\n"),
            ("f() {\n(exit 4)\n}\nf &\nwait $! || echo $?", 0, "4\n"),
            ("set +eu\nfalse\necho a", 0, "a\n"),
            ("set +o errexit\nfalse\necho a", 0, "a\n"),
            ("set -u +e;\nfalse\necho a", 0, "a\n"),
            ("set -- +e\nfalse\necho a", 1, ""),
            ("set +x\nfalse\necho a", 1, ""),
        ] {
            let env = [("SHELL".to_owned(), EnvValue::Text(shell.into()))].into();
            let result = run(&ShellCommand { env, ..alone(command) });
            assert_eq!(result, (code, output.to_owned()), "{shell}: {command}");
        }
    }
}

#[cfg(unix)]
#[test]
fn failed_line_is_named_without_its_text_and_a_missing_directory_by_its_field() {
    let stderr = |source: &ShellCommand| {
        let mut shell = std::process::Command::new("/bin/sh");
        let output = shell.arg("-c").arg(compile_command(source).unwrap()).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    };
    assert_eq!(stderr(&alone("true\ntest hunter2 = x")), "line 2 failed with exit code 1\n");
    let explained = stderr(&alone("{\necho disk full >&2; false\n} | cat"));
    assert_eq!(crate::presentation::script_error_line(&explained), "disk full");
    let lost = ShellCommand { dir: Some("/no such directory".into()), ..alone("true") };
    assert_eq!(stderr(&lost), "the directory in dir is missing or cannot be entered\n");
}

#[cfg(unix)]
#[test]
fn statements_that_span_lines_are_unchanged() {
    for (command, output) in [
        ("cat <<'END'\n  a $x \\\n\n}\n订单 é\nEND\necho b", "  a $x \\\n\n}\n订单 é\nb\n"),
        ("echo a \\\n  b\necho 'c\nd' |\n  cat &&\n  echo e", "a b\nc\nd\ne\n"),
        ("f()\n{\n  echo \"$1\"\n}\ncase a in\n  a) f b ;;\nesac", "b\n"),
        ("x=$(\n  echo a\n)\ncd /\necho \"$x $PWD $#\"", "a / 0\n"),
        ("echo $# ' #' \\\n  \\;\necho 'a # b\nc' $((1 +\n2))", "0  # ;\na # b\nc 3\n"),
        ("n=0\nuntil [ $n = 2 ]\ndo\n  n=$((n + 1))\ndone\nfor x in a b;\ndo\n  echo $x$n\ndone", "a2\nb2\n"),
        ("(exit 4) &\nwait $! || echo $?", "4\n"),
    ] {
        assert_eq!(run(&alone(command)), (0, output.to_owned()), "{command}");
    }
}

#[cfg(unix)]
#[test]
fn errors_have_the_line_numbers_of_the_command() {
    for (command, line) in [("no-such-program 2>&1", 1), ("true\n\nno-such-program 2>&1", 3)] {
        let (code, output) = run(&ShellCommand { dir: Some("/".into()), ..alone(command) });
        assert!(code == 127 && output.contains(&format!(" {line}: no-such-program")), "{code}: {output}");
    }
}

#[cfg(unix)]
#[test]
fn shell_of_the_variables_runs_the_command() {
    let env = [("SHELL".to_owned(), EnvValue::Text("/bin/bash".into()))].into();
    let command = "a=(\n  x\n  y\n)\nfalse | true\necho ${a[1]} ${PIPESTATUS[0]}\n(exit 5) && :\necho b";
    assert_eq!(run(&ShellCommand { env, ..alone(command) }), (5, "y 1\n".into()));
}

#[cfg(unix)]
#[test]
fn command_that_runs_as_in_a_crontab_can_print_while_it_stops() {
    use std::os::unix::process::CommandExt as _;

    let env = [("SHELL".to_owned(), EnvValue::Text("/bin/sh".into()))].into();
    let source = ShellCommand { env, ..alone("trap 'echo stopping; exit 9' TERM; kill 0") };
    let mut shell = std::process::Command::new("/bin/sh");
    let output = shell.arg("-c").arg(compile_command(&source).unwrap()).process_group(0).output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(9), &b"stopping\n"[..]));
}

#[cfg(unix)]
#[test]
fn variables_stay_text_and_a_missing_secret_or_directory_stops_the_script() {
    let value = "it's $HOME `id` \\ \"a\"\nb";
    let with = |secret: &str, dir: &str| ShellCommand {
        command: "printenv statement\nprintenv PASSWORD\npwd".into(),
        env: [
            ("statement".into(), EnvValue::Text(value.into())),
            ("PASSWORD".into(), EnvValue::Secret(secret.into())),
        ]
        .into(),
        dir: Some(dir.into()),
    };
    assert_eq!(run(&with("db-password", "~/bin")), (0, format!("{value}\nit's $secret\n/usr/bin\n")));
    for broken in [with("other", "/"), with("db-password", "/no such directory")] {
        let (code, output) = run(&broken);
        assert!(code != 0 && output.is_empty(), "{code}: {output}");
    }
}
