//! Runs generated scripts with `/bin/sh -c`, as the shell runner does.

use std::process::Command;

use super::{USER, entries, job};

/// Returns the exit code and the output of the last job of a crontab.
fn run(text: &str) -> (Option<i32>, String) {
    let entries = entries(USER, text);
    let job = job(entries.last().expect("there is a job"));
    let secrets = job
        .secret_params
        .iter()
        .map(|(name, value)| (format!("RAFTSMAN_PARAM_{}", name.to_uppercase()), value));
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(std::str::from_utf8(&job.payload).expect("the script is text"));
    shell.env("HOME", "/").env("SHELL", "/bin/false").env_remove("LATER").envs(secrets);
    let output = shell.output().expect("there is a shell");
    (output.status.code(), String::from_utf8(output.stdout).expect("the output is text"))
}

#[test]
fn variables_are_literal_and_apply_to_the_following_lines() {
    let text = r#"
A=old
A = it's $HOME `id` # 100%
B=" padded "
'C'='say "hi"'
db_password=p'a$s
@daily echo "$A|$B|$C|$db_password|$LATER|$SHELL"
LATER=1
"#;
    assert_eq!(run(text).1, "it's $HOME `id` # 100%| padded |say \"hi\"|p'a$s||/bin/sh\n");
}

#[test]
fn percent_signs_start_the_input_unless_they_are_escaped() {
    assert_eq!(run(r"@daily cat%Dear 'Joe',%%50\% of $A\n").1, "Dear 'Joe',\n\n50% of $A\\n\n");
    assert_eq!(run("@daily cat%one%").1, "one\n");
    assert_eq!(run(r"@daily printf '\%s-\%s\n' a 'b c'; cat").1, "a-b c\n");
    assert_eq!(run("@daily exit 3%ignored").0, Some(3));
}

#[test]
fn home_is_the_working_directory_and_shell_runs_the_command() {
    let folder = tempfile::Builder::new().prefix("my home").tempdir().expect("a temporary directory");
    std::fs::write(folder.path().join("note"), "found").expect("the file is written");
    let home = folder.path().display();
    assert_eq!(run(&format!("HOME={home}\n@daily cat note")).1, "found");
    let (code, output) = run(&format!("HOME={home}/gone\n@daily echo ran"));
    assert!(code != Some(0) && output.is_empty(), "{code:?}: {output}");
    assert_eq!(run("SHELL=/bin/echo\n@daily a  'b'").1, "-c a  'b'\n");
}

#[test]
fn script_ends_after_the_background_processes_that_hold_its_output() {
    for command in
        ["(sleep 0.1; echo done) >> log &", "sh -c '(sleep 0.1; echo done >> log) 2>&- &' # comment"]
    {
        let home = tempfile::tempdir().unwrap();
        let entries = entries(USER, &format!("@daily {command}"));
        let script = std::str::from_utf8(&job(&entries[0]).payload).unwrap();
        assert!(
            Command::new("/bin/sh").args(["-c", script]).env("HOME", home.path()).status().unwrap().success()
        );
        assert_eq!(std::fs::read_to_string(home.path().join("log")).unwrap(), "done\n", "{command}");
        assert!(entries[0].notes[0].message.contains("background"));
    }
    assert_eq!(run("@daily echo error >&2 & cat; exit 3%input"), (Some(3), "input\n".into()));
    assert_eq!(run("PATH=/nowhere\n@daily echo text &"), (Some(0), "text\n".into()));
    for text in ["@daily a && b 2>&1", r"@daily curl 'a?b&c' d\&e", "SHELL=/bin/bash\n@daily a &>log"] {
        assert_eq!(entries(USER, text)[0].notes, [], "{text}");
    }
}

#[test]
fn line_with_a_pipe_gets_a_note() {
    for (command, has_note) in
        [("dump | gzip", true), ("a || b|c", true), ("a || b", false), (r"grep 'a|b' c\|d", false)]
    {
        let entries = entries(USER, &format!("@daily {command}"));
        assert_eq!(
            entries[0].notes.iter().any(|note| note.message.contains("bash -o pipefail")),
            has_note,
            "{command}"
        );
    }
}

#[test]
fn script_waits_for_the_background_work_of_a_script_that_the_line_calls() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("nightly.sh"), "(sleep 0.2; echo done) > log &").unwrap();
    let entries = entries(USER, "@daily sh nightly.sh");
    let script = std::str::from_utf8(&job(&entries[0]).payload).unwrap();
    assert!(
        Command::new("/bin/sh").args(["-c", script]).env("HOME", home.path()).status().unwrap().success()
    );
    assert_eq!(std::fs::read_to_string(home.path().join("log")).unwrap(), "done\n");
}

#[test]
fn condition_that_would_fail_the_run_gets_a_note() {
    for (command, has_note) in [
        ("[ -x /opt/job ] && /opt/job", true),
        ("cd /srv && test -f ready && make", true),
        ("test -x /opt/job && /opt/job || true", false),
        ("[ -f lock ] && exit; work", false),
        ("if [ -f a ] && [ -f b ]; then work; fi", false),
        ("cd /srv && make", false),
    ] {
        let entries = entries(USER, &format!("@daily {command}"));
        assert_eq!(
            entries[0].notes.iter().any(|note| note.message.contains("condition")),
            has_note,
            "{command}"
        );
    }
}
