//! Keeps the pages honest: the tests, rules and verbs that they name exist, and what they link to is there.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn files(root: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root).into_iter().flatten() {
        let path = entry.expect("the checkout can be read").path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|is| is == extension) {
            found.push(path);
        }
    }
    found
}

/// Every function of the sources, and every story of the machine.
fn tests_and_stories() -> BTreeSet<String> {
    let sources = files(&here("src"), "rs").into_iter().chain(files(&here("tests"), "rs"));
    let mut names = BTreeSet::new();
    for source in sources {
        let text = fs::read_to_string(&source).expect("a source is UTF-8");
        let functions = text.split("fn ").skip(1).filter_map(|rest| rest.split('(').next());
        names.extend(functions.map(|name| name.trim().to_owned()));
    }
    let stories = files(&here("src/state_machine/testdata"), "story");
    names.extend(stories.iter().filter_map(|story| Some(story.file_stem()?.to_str()?.to_owned())));
    names
}

/// What stands in backticks in a page.
fn quoted(page: &str) -> impl Iterator<Item = &str> {
    page.split('`').skip(1).step_by(2)
}

/// All pages of the checkout that are written by hand or made, with their text.
fn pages() -> Vec<(PathBuf, String)> {
    let folders = ["docs", "benches", "examples", "jepsen-style-tests", "tests"];
    let pages = folders.iter().flat_map(|folder| files(&here(folder), "md")).chain([here("README.md")]);
    pages.map(|page| (page.clone(), fs::read_to_string(page).expect("a page is UTF-8"))).collect()
}

#[test]
fn each_promise_has_tests_and_they_exist() {
    let known = tests_and_stories();
    let page = fs::read_to_string(here("docs/internals/testing.md")).expect("the page is there");
    let (_, promises) = page.split_once("## What holds each promise").expect("the section is there");
    let is_test = |name: &&str| {
        name.contains('_') && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    };
    let mut without: BTreeSet<char> = ('1'..='9').collect();
    for cells in rows(promises) {
        let named: Vec<&str> = quoted(cells[1]).filter(is_test).collect();
        let missing: Vec<&&str> = named.iter().filter(|name| !known.contains(**name)).collect();
        assert!(missing.is_empty(), "docs/internals/testing.md names tests that do not exist: {missing:?}");
        if !named.is_empty() {
            without.retain(|promise| !cells[0].starts_with(*promise));
        }
    }
    assert!(without.is_empty(), "promises without a test: {without:?}");
}

#[test]
fn the_rules_of_real_clusters_are_listed_with_their_names() {
    let source = fs::read_to_string(here("jepsen-style-tests/src/checker/mod.rs")).expect("it is there");
    let page = fs::read_to_string(here("jepsen-style-tests/README.md")).expect("the page is there");
    let (_, rules) = source.split_once("const RULES").expect("the rules are a constant");
    let rules = rules.split("\n];").next().expect("split gives at least one part");
    let texts: Vec<&str> = rules.split('"').skip(1).step_by(2).collect();
    let listed = texts.chunks(3).filter(|rule| page.contains(&format!("| {} {} |", rule[0], rule[1])));
    assert_eq!((listed.count(), texts.len() % 3), (texts.len() / 3, 0), "{texts:?}");
    assert!(texts.len() > 60, "only {} rules were found", texts.len() / 3);
}

#[test]
fn each_verb_that_a_page_names_is_in_the_makefile() {
    let makefile = fs::read_to_string(here("Makefile")).expect("it is there");
    let mut unknown = BTreeSet::new();
    for (page, text) in pages() {
        let verbs = quoted(&text).filter_map(|code| code.strip_prefix("make ")?.split_whitespace().next());
        let missing = verbs.filter(|verb| !makefile.contains(&format!("\n{verb}: ")));
        unknown.extend(missing.map(|verb| format!("{}: make {verb}", page.display())));
    }
    assert!(unknown.is_empty(), "{unknown:?}");
}

/// The name by which a heading can be linked to.
fn anchor(heading: &str) -> String {
    let kept = heading.trim_matches(['#', ' ']).to_lowercase();
    kept.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
}

#[test]
fn every_link_between_the_pages_leads_somewhere() {
    let mut broken = Vec::new();
    for (page, text) in pages() {
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let (target, part) = link.split_once('#').unwrap_or((link, ""));
            if target.contains("://") {
                continue;
            }
            let folder = page.parent().expect("a file is in a folder");
            let target = if target.is_empty() { page.clone() } else { folder.join(target) };
            let has_part = || {
                let text = fs::read_to_string(&target).unwrap_or_default();
                text.lines().any(|line| line.starts_with('#') && anchor(line) == part)
            };
            if !target.exists() || !part.is_empty() && !has_part() {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
}

/// The cells of a page's table rows.
fn rows(page: &str) -> impl Iterator<Item = Vec<&str>> {
    let lines = page.lines().filter(|line| line.starts_with("| "));
    lines.map(|line| line.trim_matches('|').split('|').map(str::trim).collect())
}

/// What `jst run --workload` takes.
fn workloads() -> BTreeSet<String> {
    let source = fs::read_to_string(here("jepsen-style-tests/src/workload/mod.rs")).expect("it is there");
    let (_, variants) = source.split_once("enum Workload {").expect("the workloads are an enum");
    let variants = variants.split('}').next().expect("split gives at least one part");
    let kebab = |name: &str| {
        let word = |(place, letter): (usize, char)| match letter {
            'A'..='Z' if place > 0 => format!("-{}", letter.to_ascii_lowercase()),
            letter => letter.to_ascii_lowercase().to_string(),
        };
        name.char_indices().map(word).collect()
    };
    variants.lines().filter_map(|line| line.trim().strip_suffix(',').map(kebab)).collect()
}

/// What stands together has one row: `26-27`, or `22, 42`.
fn numbers(cell: &str) -> Vec<u32> {
    let numbers = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
    };
    cell.split(',').filter_map(numbers).flatten().collect()
}

#[test]
fn every_row_of_lts_has_a_test_or_an_argument() {
    let known: BTreeSet<String> = tests_and_stories().union(&workloads()).cloned().collect();
    let page = fs::read_to_string(here("docs/internals/lts-parity.md")).expect("the page is there");
    let capabilities = page.split("## The fault windows").next().expect("split gives at least one part");
    let mut wanted: BTreeSet<u32> = (1..=117).collect();
    for cells in rows(capabilities) {
        let (row, numbers) = (cells[0], numbers(cells[0]));
        if numbers.is_empty() {
            continue;
        }
        assert!(
            numbers.iter().all(|number| wanted.remove(number)),
            "{row} is there twice, or is none of LTS's"
        );
        let held = cells.last().expect("a row has cells");
        let unknown: Vec<&str> = quoted(held).filter(|name| !known.contains(*name)).collect();
        assert!(unknown.is_empty(), "row {row} names tests that do not exist: {unknown:?}");
        let argued = held.starts_with("dropped") && (held.len() > 40 || cells[2].len() > 40);
        assert!(argued || quoted(held).next().is_some(), "row {row} has neither a test nor an argument");
    }
    assert!(wanted.is_empty(), "rows of LTS that are not there: {wanted:?}");
}

#[test]
fn every_fault_window_of_lts_has_a_test_and_most_are_planted() {
    let known: BTreeSet<String> = tests_and_stories().union(&workloads()).cloned().collect();
    let page = fs::read_to_string(here("docs/internals/lts-parity.md")).expect("the page is there");
    let bugs = fs::read_to_string(here("docs/internals/planted-bugs.md")).expect("the page is there");
    let mut wanted: BTreeSet<String> = (1..=24).map(|number| format!("W{number}")).collect();
    let mut planted = 0;
    for cells in rows(&page).filter(|cells| cells[0].starts_with('W')) {
        let [window, _, _, held] = cells[..] else { panic!("{cells:?} has not four cells") };
        assert!(wanted.remove(window), "{window} is there twice, or is none of LTS's");
        assert!(quoted(held).next().is_some(), "{window} has no test");
        let unknown: Vec<&str> = quoted(held).filter(|name| !known.contains(*name)).collect();
        assert!(unknown.is_empty(), "{window} names tests that do not exist: {unknown:?}");
        let breaks_it = |bug: Vec<&str>| bug.get(2).is_some_and(|of| of.split(' ').any(|of| of == window));
        planted += usize::from(rows(&bugs).any(breaks_it));
    }
    assert!(wanted.is_empty(), "windows that are not there: {wanted:?}");
    assert!(planted >= 16, "only {planted} of LTS's fault windows are planted");
}
