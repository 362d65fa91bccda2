//! Tests the LTS import against the sample in `examples/lts-export`, and the precedence rules between tables.

use std::path::Path;
use std::sync::Arc;

use super::{Options, Table, plan};
use crate::domain::Timestamp;
use crate::import::{Fate, How, OF_OTHERS, Reason, Record, Tables as _, read, told};

/// 2026-11-20T07:01:00Z, a minute after the sample was exported.
const NOW: Timestamp = Timestamp::from_millis(1_795_158_060_000);

fn options() -> Options {
    Options { time_zone: Some("Asia/Shanghai".into()), ..Options::default() }
}

fn sample() -> Vec<(Arc<str>, Table, Vec<Record>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/lts-export");
    let mut names: Vec<String> = std::fs::read_dir(&folder)
        .expect("the sample exists")
        .map(|entry| entry.expect("it can be read").file_name().into_string().expect("a plain name"))
        .filter(|name| Table::of_file(name).is_some())
        .collect();
    names.sort();
    let file = |name: String| {
        let bytes = std::fs::read(folder.join(&name)).expect("it can be read");
        let parts = read::<Table>(&bytes, How::default()).unwrap_or_else(|error| panic!("{name} {error}"));
        let rows = parts.into_iter().flat_map(|part| part.rows).collect();
        let table = Table::of_file(&name).expect("it names a table");
        (name.into(), table, rows)
    };
    names.into_iter().map(file).collect()
}

#[test]
fn every_row_of_the_sample_has_the_fate_that_it_always_had() {
    let plan = plan(&sample(), &options(), NOW);
    let count = |of: fn(&Fate) -> bool| plan.entries.iter().filter(|entry| of(&entry.fate)).count();
    let carried = count(|fate| matches!(fate, Fate::Carry(_)));
    let folded = count(|fate| matches!(fate, Fate::Folded));
    let left = count(|fate| matches!(fate, Fate::Left(_)));
    let rows = plan.entries.len();
    assert_eq!(carried + folded + left, rows);
    let text = format!("{rows} rows: {carried} imported, {folded} merged, {left} skipped\n{}", told(&plan));
    expect_test::expect_file!["testdata/sample.txt"].assert_eq(&text);
}

#[test]
fn the_sample_meets_every_reason_that_a_file_alone_can_have() {
    let plan = plan(&sample(), &options(), NOW);
    let of_fate = |fate: &Fate| match fate {
        Fate::Left(note) => Some(note.reason),
        Fate::Carry(_) | Fate::Folded => None,
    };
    let met: Vec<Reason> = plan
        .entries
        .iter()
        .flat_map(|entry| of_fate(&entry.fate).into_iter().chain(entry.notes.iter().map(|note| note.reason)))
        .collect();
    let of_the_cluster = [Reason::ClusterRefused, Reason::NotTried, Reason::ImportedOtherwise];
    let elsewhere = of_the_cluster.into_iter().chain(OF_OTHERS).collect::<Vec<_>>();
    let expected = Reason::ALL.iter().filter(|reason| !elsewhere.contains(reason));
    let missing: Vec<&Reason> = expected.filter(|reason| !met.contains(reason)).collect();
    assert!(missing.is_empty(), "no row of the sample shows {missing:?}");
}

#[test]
fn the_page_of_the_migration_lists_every_reason() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guides/migrating-from-lts.md");
    let page = std::fs::read_to_string(page).expect("the guide exists");
    let missing: Vec<String> = Reason::ALL
        .iter()
        .filter(|reason| !OF_OTHERS.contains(reason))
        .map(|reason| format!("| `{reason}` | {} |", reason.about()))
        .filter(|line| !page.contains(line))
        .collect();
    assert!(missing.is_empty(), "docs/guides/migrating-from-lts.md lacks:\n{}", missing.join("\n"));
}

fn rows(table: Table, rows: &[&[(&str, &str)]]) -> (Arc<str>, Table, Vec<Record>) {
    let records = rows.iter().zip(1..).map(|(row, at)| Record::of(row.iter().copied()).at(at)).collect();
    (table.to_string().into(), table, records)
}

fn fates(files: &[(Arc<str>, Table, Vec<Record>)]) -> Vec<String> {
    let plan = plan(files, &options(), NOW);
    told(&plan).lines().map(|line| line.split(": ").next().unwrap_or_default().to_owned()).collect()
}

const CRON: &[(&str, &str)] =
    &[("task_id", "c"), ("task_tracker_node_group", "g"), ("cron_expression", "0 0 2 * * ?")];
const CYCLE: &[(&str, &str)] = &[
    ("task_id", "c"),
    ("task_tracker_node_group", "g"),
    ("cron_expression", "0 0 2 * * ?"),
    ("trigger_time", "1795197600000"),
];
const INSTANCE: &[(&str, &str)] = &[
    ("task_id", "c_1121-020000"),
    ("real_task_id", "c"),
    ("task_tracker_node_group", "g"),
    ("cron_expression", "0 0 2 * * ?"),
    ("trigger_time", "1795197600000"),
];
const ONE_SHOT: &[(&str, &str)] =
    &[("task_id", "c"), ("task_tracker_node_group", "g"), ("trigger_time", "1795197600000")];

#[test]
fn the_next_cycle_and_the_instances_of_a_template_are_not_imported_again() {
    let files = [rows(Table::Executable, &[CYCLE, INSTANCE]), rows(Table::Cron, &[CRON])];
    assert_eq!(
        fates(&files),
        [
            r#"executable 1 "g" "c" merged"#,
            r#"executable 2 "g" "c_1121-020000" merged"#,
            r#"cron 1 "g" "c" imported"#
        ]
    );
    let alone = fates(&files[..1]);
    assert!(alone.iter().all(|fate| fate.ends_with("SKIPPED TEMPLATE_NOT_CARRIED")), "{alone:?}");
}

#[test]
fn where_tables_contradict_each_other_what_lts_would_have_run_wins() {
    let files = [
        rows(Table::Suspend, &[CRON]),
        rows(Table::Executable, &[ONE_SHOT]),
        rows(Table::Cron, &[CRON, CRON]),
    ];
    let expected = [
        r#"suspend 1 "g" "c" SKIPPED DUPLICATE_KEY"#,
        r#"executable 1 "g" "c" SKIPPED DUPLICATE_KEY"#,
        r#"cron 1 "g" "c" imported"#,
        r#"cron 2 "g" "c" SKIPPED DUPLICATE_KEY"#,
    ];
    assert_eq!(fates(&files), expected);
    assert_eq!(fates(&files[..1]), [r#"suspend 1 "g" "c" imported suspended"#]);
}

#[test]
fn what_executed_at_the_export_is_told_and_its_one_shot_is_not_carried_twice() {
    let files = [rows(Table::Executing, &[ONE_SHOT]), rows(Table::Executable, &[ONE_SHOT])];
    assert_eq!(
        fates(&files),
        [r#"executing 1 "g" "c" SKIPPED EXECUTING"#, r#"executable 1 "g" "c" SKIPPED EXECUTING"#]
    );
}

#[test]
fn an_import_that_is_planned_again_gives_every_job_the_same_request_id() {
    let ids = |now| {
        let plan = plan(&sample(), &options(), now);
        let id = |fate: &Fate| match fate {
            Fate::Carry(carried) => Some(carried.request_id.clone()),
            Fate::Folded | Fate::Left(_) => None,
        };
        plan.entries.iter().filter_map(|entry| id(&entry.fate)).collect::<Vec<_>>()
    };
    let first = ids(NOW);
    assert_eq!(first, ids(NOW + crate::domain::Millis::from_secs(60)));
    let distinct: std::collections::BTreeSet<&String> = first.iter().collect();
    assert_eq!(distinct.len(), first.len());
}
