//! Checks the documentation against the repository: the tests, checker rules and make targets that the pages
//! name must exist, their links must resolve, and the user pages must stay short.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::{read, repository_path};

/// The folders that users read from start to end, as opposed to those in which they look things up.
const USER_GUIDE_FOLDERS: [&str; 3] = ["docs/getting-started", "docs/guides", "docs/operations"];
// Beyond these sizes, readers no longer find the common case among the details.
const USER_GUIDE_WORDS_MAX: usize = 40_000;
const USER_GUIDE_PAGE_WORDS_MAX: usize = 1_600;

#[test]
fn user_pages_stay_within_their_word_limits() {
    let user_guide = word_counts(&USER_GUIDE_FOLDERS);
    let total = user_guide.iter().map(|(_, words)| words).sum();
    let pages = user_guide.into_iter().map(|(page, words)| (page, words, USER_GUIDE_PAGE_WORDS_MAX));
    let too_long: Vec<String> = pages
        .chain([(USER_GUIDE_FOLDERS.join(", "), total, USER_GUIDE_WORDS_MAX)])
        .filter(|(_, words, limit)| words > limit)
        .map(|(name, words, limit)| format!("{name}: {words} words, but the limit is {limit}"))
        .collect();
    assert!(too_long.is_empty(), "remove repeated facts and rare cases from:\n{}", too_long.join("\n"));
}

#[test]
fn every_guarantee_names_existing_tests() {
    let known = test_names();
    let page = read("docs/internals/testing.md");
    let (_, section) = page.split_once("## Tests for each guarantee").expect("the section exists");
    let guarantees = read("docs/reference/guarantees.md");
    let mut untested: BTreeSet<u32> =
        guarantees.lines().filter_map(|line| line.split_once(". **")?.0.parse().ok()).collect();
    assert!(untested.len() >= 11, "only these guarantees were found: {untested:?}");
    for cells in table_rows(section) {
        let named: Vec<&str> = code_spans(cells[1]).filter(is_test_name).collect();
        let missing: Vec<&&str> = named.iter().filter(|name| !known.contains(**name)).collect();
        assert!(missing.is_empty(), "docs/internals/testing.md names tests that do not exist: {missing:?}");
        if !named.is_empty() {
            untested.retain(|number| !cells[0].starts_with(&format!("{number} ")));
        }
    }
    assert!(untested.is_empty(), "guarantees without a test: {untested:?}");
}

#[test]
fn every_checker_rule_is_documented_with_its_name() {
    let source = read("jepsen-style-tests/src/checker/mod.rs");
    let page = read("jepsen-style-tests/README.md");
    let (_, rules) = source.split_once("const RULES").expect("the checker defines RULES");
    let rules = rules.split("\n];").next().expect("split returns at least one part");
    // Each rule has three string literals: its code, its name and its description.
    let literals: Vec<&str> = rules.split('"').skip(1).step_by(2).collect();
    let listed = literals.chunks(3).filter(|rule| page.contains(&format!("| {} {} |", rule[0], rule[1])));
    assert_eq!((listed.count(), literals.len() % 3), (literals.len() / 3, 0), "{literals:?}");
    assert!(literals.len() > 60, "only {} rules were found", literals.len() / 3);
}

#[test]
fn every_documented_make_target_exists() {
    let makefile = read("Makefile");
    let mut unknown = BTreeSet::new();
    for (page, text) in pages() {
        let targets =
            code_spans(&text).filter_map(|code| code.strip_prefix("make ")?.split_whitespace().next());
        let missing = targets.filter(|target| !makefile.contains(&format!("\n{target}:")));
        unknown.extend(missing.map(|target| format!("{}: make {target}", page.display())));
    }
    assert!(unknown.is_empty(), "make targets that do not exist: {unknown:?}");
}

#[test]
fn every_relative_link_resolves() {
    let mut broken = Vec::new();
    for (page, text) in pages() {
        // In a code block, a call such as Go's `Define[T](name)` looks like a link.
        let prose: String = text.split("\n```").step_by(2).collect();
        for link in prose.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let (target, fragment) = link.split_once('#').unwrap_or((link, ""));
            if target.contains("://") {
                continue;
            }
            let folder = page.parent().expect("a file has a parent folder");
            let target = if target.is_empty() { page.clone() } else { folder.join(target) };
            let has_heading = || {
                let text = fs::read_to_string(&target).unwrap_or_default();
                text.lines().any(|line| line.starts_with('#') && anchor(line) == fragment)
            };
            if !target.exists() || !fragment.is_empty() && !has_heading() {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn every_lts_capability_has_a_test_or_a_reason_for_its_omission() {
    let known: BTreeSet<String> = test_names().union(&workload_names()).cloned().collect();
    let page = read("docs/internals/lts-parity.md");
    let (capabilities, _) = page.split_once("## Fault windows").expect("the section exists");
    let mut unlisted: BTreeSet<u32> = (1..=117).collect();
    for cells in table_rows(capabilities) {
        let (row, numbers) = (cells[0], capability_numbers(cells[0]));
        if numbers.is_empty() {
            continue;
        }
        assert!(
            numbers.iter().all(|number| unlisted.remove(number)),
            "row {row} has a duplicate or unknown capability number"
        );
        let tests = cells.last().expect("a row has cells");
        let unknown: Vec<&str> = code_spans(tests).filter(|name| !known.contains(*name)).collect();
        assert!(unknown.is_empty(), "row {row} names tests that do not exist: {unknown:?}");
        let has_reason = tests.starts_with("dropped") && (tests.len() > 40 || cells[2].len() > 40);
        assert!(
            has_reason || code_spans(tests).next().is_some(),
            "row {row} has neither a test nor a reason"
        );
    }
    assert!(unlisted.is_empty(), "LTS capabilities without a row: {unlisted:?}");
}

#[test]
fn every_lts_fault_window_has_a_test_and_most_have_a_planted_bug() {
    let known: BTreeSet<String> = test_names().union(&workload_names()).cloned().collect();
    let page = read("docs/internals/lts-parity.md");
    let bugs = read("docs/internals/planted-bugs.md");
    let mut unlisted: BTreeSet<String> = (1..=24).map(|number| format!("W{number}")).collect();
    let mut planted = 0;
    for cells in table_rows(&page).filter(|cells| cells[0].starts_with('W')) {
        let [window, _, _, tests] = cells[..] else { panic!("{cells:?} does not have four cells") };
        assert!(unlisted.remove(window), "{window} is a duplicate or unknown fault window");
        assert!(code_spans(tests).next().is_some(), "{window} has no test");
        let unknown: Vec<&str> = code_spans(tests).filter(|name| !known.contains(*name)).collect();
        assert!(unknown.is_empty(), "{window} names tests that do not exist: {unknown:?}");
        let reproduces_window =
            |bug: Vec<&str>| bug.get(2).is_some_and(|windows| windows.split(' ').any(|name| name == window));
        planted += usize::from(table_rows(&bugs).any(reproduces_window));
    }
    assert!(unlisted.is_empty(), "fault windows without a row: {unlisted:?}");
    assert!(planted >= 16, "only {planted} fault windows have a planted bug");
}

/// Returns all files below `root` that have this extension.
pub(crate) fn files(root: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root).into_iter().flatten() {
        let path = entry.expect("the checkout is readable").path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found
}

/// Returns the path and text of each Markdown page, whether hand-written or generated.
fn pages() -> Vec<(PathBuf, String)> {
    let folders = ["docs", "benches", "examples", "jepsen-style-tests", "tests"];
    let pages = folders.iter().flat_map(|folder| files(&repository_path(folder), "md"));
    let pages = pages.chain(["README.md", "CHANGELOG.md", "SECURITY.md"].map(repository_path));
    pages.map(|page| (page.clone(), fs::read_to_string(page).expect("a page is UTF-8"))).collect()
}

/// Returns the path and the number of words of each page in these folders. It counts as `wc -w` does.
fn word_counts(folders: &[&str]) -> Vec<(String, usize)> {
    let mut counts = Vec::new();
    for folder in folders {
        let pages = files(&repository_path(folder), "md");
        assert!(!pages.is_empty(), "{folder} has no pages");
        for page in &pages {
            let text = fs::read_to_string(page).expect("a page is UTF-8");
            counts.push((page.display().to_string(), text.split_whitespace().count()));
        }
    }
    counts
}

/// Returns the names of all functions in `src/` and `tests/`, and of all state machine scenarios.
fn test_names() -> BTreeSet<String> {
    let sources = ["src", "tests"].into_iter().flat_map(|folder| files(&repository_path(folder), "rs"));
    let mut names = BTreeSet::new();
    for source in sources {
        let text = fs::read_to_string(&source).expect("a source file is UTF-8");
        let functions = text.split("fn ").skip(1).filter_map(|rest| rest.split('(').next());
        names.extend(functions.map(|name| name.trim().to_owned()));
    }
    let scenarios = files(&repository_path("src/state_machine/testdata"), "story");
    names.extend(scenarios.iter().filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned())));
    names
}

/// Returns whether a code span looks like the name of a test.
pub(crate) fn is_test_name(name: &&str) -> bool {
    name.contains('_') && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// Returns the values that `jst run --workload` accepts.
fn workload_names() -> BTreeSet<String> {
    let source = read("jepsen-style-tests/src/workload/mod.rs");
    let (_, variants) = source.split_once("enum Workload {").expect("the Workload enum exists");
    let variants = variants.split('}').next().expect("split returns at least one part");
    let kebab_case = |name: &str| {
        let convert = |(index, letter): (usize, char)| match letter {
            'A'..='Z' if index > 0 => format!("-{}", letter.to_ascii_lowercase()),
            letter => letter.to_ascii_lowercase().to_string(),
        };
        name.char_indices().map(convert).collect()
    };
    variants.lines().filter_map(|line| line.trim().strip_suffix(',').map(kebab_case)).collect()
}

/// Returns the pieces of text that are enclosed in backticks.
pub(crate) fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the cells of each Markdown table row.
pub(crate) fn table_rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let lines = text.lines().filter(|line| line.starts_with("| "));
    lines.map(|line| line.trim_matches('|').split('|').map(str::trim).collect())
}

/// Returns the URL fragment that links to a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_matches(['#', ' ']).to_lowercase();
    title.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
}

/// Expands a list of numbers and ranges, such as `26-27` or `22, 42`.
fn capability_numbers(cell: &str) -> Vec<u32> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
    };
    cell.split(',').filter_map(range).flatten().collect()
}
