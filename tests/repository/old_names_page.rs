//! Generates `docs/reference/old-names.md` from the definitions of the aliases, and tests that it is up to date.

use std::fmt::Write as _;

use clap::Command;
use raftsman::jobtracker::config::{ConfigSources, load};
use raftsman::protocol::limit_display_name;
use raftsman::state_machine::schema::limits::FIELDS;
use serde_json::Value;

use crate::{read, repository_path};

const INTRODUCTION: &str = "# Old names

<!-- made from tests/repository/old_names_page.rs: UPDATE_EXPECT=1 cargo test --test repository old_names_page -->

These names of earlier releases are still accepted, so existing scripts and configuration files keep working. JSON output
keeps the old names of settings and cluster limits.

The Rust, Python and Java SDKs and the Spring properties also accept `patience` for the request timeout.
";

struct Rename {
    old: String,
    current: String,
}

#[test]
fn old_names_page_is_up_to_date() {
    let sections = [
        ("Command line", command_line(&raftsman::cli::command(), "raftsman")),
        ("Settings", settings()),
        ("Cluster limits", limits()),
        ("HTTP routes", routes()),
    ];
    let mut page = String::from(INTRODUCTION);
    for (title, renames) in sections {
        assert!(!renames.is_empty(), "no old names were found for the section {title:?}");
        writeln!(page, "\n## {title}\n\n| Old name | Current name |\n|---|---|")
            .expect("writing to a String cannot fail");
        for Rename { old, current } in renames {
            writeln!(page, "| `{old}` | `{current}` |").expect("writing to a String cannot fail");
        }
    }
    expect_test::expect_file![repository_path("docs/reference/old-names.md")].assert_eq(&page);
}

/// Returns the hidden aliases of flags and subcommands. A visible alias is a synonym, not an old name.
fn command_line(command: &Command, path: &str) -> Vec<Rename> {
    let mut renames = Vec::new();
    for flag in command.get_arguments() {
        let Some(long) = flag.get_long() else { continue };
        for alias in flag.get_aliases().unwrap_or_default() {
            renames.push(Rename { old: format!("{path} --{alias}"), current: format!("{path} --{long}") });
        }
    }
    for inner in command.get_subcommands() {
        let current = format!("{path} {}", inner.get_name());
        // An alias that is a prefix of the name only keeps an abbreviation unambiguous.
        for alias in inner.get_aliases().filter(|alias| !inner.get_name().starts_with(*alias)) {
            renames.push(Rename { old: format!("{path} {alias}"), current: current.clone() });
        }
        renames.extend(command_line(inner, &current));
    }
    renames.sort_by(|left, right| left.old.cmp(&right.old));
    renames
}

fn settings() -> Vec<Rename> {
    let settings = load(&ConfigSources::default()).expect("the defaults are valid").effective();
    let renamed = settings.iter().filter(|setting| setting.stable_key() != setting.key);
    renamed.map(|setting| Rename { old: setting.stable_key().into(), current: setting.key.into() }).collect()
}

fn limits() -> Vec<Rename> {
    let names =
        FIELDS.iter().map(|field| Rename { old: field.name.into(), current: limit_display_name(field.name) });
    names.filter(|name| name.old != name.current).collect()
}

/// Reads the renamed routes from the generated OpenAPI document, because their table is private to its generator.
fn routes() -> Vec<Rename> {
    let document: Value = serde_json::from_str(&read("docs/openapi.json")).expect("the document is JSON");
    let mut renames = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("the document has paths") {
        let operations = operations.as_object().expect("a path has operations");
        for (method, operation) in operations.iter().filter(|(_, operation)| operation["deprecated"] == true)
        {
            let summary = operation["summary"].as_str().expect("an operation has a summary");
            let current = summary.split('`').nth(1).expect("a deprecated route names its successor");
            let method = method.to_uppercase();
            renames.push(Rename { old: format!("{method} {path}"), current: format!("{method} {current}") });
        }
    }
    renames
}
