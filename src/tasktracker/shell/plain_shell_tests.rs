//! Runs the usual commands of crontabs and deploy scripts in every form, and compares them with a plain shell.

use std::fs;
use std::process::Command;

use raftsman_domain::shell_command::{Shell, ShellCommand, compile_script};

use super::script::Program;
use super::strict::StrictShell;

/// `api` reports a closed pipe with its own exit code, as curl does. `broken` fails after some output, and `flaky` fails twice.
const PROGRAMS: &str = r#"#!/bin/sh
case ${0##*/} in
  api) trap '' PIPE; cat log 2>/dev/null || exit 23 ;;
  broken) cat log; exit 3 ;;
  flaky) echo >> attempts; [ "$(wc -l < attempts)" -gt 2 ] ;;
esac
"#;

/// No part of these fails unhandled, so their output and exit code are those of a plain shell.
const CORRECT: &[&str] = &[
    "while read -r name; do echo \"$name\"; done < <(for name in absent log; do ls $name 2> /dev/null && echo found; done)",
    "each() {\n  for name in absent log; do show $name; done\n}\nshow() {\n  ls $1 2> /dev/null && echo found\n  :\n}\neach &\nwait",
    "cleanup() {\n  ls absent 2> /dev/null && rm absent\n  echo cleaned\n}\ntrap cleanup EXIT\necho working",
    "if { echo inactive; exit 3; } | grep -q inactive; then echo start; fi",
    "owner() {\n  grep -q absent log || return 1\n}\nreport() {\n  echo \"[$(owner)] [$(grep absent log)]\"\n}\necho \"$(report)\"",
    "ids() {\n  grep absent log\n  echo none\n}\nif [ \"$(ids)\" ]; then echo some; fi\nset +e\necho \"$(ids)\"",
    "if cat log | grep -q '^id-7$'; then echo skip; else echo send; fi",
    "if cat log | grep -q absent; then echo skip; else echo send; fi",
    "if ! cat log | grep -q id-1; then echo send; fi",
    "if !(cat log | grep -q id-1); then echo send; fi",
    "cat log | grep -q id-1 || echo restart",
    "cat log | grep -q id-1 && echo up || echo down",
    "cat log | grep -q absent && echo alert\necho checked",
    "if api | grep -q id-2; then echo healthy; else echo restart; fi",
    "api | grep -m1 id-2 > /dev/null || echo restart",
    "api |& grep -q id-2 && echo healthy\necho checked",
    "until api | tr a-z A-Z | grep -q ID-3; do echo waiting; break; done; echo ready",
    "while cat log | grep -q id-3; do echo draining; break; done",
    "is_sent() {\n  api | grep -qx \"$1\"\n}\nif is_sent id-4; then echo skip; else echo send; fi",
    "set +e\napi | grep -q id-1\nif [ $? -eq 0 ]; then echo found; else echo absent; fi",
    "ids=$(cat log)\nif echo \"$ids\" | grep -q id-1; then echo found; fi",
    "if { echo start; cat log; } | grep -q start; then echo found; fi",
    "if cat log | awk '/id-2/ { found = 1; exit } END { exit !found }'; then echo found; fi",
    "if cat log | read -r first; then echo some; else echo none; fi",
    "state=$(cat log | grep -q id-1 && echo on || echo off)\necho $state",
    "echo `cat log | grep -q \\`echo id-1\\` && echo on || echo off`",
    "cat <<END\nit's a | b && $(cat log | grep -q id-1 && echo on || echo off)\nEND",
    "latest=$(sort -r log | head -n 1)\necho \"$latest\"",
    "first=\"$(api | head -n 1)\"; echo \"$first\"",
    "cat log | sed 2q\necho next",
    "gzip < log | gunzip | head -n 2 > top && cat top\necho next",
    "yes | head -n 2; echo next",
    "key=$(LC_ALL=C tr -dc a-z < /dev/urandom | head -c 12)\necho ${#key}",
    "cat log | gzip > backup.gz && mv backup.gz done.gz\nls done.gz",
    "grep absent log | wc -l || true\necho next",
    "echo \"$(grep absent log | wc -l) errors\"",
    "head -n 3 log | while read -r id; do\n  [ $id = id-2 ] && continue\n  echo $id\ndone",
    "[ -f maintenance ] && echo paused\necho running",
    "test -d releases && rm -r releases && echo removed\necho next",
    "[[ $PWD =~ ^(#|x y)$ && -n $PWD ]] && echo odd\n(( 1 > 2 || 0 )) && echo more\necho next",
    "cd . && grep -qi absent log && echo alert\necho next",
    "{ [ -f a ] || [ -f b ]; } && echo either\n! [ -f log ] && echo none\necho next",
    "command -v no-such-tool > /dev/null && no-such-tool\necho next",
    "test -x /no/such/program && echo ran",
    "[ -f flag ] && echo set\necho $?",
    "for attempt in 1 2 3; do\n  flaky && break\n  echo retry\ndone\necho deployed",
    "flaky && { echo current; exit 0; }\necho update",
    "cd missing && echo built || echo skipped\necho next",
    "set +e\nflaky && echo ok\necho \"code $?\" | cat",
    "ready() {\n  cd missing && ls\n  echo probed\n}\nready || echo later",
    "mkdir -p out &&\n  cd out && # it's new\n  echo built \\\n  && echo done\necho next",
    "cat <<'END' | sort && echo sorted\nb | c && d\na's\nEND\necho next",
    "case a in\n  a|b) echo 'x | y' \"&& ${HOME:+a|b}\" $((1|2)) ;;\n  (*) echo other\nesac | cat",
    "sleep 5 | cat &\njobs -r | wc -l\nkill %1\nwait\necho stopped",
    "set -E\ntrap 'echo rollback > trace' ERR\ncat log | head -n 1\ntest -e trace || echo clean",
    "first() {\n  cat log | grep -q \"$1\" && echo \"$1\"\n}\nexport -f first\necho id-1 | xargs bash -c 'first \"$0\"'",
    "shopt -s extglob\nlist=(a 'b|c' # d's\n  @(log|none))\nprintf '%s\\n' \"${list[@]}\" | head -n 3",
    "while read -r id; do echo $id; done < <(cat log | head -n 2)",
    "time cat log | tail -n 1 >| last && cat last; echo next",
    "set +e\nbroken | tail -n 1\necho \"${PIPESTATUS[@]}\" | cat",
    "cat log | cat | { head -n 1 | cat; }\necho next",
];

/// A part of these fails, with this exit code. A plain shell goes on to print `lost`.
const FAILING: &[(&str, i32)] = &[
    ("{ until [ -e done ]; do :; done; sleep 0.1; exit 3; } | cp /dev/null done || exit 9\necho lost", 9),
    ("query() {\n  broken > /dev/null\n  echo all\n}\nexport SQL=\"$(query)\"\necho lost", 1),
    ("broken | gzip > backup.gz; echo lost", 3),
    ("broken | gzip > backup.gz && echo lost", 3),
    ("broken | gzip > backup.gz && sync\necho lost", 3),
    ("broken | gzip > backup.gz || exit 9\necho lost", 9),
    ("if ! broken | sort | gzip > backup.gz; then exit 9; fi\necho lost", 9),
    ("sh -c 'kill -PIPE $$' | gzip > backup.gz\necho lost", 141),
    ("cat missing | head -n 1\necho lost", 1),
    ("false | true\necho lost", 1),
    ("rows=$(broken | wc -l)\necho lost", 3),
    ("main() {\n  cd missing\n  echo lost\n}\nmain 2> errors | tee output", 1),
    ("cd missing && make\necho lost", 1),
    ("cd missing && make; echo lost", 1),
    ("[ -f log ] && cp missing copy && sync\necho lost", 1),
    ("flaky || flaky && sync\necho lost", 1),
    ("grep -q id-1 missing && sync\necho lost", 2),
    ("for name in a b; do\n  cp $name copy && sync\n  echo lost\ndone | cat", 1),
    ("deploy() {\n  broken > output && sync\n  echo lost\n}\ndeploy", 3),
    ("version=$(\n  cd missing && ls\n  echo 1)\necho lost", 1),
    ("version() {\n  cat missing\n  echo 1\n}\nnumber=\"$(version)\"\necho lost", 1),
    ("! grep -q id-1 log\necho lost", 1),
];

#[test]
fn correct_scripts_take_the_branches_of_a_plain_shell() {
    let mut differences = Vec::new();
    for host in Host::with_short_and_long_output() {
        for script in CORRECT {
            let expected = host.run(Command::new("bash").args(["-c", script]));
            differences.extend(host.differences(script, &expected));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn scripts_stop_where_a_part_has_failed() {
    let mut differences = Vec::new();
    for host in Host::with_short_and_long_output() {
        for (script, code) in FAILING {
            assert!(host.run(Command::new("bash").args(["-c", script])).1.contains("lost"), "{script}");
            differences.extend(host.differences(script, &(Some(*code), String::new())));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn function_that_fails_inside_an_argument_still_prints_all_of_it() {
    let script = "oldest() {\n  grep absent log\n  echo r1\n}\necho \"delete releases/$(oldest)\"\necho lost";
    let [host, _] = Host::with_short_and_long_output();
    assert_eq!(host.differences(script, &(Some(1), "delete releases/r1\n".into())), [""; 0]);
}

/// The exit code and stdout.
type Ending = (Option<i32>, String);

/// A directory with the programs, and with the lines that they print.
struct Host {
    directory: tempfile::TempDir,
    lines: u32,
}

impl Host {
    /// The long output is several times the capacity of a pipe.
    fn with_short_and_long_output() -> [Host; 2] {
        [9, 40_000].map(|lines| {
            let directory = tempfile::tempdir().unwrap();
            let log = Vec::from_iter((1..=lines).map(|number| format!("id-{number}\n")));
            fs::write(directory.path().join("log"), log.concat()).unwrap();
            // A file that this process has written could still be open in the child of another test, and then cannot run.
            let install = r#"printf %s "$0" > api; chmod +x api; ln -s api broken; ln -s api flaky"#;
            Command::new("sh").args(["-c", install, PROGRAMS]).current_dir(&directory).status().unwrap();
            Host { directory, lines }
        })
    }

    fn differences(&self, script: &str, expected: &Ending) -> Vec<String> {
        let source =
            ShellCommand { command: script.into(), dir: Some(".".into()), ..ShellCommand::default() };
        let forms = [
            ("command", compile_script(&source, None).unwrap()),
            ("shell: bash", compile_script(&source, Some(Shell::Bash)).unwrap()),
            ("payload", script.to_owned()),
        ];
        let difference = |(form, payload): (&str, String)| {
            let program = Program::payload(payload.as_bytes(), &StrictShell::find()).unwrap();
            let found = self.run(Command::new(program.program).args(program.arguments));
            (found != *expected)
                .then(|| format!("{script:?} as {form}, {} lines: {found:?}, not {expected:?}", self.lines))
        };
        forms.into_iter().filter_map(difference).collect()
    }

    fn run(&self, command: &mut Command) -> Ending {
        let (programs, work) = (self.directory.path(), tempfile::tempdir().unwrap());
        fs::hard_link(programs.join("log"), work.path().join("log")).unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let output = command.current_dir(&work).env("PATH", path).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }
}
