//! Extracts the shell commands, and the output shown for them, from the README, the manual and the examples'
//! READMEs.
//!
//! Everything in an `sh` block is a command. In a `console`, `text` or unlabelled block, a line that starts
//! with `$ ` is a command and the lines below it are its expected output.

use std::fs;
use std::path::{Path, PathBuf};

/// A command that appears on a page.
#[derive(Debug)]
pub(super) struct DocumentedCommand {
    pub(super) page: String,
    pub(super) text: String,
    /// The output that the page shows, if any.
    pub(super) expected_output: Vec<String>,
}

/// A page that contains this line starts its own cluster. It is a walkthrough and runs as one script.
pub(super) const DEV_IN_BACKGROUND: &str = "raftsman dev > dev.log 2>&1 &";

/// A block that contains this address needs several hosts. The README's block has its own test.
const FIRST_HOST: &str = "10.0.0.1";

/// The page whose commands need the Debian package. `make test-package` runs all of them.
const PACKAGE_PAGE: &str = "docs/getting-started/one-server.md";

/// The page whose commands need a cluster in two sites, and so have their own test.
pub(super) const SITES_PAGE: &str = "docs/operations/sites.md";

/// The command that `make dev ONCE=1` runs.
const DEV_ONCE: &str = "raftsman dev --once";

/// The examples that need another language's tools. The checks of the SDKs and `make test-examples` run their READMEs.
const APPLICATIONS: [&str; 3] = ["django-shop", "spring-shop", "xxl-job-handlers"];

/// Returns the commands of all pages that are not walkthroughs, starting with the README.
pub(super) fn commands() -> Vec<DocumentedCommand> {
    let mut found = Vec::new();
    let is_tested_elsewhere = |page: &str, text: &str| {
        [PACKAGE_PAGE, SITES_PAGE].contains(&page) || text.contains(DEV_IN_BACKGROUND)
    };
    for (page, text) in read_pages().iter().filter(|(page, text)| !is_tested_elsewhere(page, text)) {
        for block in blocks(text).iter().filter(|block| !block.text.contains(FIRST_HOST)) {
            found.extend(commands_in(page, block));
        }
    }
    assert!(found.len() > 20, "only {} commands were found", found.len());
    found
}

/// Returns the steps of each walkthrough. An `sh` block is a single step, so it may contain here-documents and
/// loops.
pub(super) fn walkthroughs() -> Vec<Vec<DocumentedCommand>> {
    let mut found = Vec::new();
    for (page, text) in read_pages().iter().filter(|(_, text)| text.contains(DEV_IN_BACKGROUND)) {
        let mut steps = Vec::new();
        for block in blocks(text) {
            if block.is_script {
                let step =
                    DocumentedCommand { page: page.clone(), text: block.text, expected_output: Vec::new() };
                steps.push(step);
            } else {
                steps.extend(commands_in(page, &block));
            }
        }
        found.push(steps);
    }
    found
}

/// Returns the commands of the section with this heading.
pub(super) fn section_commands(page: &str, heading: &str) -> Vec<String> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).expect("the page exists");
    let section = text.split("\n## ").find(|section| section.lines().next() == Some(heading));
    let blocks = blocks(section.unwrap_or_else(|| panic!("{page} has no section {heading:?}")));
    blocks.iter().flat_map(|block| commands_in(page, block)).map(|command| command.text).collect()
}

/// Returns the README's commands for a cluster on three hosts.
pub(super) fn three_node_commands() -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    let readme = fs::read_to_string(path).expect("the README exists");
    let block = blocks(&readme).into_iter().find(|block| block.text.contains(FIRST_HOST));
    logical_lines(&block.expect("the README has a block for three hosts").text)
}

/// Returns the relative path and the text of each page, starting with the README. The command-line reference
/// is left out because it is generated from the help, whose examples have their own test.
fn read_pages() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let within = |folder: &str| {
        let entries = fs::read_dir(root.join(folder)).expect("the checkout is readable");
        entries.map(|entry| entry.expect("the checkout is readable").path())
    };
    let is_page = |path: &PathBuf| path.is_file() && path.extension().is_some_and(|found| found == "md");
    let sections = ["getting-started", "guides", "operations", "reference", "internals"];
    let manual = sections.into_iter().flat_map(|section| within(&format!("docs/{section}")));
    let examples =
        within("examples").filter(|folder| !APPLICATIONS.iter().any(|name| folder.ends_with(name)));
    let all = manual.chain(examples.map(|folder| folder.join("README.md")));
    let mut paths: Vec<PathBuf> = all.filter(is_page).filter(|path| !path.ends_with("cli.md")).collect();
    paths.sort();
    paths.insert(0, root.join("README.md"));
    let mut pages = Vec::new();
    for path in paths {
        let page = path.strip_prefix(root).expect("the page is in the checkout").display().to_string();
        pages.push((page, fs::read_to_string(&path).expect("a page is UTF-8")));
    }
    pages
}

/// A fenced code block that may contain commands.
struct CodeBlock {
    /// Whether every line is a command. Otherwise only the lines that start with `$ ` are.
    is_script: bool,
    text: String,
}

fn blocks(page: &str) -> Vec<CodeBlock> {
    let mut blocks = Vec::new();
    for (number, part) in page.split("\n```").enumerate() {
        // Every second part lies between two fences, and its first line names the language.
        if number % 2 == 1
            && let Some((language, text)) = part.split_once('\n')
            && ["sh", "text", "console", ""].contains(&language)
        {
            blocks.push(CodeBlock { is_script: language == "sh", text: text.to_owned() });
        }
    }
    blocks
}

fn commands_in(page: &str, block: &CodeBlock) -> Vec<DocumentedCommand> {
    let command = |line: &str, expected_output| DocumentedCommand {
        page: page.to_owned(),
        text: line.to_owned(),
        expected_output,
    };
    if block.text.contains("TaskTracker  dev, node group default") {
        return vec![command(DEV_ONCE, block.text.lines().map(str::to_owned).collect())];
    }
    if block.is_script {
        let lines = logical_lines(&block.text).into_iter().filter(|line| !line.starts_with('#'));
        return lines.map(|line| command(&line, Vec::new())).collect();
    }
    let with_output = |part: &str| {
        let mut lines = part.lines();
        let line = lines.next().unwrap_or_default();
        command(line, lines.map(str::to_owned).collect())
    };
    format!("\n{}", block.text).split("\n$ ").skip(1).map(with_output).collect()
}

/// Splits a block into commands as a shell does. A line continues if it ends with a backslash or inside quotes.
fn logical_lines(block: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut continues = false;
    for line in block.lines() {
        match lines.last_mut().filter(|_| continues) {
            Some(last) => *last = format!("{last}\n{line}"),
            None => lines.push(line.to_owned()),
        }
        let last = lines.last().expect("a line was just added");
        continues =
            last.ends_with('\\') || last.matches('\'').count() % 2 == 1 || last.matches('"').count() % 2 == 1;
    }
    lines.retain(|line| !line.trim().is_empty());
    lines
}

/// Checks that the output contains every line that the page shows, in the same order. Numbers and the names of
/// temporary directories may differ.
pub(super) fn compare(command: &DocumentedCommand, output: &str) -> Result<(), String> {
    let mut lines = output.lines().map(mask);
    for line in command.expected_output.iter().filter(|line| !line.trim().is_empty()) {
        if !lines.any(|printed| printed == mask(line)) {
            return Err(format!("{}\n  did not print:  {line}\n  output:\n{output}", command.text));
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
