//! Checks that CI runs every test that `docs/internals/testing.md` cites for a guarantee, and that CI or a long check runs every
//! other suite.
//!
//! `make test` and `make test-rest` together run each Rust test, unless it is ignored for another reason than being
//! slow, or `tests/suites.txt` leaves it to `make check-faults`. The runner's own tests show that.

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
    let left_out = suites.long.lines.iter().map(|line| match line.pattern.rsplit_once("::") {
        Some((_, name)) if !name.is_empty() => name,
        _ => panic!("{} in [long] must be a test's full name", line.pattern),
    });
    let left_out: BTreeSet<&str> = left_out.collect();
    let runnable = runnable_tests();
    missing.retain(|name| !runnable.contains(*name) || left_out.contains(name));
    assert!(missing.is_empty(), "guarantees cite these tests, but CI does not run them: {missing:?}");
}

#[test]
fn ci_calls_both_test_targets_without_a_filter() {
    let commands = ci_commands();
    for command in ["dev ONCE=1", "test", "test-rest"] {
        assert!(commands.iter().any(|it| it == command), "no stage of .ci/run runs `make {command}`");
    }
}

#[test]
fn every_test_target_belongs_to_ci_or_to_a_long_check() {
    let (makefile, ci) = (read("Makefile"), ci_commands());
    let mut called: BTreeSet<&str> = ci.iter().filter_map(|command| command.split(' ').next()).collect();
    let long_checks: Vec<&str> =
        makefile.lines().filter_map(|line| line.strip_prefix("\t$(LONG_CHECK) ")).collect();
    assert_eq!(long_checks.len(), 4, "{long_checks:?}");
    called.extend(long_checks.iter().flat_map(|targets| targets.split(' ')));

    let test_targets = targets(&makefile).filter(|target| target.starts_with("test-"));
    let parts = targets(section(&makefile, "Parts of CI and of the long checks"));
    let unused: BTreeSet<&str> = test_targets.chain(parts).filter(|it| !called.contains(it)).collect();
    assert!(unused.is_empty(), "neither .ci/run nor a long check runs these make targets: {unused:?}");
}

#[test]
fn one_table_lists_the_manual_checks() {
    let (makefile, page) = (read("Makefile"), read("docs/internals/testing.md"));
    let (_, rest) = page.split_once("### Manual checks").expect("the section exists");
    let table = rest.split("\n#").next().expect("split returns at least one part");
    let listed: BTreeSet<&str> = table_rows(table)
        .flat_map(|cells| code_spans(cells[0]))
        .filter_map(|command| command.strip_prefix("make "))
        .collect();
    assert_eq!(listed, targets(section(&makefile, "Manual checks")).collect());
}

/// Returns the arguments of each `make` in the stages of `.ci/run`.
fn ci_commands() -> Vec<String> {
    let script = read(".ci/run");
    let stages = process::output(Command::new(repository_path(".ci/run")).arg("--list")).stdout;
    let stages = String::from_utf8(stages).expect("the names are UTF-8");
    let mut commands = Vec::new();
    for function in script.split("\nstage_").skip(1) {
        let (stage, rest) = function.split_once("() {").expect("a stage is a function");
        assert!(stages.lines().any(|listed| listed == stage), "STAGES in .ci/run lacks {stage}");
        let lines = rest.lines().take_while(|line| *line != "}").map(str::trim);
        let steps = lines.filter(|line| line.starts_with("step"));
        commands.extend(steps.filter_map(|step| Some(step.split_once(" make ")?.1.to_owned())));
    }
    commands
}

/// Returns the part of the Makefile under a heading of `make help-all`.
fn section<'a>(makefile: &'a str, heading: &str) -> &'a str {
    let (_, rest) = makefile.split_once(&format!("##@ {heading}\n")).expect("the heading exists");
    let ends = ["##@ ", "# Internal targets"].iter().filter_map(|end| rest.find(end));
    &rest[..ends.min().unwrap_or(rest.len())]
}

fn targets(makefile: &str) -> impl Iterator<Item = &str> {
    let is_name = |name: &&str| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    makefile.lines().filter_map(|line| Some(line.split_once(':')?.0)).filter(is_name)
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
