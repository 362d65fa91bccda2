//! Runs `run-tests` on a small package without dependencies.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use raftsman_test_kit::{Log, Process, Signal};
use tempfile::TempDir;

use crate::wait_until_gone;

const MANIFEST: &str = "[package]\nname = 'sample'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]\n";

/// Each test appends a process id to the file `ids` in its working directory.
const SOURCE: &str = r#"
use std::{io::Write, os::unix::process::CommandExt, process};

fn record(id: u32) {
    assert_eq!(std::env::var("CARGO_MANIFEST_DIR").unwrap(), env!("CARGO_MANIFEST_DIR"));
    let mut file = std::fs::File::options().create(true).append(true).open("ids").unwrap();
    file.write_all(format!("{id}\n").as_bytes()).unwrap();
}

#[test] fn passes() { record(process::id()); println!("hidden output"); }
#[test] fn passes_too() {
    record(process::id());
    std::fs::write("seeds", std::env::var("RAFTSMAN_SEEDS").unwrap_or("all".into())).unwrap();
}
#[test] fn fails() { record(process::id()); panic!("failure details"); }
#[test] #[ignore = "slow"] fn passes_slowly() { record(process::id()); }
#[test] #[ignore = "slow"] #[should_panic] fn panics_slowly() { record(process::id()); panic!(); }
#[test] #[ignore = "a child process"] fn child() { panic!(); }
#[test] fn hangs() {
    println!("last output");
    let mut child = process::Command::new("sleep").arg("600").process_group(0).spawn().unwrap();
    record(child.id());
    child.wait().unwrap();
}
"#;

#[test]
fn each_test_runs_once_in_its_own_process_and_only_failures_are_printed() {
    let package = Package::new(SOURCE);
    let output = package.run("passes sample::fails", 1);
    assert!(output.ends_with("\n2 passed, 1 failed, 4 skipped\n"), "{output}");
    assert!(output.contains("FAILED sample::fails") && output.contains("failure details"), "{output}");
    assert!(output.contains("Slowest tests") && !output.contains("hidden output"), "{output}");
    assert_eq!(package.runs_and_processes(), (3, 3));
    assert_eq!(package.file("target/debug/test-durations.tsv").text().matches("\tsample::").count(), 3);
}

#[test]
fn slow_suite_contains_only_tests_that_are_marked_slow() {
    let package = Package::new(SOURCE);
    let output = package.run("--slow", 0);
    assert!(output.ends_with("\n2 passed, 0 failed, 5 skipped\n"), "{output}");
    assert_eq!(package.runs_and_processes(), (2, 2));
}

#[test]
fn rest_and_long_run_what_quick_leaves_out_or_samples() {
    let package = Package::new(SOURCE);
    package.write_list(
        "[sampled]\nsample::passes_too\n[rest]\nsample::\n!sample::passes\n!sample::passes_too\n\
         [long]\nsample::panics_slowly",
    );
    package.run("--quick list", 0);
    assert_eq!(package.tests_in("test-durations.tsv"), ["passes", "passes_too"]);
    assert_eq!(package.file("seeds").text(), "sample");

    package.run("--rest list passes fails", 1);
    assert_eq!(package.tests_in("rest-test-durations.tsv"), ["fails", "passes_too"]);
    assert_eq!(package.file("seeds").text(), "all");

    package.run("--rest list --slow", 0);
    assert_eq!(package.tests_in("slow-test-durations.tsv"), ["passes_slowly"]);

    package.run("--long list", 0);
    assert_eq!(package.tests_in("long-test-durations.tsv"), ["panics_slowly"]);
}

#[test]
fn rest_rejects_lines_that_match_no_test_of_their_kind() {
    let package = Package::new(SOURCE);
    package.write_list("[rest]\nsample::fails\n!sample::pass\n[long]\nsample::passes");
    let output = package.run("--rest list", 1);
    assert!(output.ends_with(":\nsample::pass\nsample::passes\n"), "{output}");
    package.write_list("[slow]\nsample::fails");
    assert!(package.run("--quick list", 2).contains("but found \"[slow]\""));
}

#[test]
#[cfg(target_os = "linux")]
fn cpu_time_includes_child_processes() {
    let package = Package::new(
        r#"#[test] fn spins() {
            std::process::Command::new("sh").args(["-c", "ulimit -t 1; while :; do :; done"]).status().unwrap();
        }"#,
    );
    package.run("", 0);
    let row = package.file("target/debug/test-durations.tsv").text();
    assert!(row.split('\t').next().unwrap().parse::<f64>().unwrap() >= 0.5, "{row}");
}

#[test]
fn snapshot_updates_share_one_process() {
    let package = Package::new(SOURCE);
    let runner = Process::spawn("run-tests", package.command("passes fails").env("UPDATE_EXPECT", "1"));
    let output = finish(runner, 1);
    assert!(output.ends_with("\n2 passed, 1 failed, 4 skipped\n"), "{output}");
    assert_eq!(package.runs_and_processes(), (3, 1));
}

#[test]
fn timeout_kills_a_test_and_its_children() {
    let package = Package::new(SOURCE);
    let output = package.run("--timeout 1 hangs", 1);
    assert!(output.contains("FAILED sample::hangs (timed out"), "{output}");
    // On a busy machine, the timeout may expire before the test has started its child.
    package.file("ids").text().lines().for_each(wait_until_gone);
}

#[test]
fn ctrl_c_kills_running_tests_and_starts_no_others() {
    let package = Package::new(SOURCE);
    let mut runner = Process::spawn("run-tests", &mut package.command("--jobs 1 hangs passes"));
    let child = package.file("ids").wait_for_line("");
    runner.signal(Signal::INT);
    let output = finish(runner, 130);
    assert!(
        output.contains("last output") && output.ends_with("\n0 passed, 1 failed, 6 skipped\n"),
        "{output}"
    );
    wait_until_gone(&child);
}

#[test]
fn run_fails_if_no_test_matches() {
    assert!(Package::new(SOURCE).run("misspelled", 1).contains("no test matched"));
}

#[test]
fn build_errors_and_invalid_options_are_reported() {
    let package = Package::new("compile_error!(\"broken source\");");
    assert!(package.run("", 1).contains("broken source"));
    for flags in ["--jobs 0", "--timeout soon", "--retries 1"] {
        assert!(package.run(flags, 2).contains("Usage:"), "{flags}");
    }
}

struct Package(TempDir);

impl Package {
    fn new(source: &str) -> Package {
        let directory = tempfile::tempdir().expect("a temporary directory can be created");
        for (name, text) in [("Cargo.toml", MANIFEST), ("lib.rs", source)] {
            fs::write(directory.path().join(name), text).expect("the directory is writable");
        }
        Package(directory)
    }

    fn run(&self, arguments: &str, expected_code: i32) -> String {
        finish(Process::spawn("run-tests", &mut self.command(arguments)), expected_code)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_run-tests"));
        let list = self.0.path().join("list");
        command.args(
            arguments
                .split_whitespace()
                .map(|word| if word == "list" { list.as_path() } else { word.as_ref() }),
        );
        command.args(["--", "--offline", "--manifest-path"]);
        command.arg(self.0.path().join("Cargo.toml")).env("CARGO_TARGET_DIR", self.0.path().join("target"));
        // A separate home avoids waiting for the package cache's lock while another Cargo command runs.
        command.env("CARGO_HOME", self.0.path().join("home")).env_remove("UPDATE_EXPECT");
        command.env_remove("RAFTSMAN_SEEDS");
        command
    }

    fn write_list(&self, text: &str) {
        fs::write(self.0.path().join("list"), text).expect("the directory is writable");
    }

    /// Returns the sorted names in a file of durations.
    fn tests_in(&self, file: &str) -> Vec<String> {
        let rows = self.file(&format!("target/debug/{file}")).text();
        let names = rows.lines().filter_map(|row| Some(row.rsplit_once("::")?.1.to_owned()));
        Vec::from_iter(BTreeSet::from_iter(names))
    }

    fn file(&self, name: &str) -> Log {
        Log::at(self.0.path().join(name))
    }

    fn runs_and_processes(&self) -> (usize, usize) {
        let ids = self.file("ids").text();
        (ids.lines().count(), ids.lines().collect::<BTreeSet<_>>().len())
    }
}

/// Checks the runner's exit code and returns its output.
fn finish(mut runner: Process, expected_code: i32) -> String {
    assert_eq!(runner.wait().code(), Some(expected_code));
    runner.log().text()
}
