//! Checks the structure of `src/`: which module may import which, which modules may use certain crates, and how
//! large a folder may grow. `docs/internals/architecture.md` describes the layers. Cargo rejects only cycles
//! between crates, and does not see the layers inside a crate.
//!
//! The sources are read as text, so the test needs no feature and also sees code that `cfg` disables. It sees
//! paths, but not method calls. Inline `#[cfg(test)]` modules may import anything. Files of unit
//! tests are exempt from [`LAYERS`] only.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Each module and the modules that it may import. A nested module with its own entry is separate from its
/// parent: it has only its own permissions, and permission to import the parent does not include it. Every module
/// may import `log`.
#[rustfmt::skip]
const ALLOWED_IMPORTS: &[(&str, &[&str])] = &[
    ("domain", &[]),
    ("fault_injection", &[]),
    ("log", &[]),
    ("platform", &["domain"]),
    ("net", &[]),
    ("net/http_guard", &[]),
    ("net/rejection_log", &[]),
    ("net/tls", &["domain", "platform", "net/rejection_log"]),
    ("net/listener", &["net/tls"]),
    ("net/http_client", &["net/tls"]),
    ("net/oidc", &["platform", "net/http_client", "net/tls"]),
    ("calendar", &["domain"]),
    ("protocol", &["domain"]),
    ("state_machine", &["domain"]),
    ("storage", &["domain", "platform", "state_machine", "fault_injection"]),
    ("connection", &["domain", "platform", "net/tls", "protocol"]),
    ("import", &["domain", "calendar", "protocol"]),
    ("import/crontab", &["domain", "calendar", "protocol", "import"]),
    ("import/dkron", &["domain", "calendar", "protocol", "import"]),
    ("import/holidays", &["domain", "import"]),
    ("import/lts", &["domain", "calendar", "protocol", "import"]),
    ("import/xxl_job", &["domain", "calendar", "protocol", "import"]),
    ("client", &["domain", "protocol", "connection"]),
    ("tasktracker", &[
        "domain", "platform", "protocol", "connection", "net/http_client", "net/http_guard", "net/tls",
        "fault_injection",
    ]),
    ("raft", &[
        "domain", "protocol", "state_machine", "storage", "net/listener", "net/tls",
        "fault_injection",
    ]),
    ("dispatch", &["domain", "calendar", "state_machine"]),
    ("jobtracker", &[
        "domain", "platform", "calendar", "protocol", "state_machine", "storage", "raft", "dispatch",
        "net/http_client", "net/listener", "net/oidc", "net/rejection_log", "net/tls",
        "fault_injection",
    ]),
    ("api/console", &[]),
    ("api/common/http_errors", &["domain", "protocol"]),
    ("api/rest/transcoding", &["domain", "protocol", "api/common/http_errors"]),
    ("api", &[
        "domain", "platform", "calendar", "protocol", "state_machine", "storage", "raft", "jobtracker", "import/lts",
        "api/common/http_errors", "api/console", "api/rest/transcoding", "net/http_guard", "net/listener", "net/oidc",
        "net/tls",
    ]),
    ("outbox", &["domain", "platform", "state_machine", "jobtracker", "api", "net/tls"]),
    ("simulation", &[
        "domain", "calendar", "state_machine", "storage", "raft", "jobtracker", "dispatch",
    ]),
    ("cli", &[
        "domain", "platform", "calendar", "protocol", "connection", "client", "tasktracker", "jobtracker", "api", "outbox",
        "import", "import/crontab", "import/dkron", "import/holidays", "import/lts", "import/xxl_job", "net/tls",
        "fault_injection",
    ]),
    ("fuzz", &[
        "calendar", "protocol", "import/crontab", "import/holidays", "state_machine", "storage", "connection", "raft",
        "jobtracker", "api", "cli",
    ]),
];

/// The parts of the large folders, from the bottom up. A part may import only the parts before it. `lib.rs`
/// stands for the items that the folder's `lib.rs` defines; a re-export counts as the part that it comes from.
#[rustfmt::skip]
const LAYERS: &[(&str, &[&str])] = &[
    ("state_machine", &[
        "threshold", "schema", "collections", "index", "tables", "rules", "lifecycle", "retention", "apply", "frozen",
        "views", "planner", "apply_cost", "lib.rs", "invariants", "restore", "fixture", "fuzz",
    ]),
    ("api", &[
        "common", "forwarding", "auth", "streams", "long_poll", "services", "console", "rest", "outbox", "lib.rs", "fuzz",
    ]),
    ("jobtracker", &[
        "session_messages", "leader", "caller_context", "forward_tickets", "group_status",
        "log_tail", "progress", "tasktracker_info", "waiters", "node_state", "node", "auth", "health", "alarm",
        "backup", "metrics", "traces", "single_node", "background", "config", "startup", "lib.rs",
    ]),
];

/// The modules that do no I/O and are deterministic, including their nested modules.
const PURE_MODULES: &[&str] = &["domain", "calendar", "state_machine", "dispatch", "import"];
/// The crates that pure modules may not use.
const IMPURE_CRATES: &[&str] =
    &["tokio", "tonic", "prost", "openraft", "rocksdb", "axum", "reqwest", "fastrand"];

/// The crates that only certain entries of [`ALLOWED_IMPORTS`] may use.
#[rustfmt::skip]
const RESTRICTED_CRATES: &[(&str, &[&str])] = &[
    ("openraft", &["raft", "storage"]),
    ("rocksdb", &["storage"]),
    // Other crates log through `raftsman_log`, which sets the public log targets.
    ("tracing", &["log", "raft", "tasktracker"]),
    ("saphyr_parser", &["cli"]),
    ("bincode", &["state_machine"]),
    ("cron", &["calendar"]),
    ("croner", &["calendar"]),
    ("chrono", &["calendar"]),
    ("jsonwebtoken", &["net/oidc"]),
    ("clap", &["cli"]),
    ("tokio_postgres", &["outbox"]),
    ("mysql_async", &["outbox"]),
    ("csv", &["import"]),
    ("icalendar", &["import/holidays"]),
    ("rrule", &["import/holidays"]),
    ("axum", &[
        "api", "api/common/http_errors", "api/console", "api/rest/transcoding", "jobtracker", "tasktracker",
        "net/http_guard",
    ]),
];

/// The files that may import anything.
const EXEMPT_FILES: &[&str] = &["lib.rs", "main.rs"];

const TOP_LEVEL_FOLDERS_MAX: usize = 21;
/// The aim is about 20 source files directly in a folder, not counting `mod.rs` and `lib.rs`.
const LOOSE_FILES_MAX: usize = 22;
/// The folders with one file per command, which may exceed [`LOOSE_FILES_MAX`].
const COMMAND_FOLDERS: &[&str] = &["cli", "cli/job", "state_machine/apply"];

#[test]
fn imports_follow_the_layers() {
    let violations = Tree::read().import_violations();
    assert!(violations.is_empty(), "see docs/internals/architecture.md:\n{}", violations.join("\n"));
}

#[test]
fn folders_stay_within_their_limits() {
    let violations = Tree::read().size_violations();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn rules_name_existing_modules() {
    let tree = Tree::read();
    let parts =
        LAYERS.iter().flat_map(|(folder, parts)| parts.iter().map(move |part| format!("{folder}/{part}")));
    let entries = ALLOWED_IMPORTS.iter().map(|(module, _)| module);
    let named = entries.chain(PURE_MODULES).chain(COMMAND_FOLDERS).map(|module| (*module).to_owned());
    let missing: Vec<String> = named.chain(parts).filter(|module| !tree.has_module(module)).collect();
    assert!(missing.is_empty(), "these modules do not exist: {missing:?}");
}

#[test]
fn forbidden_import_is_detected() {
    for (file, code, expected) in [
        ("client/a.rs", "use raftsman_state_machine::Key;", "client may not import state_machine"),
        (
            "cli/a.rs",
            "use {\n  raftsman_domain::{A, B},\n  raftsman_state_machine::Key,\n};",
            "cli may not import state_machine",
        ),
        ("domain/a.rs", "let a = raftsman_storage::Store::new();", "domain may not import storage"),
        ("net/tls/a.rs", "use super::super::oidc::A;", "net/tls may not import net/oidc"),
        ("domain/tests.rs", "use raftsman_raft::Role;", "domain may not import raft"),
        ("dispatch/a.rs", "use raftsman_raft::Role;", "dispatch may not import raft"),
        ("connection/a.rs", "use raftsman_net::listener::A;", "connection may not import net/listener"),
        ("gadgets/a.rs", "", "gadgets needs an entry in ALLOWED_IMPORTS"),
    ] {
        assert_eq!(violations_of(file, code), [expected], "{code}");
    }
}

#[test]
fn import_from_a_higher_layer_is_detected() {
    for (code, part) in [
        ("use crate::apply::submit;", "apply"),
        ("use super::super::rules::Page;", "rules"),
        ("use crate::{\n  schema::key::Key,\n  index::{active::Indexes},\n};", "index"),
        ("use crate::Tables;", "tables"),
        ("fn a(tables: &super::super::Tables) {}", "tables"),
        ("mod inner { use super::super::super::Renamed; }", "rules"),
        ("use crate::StateMachine;", "lib.rs"),
        ("use crate::{self};", "lib.rs"),
        ("use super::super::*;", "lib.rs"),
        ("#[cfg(test)]\nmod tests { fn a() { '}'; } }\nuse crate::Tables;", "tables"),
    ] {
        let expected = format!("state_machine/schema may not import {part}, which is in a higher layer");
        assert_eq!(violations_of("state_machine/schema/a.rs", code), [expected], "{code}");
    }
}

#[test]
fn frozen_code_may_use_neither_a_view_nor_the_presentation() {
    let view = "state_machine/apply may not import views, which is in a higher layer";
    assert_eq!(violations_of("state_machine/apply/a.rs", "use crate::views::listing;"), [view]);
    let code = "use raftsman_domain::presentation::error_line;";
    for module in ["state_machine/lifecycle/a", "domain/a"] {
        let expected = format!("{module} is frozen and may not use the presentation");
        assert_eq!(violations_of(&format!("{module}.rs"), code), [expected]);
    }
    assert_eq!(violations_of("state_machine/views/a.rs", code), [""; 0]);
}

#[test]
fn new_sub_folder_needs_a_layer() {
    assert_eq!(violations_of("api/gadgets/mod.rs", ""), ["api/gadgets needs a position in LAYERS"]);
}

#[test]
fn forbidden_crate_is_detected() {
    for (file, code, expected) in [
        ("dispatch/a.rs", "use tokio::time;", "dispatch is pure and may not use tokio"),
        ("import/lts/a.rs", "use {tonic as grpc};", "import/lts is pure and may not use tonic"),
        ("api/lib.rs", "fn id() -> openraft::LogId {}", "only raft, storage may use openraft"),
    ] {
        assert_eq!(violations_of(file, code), [expected], "{code}");
    }
}

#[test]
fn permitted_code_is_accepted() {
    for (file, code) in [
        ("state_machine/apply/a.rs", "use crate::{Tables, schema::key::Key};"),
        ("state_machine/schema/a.rs", "#[cfg(test)]\npub(crate) mod tests { use raftsman_raft::Role; }"),
        ("state_machine/schema/tests.rs", "use crate::Tables;"),
        ("state_machine/tests/a.rs", "use crate::StateMachine;"),
        ("state_machine/schema/a.rs", "pub(in crate::schema) fn a<'a>() {} pub(super) fn b() {}"),
        (
            "domain/a.rs",
            "// tokio::spawn\n/* raftsman_raft */ f(\"\\\" tokio::a\", r#\"\" tokio::b\"#, '\"');",
        ),
        ("domain/a.rs", "let cron = my_tokio::a(); b::cron::c();"),
        ("storage/a.rs", "use rocksdb::DB;"),
        ("lib.rs", "pub use raftsman_state_machine as state_machine;"),
    ] {
        assert_eq!(violations_of(file, code), [""; 0], "{code}");
    }
}

#[test]
fn oversized_folders_are_detected() {
    let violations = |count: usize, name: fn(usize) -> String| {
        Tree::of((0..count).map(|number| (name(number), String::new()))).size_violations().len()
    };
    assert_eq!(violations(TOP_LEVEL_FOLDERS_MAX, |number| format!("f{number}/mod.rs")), 0);
    assert_eq!(violations(TOP_LEVEL_FOLDERS_MAX + 1, |number| format!("f{number}/mod.rs")), 1);
    assert_eq!(violations(LOOSE_FILES_MAX, |number| format!("raft/f{number}.rs")), 0);
    assert_eq!(violations(LOOSE_FILES_MAX + 1, |number| format!("raft/f{number}.rs")), 1);
    assert_eq!(violations(LOOSE_FILES_MAX + 1, |number| format!("cli/f{number}.rs")), 0);
}

/// Returns the violations of one file in a small example tree, without their locations.
fn violations_of(file: &str, code: &str) -> Vec<String> {
    let files = [
        ("state_machine/lib.rs", "pub use tables::state::Tables; pub use rules::{Page as Renamed};"),
        ("state_machine/rules/mod.rs", ""),
        ("state_machine/tables/mod.rs", ""),
        ("client/lib.rs", ""),
        (file, code),
    ];
    let tree = Tree::of(files.map(|(file, code)| (file.to_owned(), code.to_owned())));
    let message = |violation: &String| violation.split_once(": ").expect("it has a location").1.to_owned();
    tree.import_violations().iter().map(message).collect()
}

/// The source files, by their path relative to `src/`, and the Rust paths in each.
struct Tree(BTreeMap<String, Vec<Reference>>);

/// A path in a source file. A `use` group yields one reference for each of its items.
struct Reference {
    line: usize,
    /// The module that contains the reference, such as `api/auth`. It may be an inline module.
    module: String,
    segments: Vec<String>,
    /// The name that a `use` declaration binds.
    binding: Option<String>,
    is_in_test_module: bool,
}

impl Tree {
    fn read() -> Tree {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let (mut files, mut folders) = (Vec::new(), vec![root.clone()]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder).expect("src/ is readable") {
                let path = entry.expect("src/ is readable").path();
                if path.is_dir() {
                    folders.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let code = fs::read_to_string(&path).expect("source files are UTF-8");
                    let file = path.strip_prefix(&root).expect("the file is in src/");
                    files.push((file.to_string_lossy().into_owned(), code));
                }
            }
        }
        assert!(files.len() > 50, "only {} source files were found", files.len());
        Tree::of(files)
    }

    fn of(files: impl IntoIterator<Item = (String, String)>) -> Tree {
        let parse = |(file, code): (String, String)| {
            let references = references(module_of(&file), &tokens(&code));
            (file, references)
        };
        Tree(files.into_iter().map(parse).collect())
    }

    fn has_module(&self, module: &str) -> bool {
        let folder = format!("{module}/");
        self.0.contains_key(module)
            || self.0.contains_key(&format!("{module}.rs"))
            || self.0.range(folder.clone()..).next().is_some_and(|(file, _)| file.starts_with(&folder))
    }

    fn size_violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        let mut top_level: Vec<&str> =
            self.0.keys().filter_map(|file| Some(file.split_once('/')?.0)).collect();
        top_level.dedup();
        if top_level.len() > TOP_LEVEL_FOLDERS_MAX {
            violations
                .push(format!("src/ has {} folders; the limit is {TOP_LEVEL_FOLDERS_MAX}", top_level.len()));
        }
        let mut loose_files = BTreeMap::<&str, usize>::new();
        for file in self.0.keys().filter(|file| !file.ends_with("/mod.rs") && !file.ends_with("/lib.rs")) {
            *loose_files.entry(parent(file)).or_default() += 1;
        }
        for (folder, count) in loose_files {
            if count > LOOSE_FILES_MAX && !COMMAND_FOLDERS.contains(&folder) {
                violations.push(format!(
                    "src/{folder} has {count} source files; the limit is {LOOSE_FILES_MAX}, so group some in a sub-folder"
                ));
            }
        }
        violations
    }

    fn import_violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        for (file, references) in self.0.iter().filter(|(file, _)| !EXEMPT_FILES.contains(&file.as_str())) {
            let module = module_of(file);
            if let Some(problem) = missing_rule(module) {
                violations.push(format!("{file}: {problem}"));
                continue;
            }
            for reference in references {
                let problem = match self.resolve(reference) {
                    Some(target) => self.check_import(module, reference, &target),
                    None if reference.is_in_test_module => None,
                    None => check_crate(module, &reference.segments[0]),
                };
                violations.extend(problem.map(|problem| format!("{file}:{}: {problem}", reference.line)));
            }
        }
        violations
    }

    fn check_import(&self, module: &str, reference: &Reference, target: &str) -> Option<String> {
        // Another folder's re-exports are its interface, so only those of the own folder are followed.
        let target = self.follow_reexport(first_segment(module), target);
        let (imported, _) = entry_of(&target)?;
        if reference.is_in_test_module {
            return None;
        }
        let (importer, allowed) = entry_of(module)?;
        if imported != importer && imported != "log" && !allowed.contains(&imported) {
            return Some(format!("{importer} may not import {imported}"));
        }
        check_layers(module, &target).or_else(|| check_presentation(module, &target))
    }

    /// Returns the path from `src/`, such as `api/auth/Caller`, or `None` if the reference does not
    /// start at a module of the product.
    fn resolve(&self, reference: &Reference) -> Option<String> {
        let first = reference.segments[0].as_str();
        let is_relative =
            ["self", "super"].contains(&first) || self.has_module(&join(&reference.module, first));
        let other_crate = first.strip_prefix("raftsman_");
        if !is_relative && first != "crate" && other_crate.is_none() {
            return None;
        }
        let mut path = reference.module.clone();
        for (position, segment) in reference.segments.iter().enumerate() {
            path = match segment.as_str() {
                _ if position == 0 && !is_relative => other_crate.unwrap_or(first_segment(&path)).to_owned(),
                "self" => path,
                "super" => parent(&path).to_owned(),
                name => join(&path, name),
            };
        }
        Some(path)
    }

    /// If `target` names an item that the `lib.rs` of `folder` imports, returns the item's original path.
    fn follow_reexport(&self, folder: &str, target: &str) -> String {
        let original = || {
            let name = first_segment(target.strip_prefix(&join(folder, ""))?);
            let file = join(folder, "lib.rs");
            let binds = |it: &&Reference| it.module == folder && it.binding.as_deref() == Some(name);
            self.resolve(self.0.get(&file)?.iter().find(binds)?)
        };
        original().unwrap_or_else(|| target.to_owned())
    }
}

fn missing_rule(module: &str) -> Option<String> {
    if entry_of(module).is_none() {
        return Some(format!("{} needs an entry in ALLOWED_IMPORTS", first_segment(module)));
    }
    let (folder, parts) = layers_of(module)?;
    let part = module.split('/').nth(1)?;
    (part != "tests" && !parts.contains(&part)).then(|| format!("{folder}/{part} needs a position in LAYERS"))
}

fn check_layers(module: &str, target: &str) -> Option<String> {
    let (folder, parts) = layers_of(module)?;
    if first_segment(target) != folder || module.split('/').any(|segment| segment == "tests") {
        return None;
    }
    // The folder's own `lib.rs` has no second segment and may import every part.
    let importer = module.split('/').nth(1)?;
    let imported = target.split('/').nth(1).filter(|part| parts.contains(part)).unwrap_or("lib.rs");
    let layer = |part: &str| parts.iter().position(|listed| *listed == part);
    (layer(imported) > layer(importer))
        .then(|| format!("{folder}/{importer} may not import {imported}, which is in a higher layer"))
}

/// `apply` also calls the domain, so only the presentation itself may import the presentation there.
fn check_presentation(module: &str, target: &str) -> Option<String> {
    const PRESENTATION: &str = "domain/presentation";
    let (folder, parts) = layers_of("state_machine")?;
    let mut frozen = parts.iter().take_while(|part| **part != "frozen").map(|part| join(folder, part));
    let is_frozen = frozen.any(|part| is_within(module, &part))
        || is_within(module, "domain") && !is_within(module, PRESENTATION) && !module.ends_with("/tests");
    (is_frozen && is_within(target, PRESENTATION))
        .then(|| format!("{module} is frozen and may not use the presentation"))
}

fn check_crate(module: &str, name: &str) -> Option<String> {
    let (user, _) = entry_of(module)?;
    if IMPURE_CRATES.contains(&name) && PURE_MODULES.iter().any(|pure| is_within(module, pure)) {
        return Some(format!("{user} is pure and may not use {name}"));
    }
    let (_, users) = RESTRICTED_CRATES.iter().find(|(restricted, _)| *restricted == name)?;
    (!users.contains(&user)).then(|| format!("only {} may use {name}", users.join(", ")))
}

/// Returns the most specific entry of [`ALLOWED_IMPORTS`] that contains `path`.
fn entry_of(path: &str) -> Option<(&'static str, &'static [&'static str])> {
    let containing = ALLOWED_IMPORTS.iter().filter(|(module, _)| is_within(path, module));
    containing.max_by_key(|(module, _)| module.len()).copied()
}

fn layers_of(module: &str) -> Option<(&'static str, &'static [&'static str])> {
    LAYERS.iter().find(|(folder, _)| is_within(module, folder)).copied()
}

/// Returns `api/auth` for both `api/auth.rs` and `api/auth/mod.rs`, and the empty path for `lib.rs`.
fn module_of(file: &str) -> &str {
    if file == "lib.rs" {
        ""
    } else {
        file.trim_end_matches("/mod.rs").trim_end_matches("/lib.rs").trim_end_matches(".rs")
    }
}

fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn first_segment(path: &str) -> &str {
    path.split_once('/').map_or(path, |(first, _)| first)
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn join(module: &str, name: &str) -> String {
    if module.is_empty() { name.to_owned() } else { format!("{module}/{name}") }
}

/// A word, `::` or another punctuation character, and its line number.
type Token<'a> = (&'a str, usize);

/// Finds the paths in the tokens of a file: the items of `use` declarations, and other paths with at least two
/// segments.
fn references(file_module: &str, tokens: &[Token<'_>]) -> Vec<Reference> {
    let text = |at: usize| tokens.get(at).map_or("", |token| token.0);
    let mut found = Vec::new();
    // The module of each open brace, and whether that module is compiled only for tests.
    let mut scopes = vec![(file_module.to_owned(), false)];
    let (mut at, mut follows_cfg_test) = (0, false);
    while at < tokens.len() {
        let (module, is_in_test_module) = scopes.last().expect("the braces are balanced").clone();
        let starts_with = |words: &[&str]| words.iter().enumerate().all(|(n, word)| text(at + n) == *word);
        follows_cfg_test |= starts_with(&["#", "[", "cfg", "(", "test", ")", "]"]);
        let is_use = text(at) == "use";
        if starts_with(&["pub", "(", "in"]) {
            at += tokens[at..].iter().take_while(|token| token.0 != ")").count();
        } else if is_use || (text(at).starts_with(is_word_character) && text(at + 1) == "::") {
            let (line, mut paths) = (tokens[at].1, Vec::new());
            at = parse_paths(tokens, at + usize::from(is_use), Vec::new(), is_use, &mut paths);
            let reference = |(segments, binding)| Reference {
                line,
                module: module.clone(),
                segments,
                binding,
                is_in_test_module,
            };
            found.extend(paths.into_iter().map(reference));
        } else {
            match text(at) {
                "{" if at >= 2 && text(at - 2) == "mod" => {
                    scopes.push((join(&module, text(at - 1)), is_in_test_module || follows_cfg_test));
                }
                "{" => scopes.push((module, is_in_test_module)),
                "}" => drop(scopes.pop()),
                _ => {}
            }
            follows_cfg_test &= !["{", "}", ";"].contains(&text(at));
            at += 1;
        }
    }
    found
}

/// Parses one path or `use` tree that continues `segments`. Adds each complete path and its binding to `paths`,
/// and returns the position of the next token.
fn parse_paths(
    tokens: &[Token<'_>],
    mut at: usize,
    mut segments: Vec<String>,
    is_use: bool,
    paths: &mut Vec<(Vec<String>, Option<String>)>,
) -> usize {
    let text = |at: usize| tokens.get(at).map_or("", |token| token.0);
    at += usize::from(text(at) == "::");
    while text(at) == "*" || text(at).starts_with(is_word_character) {
        segments.push(text(at).to_owned());
        at += 1;
        if text(at) != "::" {
            break;
        }
        at += 1;
    }
    if is_use && text(at) == "{" {
        while !["}", ""].contains(&text(at)) {
            at += 1;
            if text(at) != "}" {
                at = parse_paths(tokens, at, segments.clone(), is_use, paths);
            }
        }
        return at + 1;
    }
    let mut binding = segments.iter().rfind(|segment| *segment != "self").filter(|_| is_use).cloned();
    if is_use && text(at) == "as" {
        binding = Some(text(at + 1).to_owned());
        at += 2;
    }
    if !segments.is_empty() {
        paths.push((segments, binding));
    }
    at
}

/// Splits source code into tokens, and omits comments and string and character literals.
fn tokens(code: &str) -> Vec<Token<'_>> {
    let (mut found, mut rest, mut line) = (Vec::new(), code, 1);
    while let Some(first) = rest.chars().next() {
        let skipped = comment_or_literal_length(rest);
        let length = skipped.unwrap_or_else(|| match first {
            ':' if rest.starts_with("::") => 2,
            _ if is_word_character(first) => rest.find(|c| !is_word_character(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        });
        let (token, remainder) = rest.split_at(length);
        if skipped.is_none() && !first.is_whitespace() {
            found.push((token, line));
        }
        line += token.matches('\n').count();
        rest = remainder;
    }
    found
}

/// Returns the length in bytes of the comment or literal at the start of `code`, if there is one.
fn comment_or_literal_length(code: &str) -> Option<usize> {
    let through =
        |from: usize, end: &str| code[from..].find(end).map_or(code.len(), |at| from + at + end.len());
    if let Some(raw) = code.strip_prefix("br").or_else(|| code.strip_prefix('r')) {
        let hashes = raw.len() - raw.trim_start_matches('#').len();
        let content = code.len() - raw.len() + hashes + 1;
        return raw[hashes..].starts_with('"').then(|| through(content, &format!("\"{}", &raw[..hashes])));
    }
    let mut characters = code.char_indices();
    match (characters.next()?.1, characters.clone().next()?.1) {
        ('/', '/') => Some(through(2, "\n")),
        ('/', '*') => Some(through(2, "*/")),
        ('\'', '\\') => Some(through(3, "'")),
        // A lifetime has no closing quote.
        ('\'', _) => characters.nth(1).filter(|(_, c)| *c == '\'').map(|(at, _)| at + 1),
        ('"', _) => loop {
            match characters.next()? {
                (_, '\\') => _ = characters.next(),
                (at, '"') => return Some(at + 1),
                _ => {}
            }
        },
        _ => None,
    }
}

fn is_word_character(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
