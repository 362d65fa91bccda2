//! Runs commands that have a `shell`, and compares them with the same text in a file that the shell runs directly.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Output};

use super::{EnvValue, Shell, ShellCommand, compile_script};

/// Scripts in the POSIX language, with their exit codes.
const PORTABLE: &[(&str, i32)] = &[
    ("echo a > one\nfalse\necho b > two\n", 1),
    ("(exit 7); echo a > one", 7),
    ("set -eu\nname=a\necho \"$name ${other:-b}\" > one\n", 0),
    ("test -f missing && echo a > one\necho b > two\n", 0),
    ("echo a > one\ntest -f missing && echo b > two\n", 1),
    ("cd missing 2>/dev/null || exit 3\necho a > one\n", 3),
    ("set +e\n(exit 3)\necho $? > one\nset -e\nfalse\necho b > two\n", 1),
    ("f() {\n  echo \"$1\" >> one\n  return 4\n}\nf a || echo $?\nf b\nf c\n", 4),
    ("f() {\n  false\n  echo a\n}\nif f; then echo b; fi\n", 0),
    ("x=1\ncat > one <<END\n$x $(echo b)\nEND\ncat > two <<'END'\n  it's $x \\\n}\n订单 é\nEND\n", 0),
    ("cat <<-END | sort > one\n\tb\n\ta\n\tEND\n", 0),
    ("trap 'echo $? > one' EXIT\n(exit 75)\necho a\n", 75),
    ("trap 'echo stopped > one; exit 9' TERM\nkill $$\necho a\n", 9),
    ("for n in 1 2 3; do\n  [ $n = 2 ] && continue\n  echo $n >> one\ndone\n", 0),
    ("n=0\nuntil [ $n -ge 2 ]\ndo\n  n=$((n + 1))\ndone\necho $n\n", 0),
    ("case a in\n  a) echo b ;; # It's a comment.\n  *) exit 1 ;;\nesac\n", 0),
    ("x=$(\n  exit 5\n)\necho a\n", 5),
    ("(exit 4) &\nwait $! || echo $?\necho a > one &\nwait\n", 0),
    ("echo a \\\n  'b\nc' \"d\\\"\" %e |\n  cat &&\n  echo f", 0),
    ("! true\necho $# \"$*\"\nset -- a b\nshift\necho $1\n", 0),
    ("exec 3> one\necho a >&3\nexec > two 2>&1\necho b >&2\nexec sh -c 'exit 6'\n", 6),
    ("read -r line || echo no input\ncat\necho a\n", 0),
    ("echo 'x=a' > settings\n. ./settings\neval \"echo \\$x\"\n", 0),
    ("echo a > one\nno-such-program 2>/dev/null\n", 127),
    ("echo a > one\nif true; then\n", 2),
    ("-x 2>/dev/null || echo a", 0),
];
const BASH: &[(&str, i32)] = &[
    ("(exit 3) | gzip > /dev/null\necho a > one\n", 3),
    ("set -euo pipefail\nIFS=$'\\n\\t'\necho \"$missing\"\necho a > one\n", 1),
    ("yes | head -n 1 > one\necho b\n", 141),
    ("echo a | grep b | wc -l > one || true\necho \"${PIPESTATUS[@]}\"\n", 0),
    ("printf 'a\\nb\\n' | while read -r x; do\n  echo $x\n  false\ndone\necho c\n", 1),
    ("set -E\ntrap 'echo line $LINENO > one' ERR\nf() {\n  false\n}\nf\n", 1),
    ("a=(\n  x\n  'y z'\n)\ndeclare -A m=([k]=v)\n[[ ${a[1]} =~ ^y ]] && echo \"${#a[@]} ${m[k]}\"\n", 0),
    ("while read -r x; do echo \"$x\" >> one; done < <(seq 2)\nread -r y <<< b\necho $y\n", 0),
    ("f() {\n  echo \"got $1\"\n}\nexport -f f\necho a | xargs bash -c 'f \"$0\"'\n", 0),
    ("shopt -s extglob nullglob\ntouch a.log b.txt\nrm -- !(*.txt)\necho *\n", 0),
    ("n=0\n((n++))\necho a > one\n", 1),
    ("f() {\n  local x=$(false)\n  echo a\n}\nf\n", 0),
    ("#!/usr/bin/env bash\nset +o pipefail\nfalse | true\necho {a,b} &> one\n", 0),
];

/// The exit code, the output, and the files that a script leaves in its directory.
type Effects = (Option<i32>, String, BTreeMap<String, Vec<u8>>);

fn effects(program: &mut Command) -> Effects {
    let directory = tempfile::tempdir().unwrap();
    let output = program.current_dir(directory.path()).output().unwrap();
    let file =
        |entry: fs::DirEntry| (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap());
    let files = fs::read_dir(directory.path()).unwrap().map(Result::unwrap).map(file).collect();
    (output.status.code(), String::from_utf8(output.stdout).unwrap(), files)
}

/// Starts a script as the shell runner does.
fn compiled(source: &ShellCommand, shell: Shell) -> Command {
    let mut program = Command::new("/bin/sh");
    program.arg("-c").arg(compile_script(source, Some(shell)).unwrap());
    program
}

fn alone(command: &str) -> ShellCommand {
    ShellCommand { command: command.into(), ..ShellCommand::default() }
}

fn compare(shell: Shell, direct: &[&str], scripts: &[(&str, i32)]) {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (script, code) in scripts {
        fs::write(&file, script).unwrap();
        let expected = effects(Command::new(direct[0]).args(&direct[1..]).arg(file.path()));
        assert_eq!(expected.0, Some(*code), "{script}");
        assert_eq!(effects(&mut compiled(&alone(script), shell)), expected, "{script}");
    }
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn usual_idioms_have_the_effects_that_they_have_under_bash_with_pipefail() {
    compare(Shell::Bash, &["bash", "-eo", "pipefail"], &[PORTABLE, BASH].concat());
}

#[test]
fn usual_idioms_have_the_effects_that_they_have_under_sh_with_errexit() {
    compare(Shell::Sh, &["/bin/sh", "-e"], PORTABLE);
}

#[test]
fn shell_replaces_the_script_and_names_the_line_of_an_error() {
    for &shell in Shell::ALL {
        let killed = compiled(&alone("kill $$\necho a"), shell).output().unwrap();
        assert_eq!(killed.status.signal(), Some(15));
        let source = ShellCommand { dir: Some("/".into()), ..alone("true\n\nno-such-program") };
        let error = stderr(&compiled(&source, shell).output().unwrap());
        assert!(error.starts_with(shell.name()) && error.contains(" 3: no-such-program"), "{error}");
    }
}

#[test]
fn variables_reach_the_command_but_do_not_choose_its_shell() {
    let env = ["PATH", "SHELL"].map(|name| (name.to_owned(), EnvValue::Text("/none".into()))).into();
    let source = ShellCommand { env, dir: Some("/usr".into()), command: "echo $0 $PATH $SHELL $PWD".into() };
    for &shell in Shell::ALL {
        assert_eq!(effects(&mut compiled(&source, shell)).1, format!("{} /none /none /usr\n", shell.name()));
    }
}

#[test]
fn missing_bash_is_named() {
    let output = compiled(&alone("echo a"), Shell::Bash).env("PATH", "/none").output().unwrap();
    assert_eq!((output.status.code(), output.stdout.len()), (Some(127), 0));
    assert!(stderr(&output).starts_with("bash is not on the PATH of the worker"), "{output:?}");
}

#[test]
fn longest_command_runs() {
    let command = |bytes: usize| alone(&format!("#{}\necho a", "x".repeat(bytes)));
    let room = 120_000 - compile_script(&command(0), Some(Shell::Bash)).unwrap().len();
    assert_eq!(effects(&mut compiled(&command(room), Shell::Bash)).1, "a\n");
    assert!(compile_script(&command(room + 1), Some(Shell::Bash)).is_err());
}

#[test]
fn missing_directory_is_named_and_nothing_runs() {
    for shell in Shell::ALL {
        let source = ShellCommand { dir: Some("/no such directory".into()), ..alone("echo ran") };
        let script = compile_script(&source, Some(*shell)).unwrap();
        let output = Command::new("/bin/sh").arg("-c").arg(script).output().unwrap();
        assert_eq!((output.status.code(), &output.stdout[..]), (Some(2), &b""[..]));
        assert!(String::from_utf8_lossy(&output.stderr).contains("/no such directory"), "{output:?}");
    }
}
