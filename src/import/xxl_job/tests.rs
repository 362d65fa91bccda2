//! Tests the XXL-JOB import against the sample in `examples/xxl-job-export`, including the output of the
//! generated scripts.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use super::{Options, Table, plan};
use crate::domain::Timestamp;
use crate::import::{Disposition, Plan, ReadOptions, Record, read};
use crate::protocol::pb;

/// 2026-11-20T07:01:00Z, a minute after the sample was exported.
const NOW: Timestamp = Timestamp::from_millis(1_795_158_060_000);

fn options() -> Options {
    let mut options = Options::default();
    options.zone.name = Some("Asia/Shanghai".into());
    options
}

fn tables(bytes: &[u8]) -> Vec<(Arc<str>, Table, Vec<Record>)> {
    let parts = read::<Table>(bytes, ReadOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    parts
        .into_iter()
        .map(|part| ("f".into(), part.table().expect("the table is recognized"), part.rows))
        .collect()
}

fn sample() -> Vec<(Arc<str>, Table, Vec<Record>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/xxl-job-export");
    let file = |name| tables(&std::fs::read(folder.join(name)).expect("the sample exists"));
    ["xxl_job.sql", "old_xxl_job_info.tsv"].into_iter().flat_map(file).collect()
}

fn imported_job(plan: &Plan, task: &str) -> pb::Job {
    let entry = plan.entries.iter().find(|entry| entry.task_id == task).expect("the task is in the plan");
    match &entry.disposition {
        Disposition::Import(imported) => imported.job.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn sample_plan_matches_the_golden_file() {
    let plan = plan(&sample(), &options(), NOW);
    expect_test::expect_file!["testdata/sample.txt"].assert_eq(&crate::import::format_plan(&plan));
}

#[test]
fn options_allow_a_broadcast_and_an_unknown_executor() {
    let overrides = Options { one_node: true, node_group: Some("others".into()), ..options() };
    let plan = plan(&sample(), &overrides, NOW);
    assert_eq!(imported_job(&plan, "xxl-7").node_group, "order-executor");
    assert_eq!(imported_job(&plan, "xxl-13").node_group, "others");
}

#[test]
fn a_script_gets_its_parameter_and_one_shard() {
    let plan = plan(&sample(), &options(), NOW);
    for (task, interpreter, printed) in [
        ("xxl-8", "bash", "clean /var/reports 14, older than a day: shard 0 of 1\n"),
        ("xxl-9", "python3", "counted [\"it's 7\", '0', '1']\n"),
        ("xxl-103", "node", "prices [ 'x y', '0', '1' ]\n"),
    ] {
        if Command::new(interpreter).arg("--version").output().is_err() {
            continue;
        }
        let script = imported_job(&plan, task).payload;
        let ran =
            Command::new("bash").arg("-c").arg(std::str::from_utf8(&script).expect("it is text")).output();
        let ran = ran.expect("bash starts");
        assert_eq!(String::from_utf8_lossy(&ran.stdout), printed, "{}", String::from_utf8_lossy(&ran.stderr));
    }
}

#[test]
fn console_json_yields_the_same_job_as_the_sql_dump() {
    let json = r#"{"recordsTotal":1,"data":[{"id":6,"jobGroup":2,"jobDesc":"heartbeat of the shops","author":"wang",
        "alarmEmail":"","scheduleType":"FIX_RATE","scheduleConf":"30","misfireStrategy":"DO_NOTHING",
        "executorRouteStrategy":"CONSISTENT_HASH","executorHandler":"pingShops","executorParam":"",
        "executorBlockStrategy":"COVER_EARLY","executorTimeout":0,"executorFailRetryCount":1,"glueType":"BEAN",
        "childJobId":"","triggerStatus":1,"triggerLastTime":1795158045000,"triggerNextTime":1795158075000}]}"#;
    let groups = r#"[{"id":2,"appname":"order-executor","title":"x"}]"#;
    let files: Vec<_> = [json, groups].into_iter().flat_map(|text| tables(text.as_bytes())).collect();
    let heartbeat =
        |files| plan(files, &options(), NOW).entries.into_iter().find(|entry| entry.task_id == "xxl-6");
    assert_eq!(
        heartbeat(&files).map(|entry| entry.disposition),
        heartbeat(&sample()).map(|entry| entry.disposition)
    );
}
