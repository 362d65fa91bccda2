//! The shell blocks of the README, the pages under docs/ and those of the examples, and what they say is printed.

use std::fs;
use std::path::{Path, PathBuf};

/// A command of a page.
#[derive(Debug)]
pub(super) struct Shown {
    pub(super) page: String,
    pub(super) line: String,
    /// What the page says that it prints; empty where it says nothing.
    pub(super) prints: Vec<String>,
}

/// Blocks that start more than one machine have a test of their own.
const MACHINES: &str = "10.0.0.1";

/// What `make dev ONCE=1` runs.
const DEV_ONCE: &str = "raftsman dev --once";

/// Of all pages, the README first. The page of the command line is made from the help, whose examples run apart.
pub(super) fn commands() -> Vec<Shown> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let within = |folder: &str| {
        let entries = fs::read_dir(root.join(folder)).expect("the checkout can be read");
        entries.map(|entry| entry.expect("the checkout can be read").path())
    };
    let is_page = |path: &PathBuf| path.is_file() && path.extension().is_some_and(|is| is == "md");
    let sections = ["getting-started", "guides", "operations", "reference", "internals"];
    let manual = sections.into_iter().flat_map(|section| within(&format!("docs/{section}")));
    let all = manual.chain(within("examples").map(|folder| folder.join("README.md")));
    let mut pages: Vec<PathBuf> = all.filter(is_page).filter(|path| !path.ends_with("cli.md")).collect();
    pages.sort();
    pages.insert(0, root.join("README.md"));
    let mut found = Vec::new();
    for path in pages {
        let text = fs::read_to_string(&path).expect("a page is UTF-8");
        let page = path.strip_prefix(root).expect("it is in the checkout").display().to_string();
        for block in blocks(&text).iter().filter(|block| !block.text.contains(MACHINES)) {
            found.extend(in_block(&page, block));
        }
    }
    assert!(found.len() > 20, "only {} commands were found", found.len());
    found
}

/// The lines that the README has for three machines.
pub(super) fn three_nodes() -> Vec<String> {
    let readme =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md")).expect("it is there");
    let block = blocks(&readme).into_iter().find(|block| block.text.contains(MACHINES)).expect("it is there");
    whole_lines(&block.text)
}

struct Block {
    /// All that is in it are commands; else those behind a `$ `, each with what it prints.
    is_script: bool,
    text: String,
}

fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (number, part) in page.split("\n```").enumerate() {
        // Every second one is between two fences; its first line is the rest of the fence.
        if number % 2 == 1
            && let Some((language, text)) = part.split_once('\n')
            && ["sh", "text", "console", ""].contains(&language)
        {
            blocks.push(Block { is_script: language == "sh", text: text.to_owned() });
        }
    }
    blocks
}

fn in_block(page: &str, block: &Block) -> Vec<Shown> {
    let shown = |line: &str, prints| Shown { page: page.to_owned(), line: line.to_owned(), prints };
    if block.text.contains("TaskTracker  dev, node group default") {
        return vec![shown(DEV_ONCE, block.text.lines().map(str::to_owned).collect())];
    }
    if block.is_script {
        let lines = whole_lines(&block.text).into_iter().filter(|line| !line.starts_with('#'));
        return lines.map(|line| shown(&line, Vec::new())).collect();
    }
    let with_what_it_prints = |part: &str| {
        let mut lines = part.lines();
        let line = lines.next().unwrap_or_default();
        shown(line, lines.map(str::to_owned).collect())
    };
    format!("\n{}", block.text).split("\n$ ").skip(1).map(with_what_it_prints).collect()
}

/// Lines as a shell takes them: one that ends with a backslash or within quotes goes on.
fn whole_lines(block: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut goes_on = false;
    for line in block.lines() {
        match lines.last_mut().filter(|_| goes_on) {
            Some(last) => *last = format!("{last}\n{line}"),
            None => lines.push(line.to_owned()),
        }
        let last = lines.last().expect("one was added");
        goes_on =
            last.ends_with('\\') || last.matches('\'').count() % 2 == 1 || last.matches('"').count() % 2 == 1;
    }
    lines.retain(|line| !line.trim().is_empty());
    lines
}

/// Each line that the page shows has to be printed, in the same order; numbers and the names of throw-away files differ.
pub(super) fn compare(shown: &Shown, printed: &str) -> Result<(), String> {
    let mut lines = printed.lines().map(mask);
    for line in shown.prints.iter().filter(|line| !line.trim().is_empty()) {
        if !lines.any(|printed| printed == mask(line)) {
            return Err(format!("{}\n  does not print:  {line}\n  but:\n{printed}", shown.line));
        }
    }
    Ok(())
}

fn mask(line: &str) -> String {
    let word = |word: &str| match word.find("raftsman-dev-") {
        Some(_) => "DIRECTORY".to_owned(),
        None => word
            .split(|c: char| c.is_ascii_digit())
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("#"),
    };
    line.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}
