//! Generates docs/reference/job-fields.md.

use prost_reflect::FieldDescriptor;

use super::{CALENDAR, Field, GATE, JOB, STEP, Section, comment};
use crate::job_files::convert::{definition_descriptor, object_type};

const INTRODUCTION: &str = "# Job file fields

<!-- Generated from src/cli/job_files/fields/table.rs and the comments in proto/. Do not edit. -->

This page lists the fields of a [job file](../guides/job-files.md). A job needs a `name`, and a `command`, `http`, a `kind` or `steps`:

```yaml
jobs:
  - name: backup
    cron: \"30 2 * * *\"
    command: pg_dump shop > /backup/shop.sql
```

A dot stands for nesting, so `repeat.count` is written as `repeat: {count: 24}`. The examples use YAML's one-line syntax. The
[job file reference](job-files.md) has the rules for values, `defaults` and the two forms of a field.
";

const JOBS: &str = "These are the fields of an item of `jobs`, and of `defaults`. Each example shows only the fields that matter. \
                    `apply` ignores\n`on_conflict` and `trace` and rejects `trigger_delay`, which are for `job submit -f`.";
const STEPS: &str = "These are the fields of an item of `steps`. `retry`, `gate` and `may_spawn` have the same fields as in a \
                     job. Each example follows\na step named `build`. [Returned steps](workflows.md#returned-steps) can \
                     also have `each_item`.";
const GATES: &str = "These are the fields of an item of `gates`. The node group defaults to that in `defaults`, and then to \
                     `default`. A job's\n`gate.limits` has the same fields as `limits`.";
const CALENDARS: &str = "These are the fields of an item of `calendars`.";

pub(in crate::job_files) fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    let sections = [
        ("Jobs", JOBS, &JOB),
        ("Steps", STEPS, &STEP),
        ("Gates", GATES, &GATE),
        ("Calendars", CALENDARS, &CALENDAR),
    ];
    for (title, introduction, section) in sections {
        page.push_str(&format!(
            "\n## {title}\n\n{introduction}\n\n| Field | Meaning | Example |\n|---|---|---|\n"
        ));
        for field in section.fields {
            page.push_str(&format!(
                "| `{}` | {} | `{{{}}}` |\n",
                field.path,
                meaning(section, field),
                field.example
            ));
        }
    }
    page
}

/// Returns the protocol's fields along a path, such as `retry` and `fixed`.
pub(in crate::job_files) fn descriptors(section: &Section, path: &str) -> Vec<FieldDescriptor> {
    let mut found: Vec<FieldDescriptor> = Vec::new();
    for key in path.split('.') {
        let message =
            found.last().map_or_else(|| section.descriptor(), |parent| object_type(parent).unwrap());
        let field = message.get_field_by_name(key).or_else(|| definition_descriptor().get_field_by_name(key));
        found.push(field.unwrap_or_else(|| panic!("{} has no field {path}", section.message)));
    }
    found
}

fn meaning(section: &Section, field: &Field) -> String {
    if let Some(short) = &field.short {
        return short.description.to_owned();
    }
    let text = comment(descriptors(section, field.path).last().unwrap());
    let text = text.trim_end().replace("With `sharding`", "With shards or a broadcast");
    match section.words().find(|(_, long_forms)| long_forms.contains(&field.path)) {
        Some((word, _)) => format!("The long form of `{word}`. {text}"),
        None if field.path == "secret_params" => {
            format!("{text} A file gives the [source of each value](../guides/job-files.md#secrets).")
        }
        None => text,
    }
}
