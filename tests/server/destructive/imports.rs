//! Tests that an import adds only the jobs in its files, that it restarts no finished job, and that its dry
//! run predicts the result.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use raftsman_test_kit::wait;
use serde_json::{Value, json};

use super::commands::{cli_flags, with_bystanders};
use super::fixture::changed;
use crate::support::child_process::Server;
use crate::support::process_cluster::Processes;
use crate::support::tcp_proxy::TcpProxy;

/// Imports Dkron jobs with these names into the node group `trade`, and returns the report. `paused` is disabled.
fn import(cli: &Processes, names: &[&str], flags: &str) -> Value {
    let job = |name: &&str| {
        json!({ "name": name, "schedule": "0 0 2 1 1 *", "disabled": *name == "paused",
            "executor": "shell", "executor_config": { "command": "date" } })
    };
    std::fs::write(cli.path("jobs.json"), Value::from_iter(names.iter().map(job)).to_string())
        .expect("a file");
    cli.succeed(&format!(
        "import dkron jobs.json --one-node --time-zone UTC -g trade --report report.json {flags}"
    ));
    serde_json::from_slice(&std::fs::read(cli.path("report.json")).expect("a report"))
        .expect("the JSON is valid")
}

fn outcomes(report: &Value) -> Vec<&str> {
    report["rows"].as_array().into_iter().flatten().filter_map(|row| row["outcome"].as_str()).collect()
}

/// Cancels the jobs and waits until retention has removed them.
async fn cancel_and_expire(cli: &Processes, tasks: &[&str], cli_flags: &str) {
    cli.succeed(&format!("cluster limits --set finished_runs_max=1 {cli_flags}"));
    for task in tasks {
        cli.succeed(&format!("job cancel -g trade --task-id {task} {cli_flags}"));
    }
    // Ending a periodic job creates no run, so the job is removed only together with a newer run. A deletion
    // starts the cleanup early.
    for subcommand in ["cancel", "cancel", "delete"] {
        cli.succeed(&format!("job submit k -g trade --task-id filler {cli_flags}"));
        cli.succeed(&format!("job {subcommand} -g trade --task-id filler {cli_flags}"));
    }
    wait::until_async("the jobs to expire", async || {
        let get = |task| cli.run(&format!("job get -g trade --task-id {task} {cli_flags}"));
        tasks.iter().all(|task| get(task).status.code() == Some(3))
    })
    .await;
}

/// Starts a server that requires tokens. Returns the flags of an admin and of a submitter, who cannot read the audit log.
async fn with_tokens(cli: &Processes) -> (Server, [String; 2]) {
    let server = Server::start(&[("RAFTSMAN_AUTH__MODE", "token")]).await;
    let flags = |name: &str, token: &[u8]| {
        std::fs::write(cli.path(name), token).expect("the file is writable");
        std::fs::set_permissions(cli.path(name), std::fs::Permissions::from_mode(0o600))
            .expect("the test owns the file");
        format!("--addr {} --request-timeout 60s --token-file {name}", server.address)
    };
    let admin = flags("admin", server.token.as_bytes());
    let submitter =
        flags("submitter", &cli.run(&format!("auth create ci --role submitter -o id {admin}")).stdout);
    (server, [admin, submitter])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_adds_only_its_own_jobs_and_only_once() {
    let (fixture, cli) = (with_bystanders(1).await, Processes::new());
    let (cli_flags, before) = (cli_flags(&fixture), fixture.snapshot().await);
    let jobs = ["bystander", "new", "paused"];
    import(&cli, &jobs, &format!("--dry-run {cli_flags}"));
    assert_eq!(changed(&before, &fixture.snapshot().await), BTreeSet::new());
    assert_eq!(outcomes(&import(&cli, &jobs, &cli_flags)), ["ALREADY_THERE", "IMPORTED", "IMPORTED"]);
    let after = fixture.snapshot().await;
    let touched = changed(&before, &after);
    let touched: BTreeSet<&str> = touched.iter().filter_map(|name| name.split('/').next()).collect();
    assert_eq!(touched, ["new", "paused"].into());
    assert_eq!(outcomes(&import(&cli, &jobs, &cli_flags)), ["ALREADY_THERE"; 3]);
    assert_eq!(changed(&after, &fixture.snapshot().await), BTreeSet::new());
    fixture.cluster.stop().await;
}

#[tokio::test]
async fn an_import_does_not_revive_a_cancelled_job_that_retention_removed() {
    let cli = Processes::new();
    let (_server, callers) = with_tokens(&cli).await;
    let jobs = ["nightly", "paused"];
    assert_eq!(outcomes(&import(&cli, &jobs, &callers[0])), ["IMPORTED"; 2]);
    cancel_and_expire(&cli, &jobs, &callers[0]).await;
    for caller in &callers {
        for options in ["", "--kind other"] {
            let report = import(&cli, &jobs, &format!("{caller} {options}"));
            assert_eq!(outcomes(&report), ["ALREADY_THERE"; 2], "{caller} {options}");
        }
    }
    assert_eq!(cli.run(&format!("job list --queue cron -o id {}", callers[0])).stdout, b"");
}

#[tokio::test]
async fn an_earlier_deletion_does_not_revive_a_job_that_was_cancelled_later() {
    let (server, cli) = (Server::start(&[]).await, Processes::new());
    let cli_flags = format!("--addr {} --request-timeout 60s", server.address);
    import(&cli, &["nightly"], &cli_flags);
    cli.succeed(&format!("job delete -g trade --task-id nightly {cli_flags}"));
    assert_eq!(outcomes(&import(&cli, &["nightly"], &cli_flags)), ["IMPORTED"]);
    cancel_and_expire(&cli, &["nightly"], &cli_flags).await;
    for options in ["", "--kind other"] {
        assert_eq!(
            outcomes(&import(&cli, &["nightly"], &format!("{cli_flags} {options}"))),
            ["ALREADY_THERE"]
        );
    }
}

#[tokio::test]
async fn a_dry_run_predicts_the_import() {
    let (server, cli) = (Server::start(&[]).await, Processes::new());
    let cli_flags = format!("--addr {} --request-timeout 60s", server.address);
    let jobs = ["live", "paused", "ended", "expired", "moved", "deleted", "new"];
    import(&cli, &jobs[..6], &cli_flags);
    cancel_and_expire(&cli, &["expired"], &cli_flags).await;
    cli.succeed(&format!("cluster limits --set finished_runs_max=1000 {cli_flags}"));
    for command in
        ["cancel --task-id ended", "update --task-id moved --move-to other", "delete --task-id deleted"]
    {
        cli.succeed(&format!("job {command} -g trade {cli_flags}"));
    }
    let expected = |added| [vec!["ALREADY_THERE"; 5], vec![added; 2]].concat();
    let predicted = import(&cli, &jobs, &format!("--dry-run {cli_flags}"));
    assert_eq!(outcomes(&predicted), expected("WOULD_IMPORT"));
    assert_eq!(predicted["cluster_checked"], true);
    assert_eq!(outcomes(&import(&cli, &jobs, &cli_flags)), expected("IMPORTED"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_works_without_a_cluster_and_reports_that() {
    let closed = TcpProxy::new(&Arc::new(tokio::sync::watch::Sender::new(false))).await;
    let flags = format!("--dry-run --addr {} --request-timeout 200ms", closed.address);
    let report = import(&Processes::new(), &["new"], &flags);
    assert_eq!((outcomes(&report), &report["cluster_checked"]), (vec!["WOULD_IMPORT"], &json!(false)));
}
