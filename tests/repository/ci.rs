//! Checks that CI runs every test that `docs/internals/testing.md` cites for a guarantee.
//!
//! `make test` and `make test-rest` together run each Rust test, unless it is ignored for another reason than being
//! slow, or `tests/suites.txt` leaves it to `make test-all`. The runner's own tests show that.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use raftsman_test_kit::process;
use raftsman_test_kit::suites::Suites;

use crate::docs::{code_spans, files, is_test_name, table_rows};
use crate::{read, repository_path};

#[test]
fn ci_runs_every_test_that_a_guarantee_cites() {
    let page = read("docs/internals/testing.md");
    // The row of the workflows' guarantee cites the table of combinations.
    let sections = ["## Combinations", "## Tests for each guarantee"].map(|heading| {
        let (_, rest) = page.split_once(heading).expect("the section exists");
        rest.split("\n## ").next().expect("split returns at least one part")
    });
    let rows = sections.into_iter().flat_map(table_rows);
    let mut missing: BTreeSet<&str> =
        rows.flat_map(|cells| code_spans(cells[1])).filter(is_test_name).collect();
    assert!(missing.len() > 100, "only {} tests are cited", missing.len());

    let suites = Suites::parse(&read("tests/suites.txt")).unwrap();
    let left_out = suites.test_all.lines.iter().map(|line| match line.pattern.rsplit_once("::") {
        Some((_, name)) if !name.is_empty() => name,
        _ => panic!("{} in [test-all] must be a test's full name", line.pattern),
    });
    let left_out: BTreeSet<&str> = left_out.collect();
    let runnable = runnable_tests();
    missing.retain(|name| !runnable.contains(*name) || left_out.contains(name));
    assert!(missing.is_empty(), "guarantees cite these tests, but CI does not run them: {missing:?}");
}

#[test]
fn ci_calls_both_test_targets_without_a_filter() {
    let script = read(".ci/run");
    let stages = process::output(Command::new(repository_path(".ci/run")).arg("--list")).stdout;
    let stages = String::from_utf8(stages).unwrap();
    let mut steps = Vec::new();
    for function in script.split("\nstage_").skip(1) {
        let (stage, rest) = function.split_once("() {").unwrap();
        assert!(stages.lines().any(|listed| listed == stage), "STAGES in .ci/run lacks {stage}");
        steps.extend(rest.lines().take_while(|line| *line != "}").map(str::trim));
    }
    for step in ["step make dev ONCE=1", "step make test", "step make test-rest"] {
        assert!(steps.contains(&step), "no stage of .ci/run has the line {step:?}");
    }
}

/// Returns the names of the scenarios, and of the test functions that are either not ignored or marked slow.
fn runnable_tests() -> BTreeSet<String> {
    let scenarios = read("src/state_machine/tests/scenarios.rs");
    let (_, scenarios) = scenarios.rsplit_once("stories! {").expect("the file lists the scenarios");
    let mut names: BTreeSet<String> = scenarios.split_whitespace().map(str::to_owned).collect();
    for path in ["src", "tests"].into_iter().flat_map(|folder| files(&repository_path(folder), "rs")) {
        let text = fs::read_to_string(path).expect("a source file is UTF-8");
        let (mut is_test, mut is_ignored) = (false, false);
        for line in text.lines().map(str::trim) {
            is_test |= line == "#[test]" || line.starts_with("#[tokio::test");
            is_ignored |= line.starts_with("#[ignore") && line != "#[ignore = \"slow\"]";
            if let Some(signature) = line.trim_start_matches("async ").strip_prefix("fn ") {
                if is_test && !is_ignored {
                    names.extend(signature.split('(').next().map(str::to_owned));
                }
                (is_test, is_ignored) = (false, false);
            }
        }
    }
    names
}
