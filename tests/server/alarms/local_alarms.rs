//! Tests that the alarms of one node survive its restart.

use std::fs::File;
use std::process::Command;

use axum::http::StatusCode;
use raftsman::jobtracker::NodeOptions;
use raftsman::jobtracker::alarm::{AlarmOptions, WebhookOptions};

use super::webhook::{is_event, quick_alarms};
use crate::support::cluster::Cluster;
use crate::support::receivers::http_receiver;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_is_sent_after_a_restart_even_while_the_alarms_cannot_be_saved() {
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    let configure = |options: &mut NodeOptions, memory_max: u64| {
        let name = "ops".parse().expect("the name is valid");
        let webhook = WebhookOptions { name, url: url.clone(), secret_file: None, bot: None };
        options.alarms = AlarmOptions { webhooks: vec![webhook], ..quick_alarms() };
        options.alarms.thresholds.memory_max = memory_max;
    };
    let cluster = Cluster::with(1, |options| configure(options, 1)).await;
    let name = cluster.nodes[0].name().to_owned();
    let raised = inbox.wait_for("the alarm", |post| is_event(&post.body, "memory", "raised")).await.body;
    let dir = cluster.stop_and_keep_dirs().await.remove(0);

    // Opening a named pipe for writing blocks until it has a reader, like a disk that hangs.
    let pipe = dir.path().join("alarms.tmp");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo is installed").success());
    let cluster = Cluster::on_with(dir, &name, |options| configure(options, 1 << 50)).await;
    let unblock = OpenOnDrop(pipe);
    let recovered = inbox.wait_for("the recovery", |post| is_event(&post.body, "memory", "recovered")).await;
    assert_eq!(recovered.body["raised_at"], raised["raised_at"]);
    drop(unblock);
    cluster.stop().await;
}

/// Releases the writer of a named pipe, so that the runtime can stop even if the test fails.
struct OpenOnDrop(std::path::PathBuf);

impl Drop for OpenOnDrop {
    fn drop(&mut self) {
        let _reader = File::options().read(true).write(true).open(&self.0);
        let _ = std::fs::remove_file(&self.0);
    }
}
