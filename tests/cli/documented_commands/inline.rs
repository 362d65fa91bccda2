//! Checks the commands and repository paths that the README, the manual and the SDK guides name in running text
//! and in tables. These commands are fragments, so they are compared with the command line's definition and not run.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};

/// A code span that starts with one of these folders is a path in the repository.
const FOLDERS: &str = ".ci .github benches console docs examples jepsen-style-tests monitoring packaging proto scripts sdk src tests";

/// The beginnings of code spans that only look like a command or a repository path, each with what it is.
const LOOKALIKES: &[(&str, &str)] = &[
    ("auth login", "an audit action"),
    ("cluster time", "the subject of an alarm"),
    ("import raftsman.", "a Python statement"),
    ("node --import", "a flag of Node.js"),
    ("node group ", "a message"),
    ("raftsman failpoints", "a command that only test builds have"),
    ("src/main/java/", "a file in the reader's project"),
    ("jepsen-style-tests/planted/NAME", "a placeholder"),
];

#[test]
fn inline_commands_name_existing_subcommands_and_flags() {
    let root = built_command();
    let mut checked = 0;
    let mut problems = Vec::new();
    for (page, span) in all_spans() {
        if let Some(result) = check_command(&root, &span) {
            checked += 1;
            problems.extend(result.err().map(|problem| format!("{}: `{span}`: {problem}", page.display())));
        }
    }
    assert!(checked > 400, "only {checked} commands were found");
    assert!(problems.is_empty(), "fix these commands, or add them to LOOKALIKES:\n{}", problems.join("\n"));
}

#[test]
fn inline_repository_paths_exist() {
    let mut checked = 0;
    let mut missing = Vec::new();
    for (page, span) in all_spans() {
        let Some(path) = repository_path(&span) else { continue };
        checked += 1;
        // An SDK's guide may give a path relative to that SDK.
        if !page.ancestors().skip(1).any(|folder| checkout().join(folder).join(path).exists()) {
            missing.push(format!("{}: {path}", page.display()));
        }
    }
    assert!(checked > 150, "only {checked} paths were found");
    assert!(missing.is_empty(), "fix these paths, or add them to LOOKALIKES:\n{}", missing.join("\n"));
}

#[test]
fn unknown_subcommands_and_flags_are_detected() {
    let root = built_command();
    for span in ["alarm target set", "raftsman nonsense", "job list --nonsense", "cluster status -Z"] {
        assert!(matches!(check_command(&root, span), Some(Err(_))), "{span}");
    }
    for span in ["raftsman --addr host job list", "job submit sh --payload 'ls -Z' -g a", "job list | wc -Z"]
    {
        assert_eq!(check_command(&root, span), Some(Ok(())), "{span}");
    }
    assert_eq!(check_command(&root, "cargo test --nonsense"), None);
}

/// Returns the command line's definition, in which each subcommand also has the global flags.
fn built_command() -> Command {
    let mut command = raftsman::cli::command();
    command.build();
    command
}

/// Returns `None` unless the span starts with `raftsman` or with a top-level subcommand.
fn check_command(root: &Command, span: &str) -> Option<Result<(), String>> {
    let unquoted = span.split(['\'', '"']).step_by(2).flat_map(str::split_whitespace);
    let words: Vec<&str> =
        unquoted.take_while(|word| !["|", "\\|", ">", "&&", "--"].contains(word)).collect();
    let (&first, rest) = words.split_first()?;
    if first == "raftsman" {
        return Some(check_words(root, rest));
    }
    let is_command = root.get_subcommands().any(|subcommand| subcommand.get_name() == first);
    is_command.then(|| check_words(root, &words))
}

fn check_words(root: &Command, words: &[&str]) -> Result<(), String> {
    let mut command = root;
    let mut expects_value = false;
    for &word in words {
        let is_value = std::mem::take(&mut expects_value);
        if word.starts_with('-') && word.trim_start_matches('-').starts_with(char::is_alphabetic) {
            let name = word.split_once('=').map_or(word, |(name, _)| name);
            let Some(flag) = command.get_arguments().find(|flag| is_named(flag, name)) else {
                return Err(format!("{} has no flag {name}", command.get_name()));
            };
            expects_value = name == word && flag.get_action().takes_values();
        } else if !is_value && command.has_subcommands() {
            // A placeholder, such as COMMAND, leaves open which flags are valid.
            if !word.starts_with(char::is_lowercase) {
                break;
            }
            let Some(subcommand) = command.find_subcommand(word) else {
                return Err(format!("{} has no subcommand {word}", command.get_name()));
            };
            command = subcommand;
        }
    }
    Ok(())
}

fn is_named(flag: &Arg, name: &str) -> bool {
    match name.strip_prefix("--") {
        Some(long) => {
            flag.get_long() == Some(long) || flag.get_all_aliases().unwrap_or_default().contains(&long)
        }
        None => flag.get_short().is_some_and(|short| name.chars().eq(['-', short])),
    }
}

/// Returns the span's first word if that is a path in the repository.
fn repository_path(span: &str) -> Option<&str> {
    let path = span.split(' ').next()?;
    let (first, _) = path.split_once('/')?;
    (FOLDERS.split(' ').any(|folder| folder == first) && !path.contains('*')).then_some(path)
}

/// Returns each code span that is not a lookalike, with the relative path of its page.
fn all_spans() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(checkout().join(&page)).expect("a page is UTF-8");
        // Every second part is a fenced block.
        let prose = text.split("```").step_by(2);
        for span in prose.flat_map(|part| part.split('`').skip(1).step_by(2)) {
            let span = span.split_whitespace().collect::<Vec<_>>().join(" ");
            if !LOOKALIKES.iter().any(|&(start, _)| span.starts_with(start)) {
                found.push((page.clone(), span));
            }
        }
    }
    found
}

/// Returns the relative paths of the pages. It does not search `sdk/` recursively, because builds put dependencies there.
fn pages() -> Vec<PathBuf> {
    let mut folders = vec![PathBuf::from("docs"), PathBuf::from("sdk/java/raftsman-lts")];
    folders.extend(entries(Path::new("docs")));
    for sdk in entries(Path::new("sdk")) {
        folders.extend([sdk.join("docs"), sdk]);
    }
    let files = folders.iter().flat_map(|folder| entries(folder));
    let pages = files.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.chain(["README.md", "CHANGELOG.md", "SECURITY.md"].map(PathBuf::from)).collect()
}

/// Returns the relative paths in a folder, or none if the path is not a folder.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let listing = fs::read_dir(checkout().join(folder)).into_iter().flatten();
    listing.map(|entry| folder.join(entry.expect("the checkout is readable").file_name())).collect()
}

fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
