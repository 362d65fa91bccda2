//! Crosses each kind of unfit member with the administrative commands and with token revocation.

mod fixture;
mod headroom;

use std::time::Duration;

use axum::http::StatusCode;
use raftsman::jobtracker::alarm::WebhookOptions;
use raftsman::raft::Space;
use raftsman::state_machine::Command;
use raftsman_test_kit::wait;
use tokio::runtime::Runtime;

use self::fixture::{Fault, Node, cluster, token_in};
use crate::support::http_client::http;
use crate::support::raw_http::get_text;
use crate::support::receivers::http_receiver;

#[test]
fn cluster_works_beside_a_low_disk() {
    check_unfit_leader(Fault::LowDisk, "less free disk space");
}

#[test]
fn cluster_works_beside_a_hung_sync() {
    check_unfit_leader(Fault::HungSync, "its disk has been stalled");
}

#[test]
fn cluster_works_beside_a_stuck_loop() {
    check_unfit_leader(Fault::StuckLoop, "its leader loop has not advanced");
}

#[test]
fn cluster_works_beside_a_hung_read() {
    check_unfit_leader(Fault::HungRead, "its disk has been stalled");
}

#[test]
fn one_low_disk_stops_submits_only_once_another_node_is_down() {
    let ([leader, low, stopped], admin) = cluster(|_| ());
    low.set_free_percent(5);
    leader.eventually(&admin, "cluster transfer-leader --to n0");
    wait::until("the disk to count as low", || low.tracker.is_disk_low());
    leader.eventually(&admin, "job submit report");
    drop(stopped);
    wait::until("a rejection that names both remedies", || {
        let (succeeded, output) = leader.run(&admin, "job submit report --request-timeout 1s");
        !succeeded && output.contains("free up space") && output.contains("start the stopped ones")
    });
}

fn check_unfit_leader(fault: Fault, cause: &str) {
    let runtime = Runtime::new().expect("the runtime starts");
    let ([mut sick, healthy, other], admin) = cluster(|_| ());
    let leaver = create_token(&sick, &admin);
    sick.inject(fault);
    wait::until("another node to lead", || {
        // A disk hangs only once something is written.
        let write = healthy.tracker.command(
            Command::Tick.admission_queue(),
            Command::Tick,
            Duration::from_millis(200),
        );
        drop(runtime.block_on(write));
        healthy.tracker.leader().or(other.tracker.leader())
    });
    healthy.eventually(&admin, "job submit report");
    healthy.assert_fails(&admin, "cluster transfer-leader --to n0", cause);
    healthy.eventually(&admin, "cluster transfer-leader");
    assert!(sick.tracker.leader().is_none() || fault == Fault::HungRead);
    healthy.eventually(&admin, "cluster transfer-leader --to n1");
    let is_working = fault == Fault::LowDisk;
    healthy.assert_fails(&admin, "doctor", if is_working { "5 % free" } else { "2 of 3 voters working" });

    revoke(&healthy, &admin, &leaver);
    if fault != Fault::HungRead {
        assert!(!submit(&runtime, &sick, &leaver).is_success());
        assert_eq!(submit(&runtime, &sick, &admin).is_success(), fault != Fault::HungSync);
        if fault == Fault::HungSync {
            let new_token = create_token(&healthy, &admin);
            assert_eq!(submit(&runtime, &sick, &new_token), StatusCode::SERVICE_UNAVAILABLE);
            let audit =
                http().get(format!("http://{}/v1/audit?consistency=STALE", sick.tracker.client_addr()));
            let response = runtime.block_on(async { audit.bearer_auth(&leaver).send().await });
            assert_eq!(response.expect("the node responds").status(), StatusCode::SERVICE_UNAVAILABLE);
        }
        let (_, readiness) = runtime.block_on(get_text(sick.tracker.client_addr(), "/readyz"));
        assert!(readiness.contains(if is_working { "ok" } else { cause }), "{readiness}");
    }

    healthy.eventually(&admin, "cluster limits --set reclaims_max=2");
    if !is_working {
        healthy.assert_fails(&admin, "cluster remove n2 --yes", "MAJORITY_AT_RISK");
    }
    // A replacement adds, promotes and removes a member.
    let (old, new) = (if is_working { "n2" } else { "n0" }, Node::start(3, |_| ()));
    healthy.eventually(&admin, &format!("cluster replace {old} {} --yes", new.tracker.peer_addr()));
    healthy.eventually(&admin, "cluster finish-upgrade");
    new.eventually(&admin, "job submit report");
    // The remaining majority may include a node whose only problem is its space.
    healthy.eventually(&admin, "cluster remove n3 --yes");
}

#[test]
fn leader_hands_over_again_only_if_another_disk_is_clearly_emptier() {
    let (nodes, admin) = cluster::<2>(|_| ());
    let set_free = |number: usize, percent| {
        nodes[number].set_free_percent(percent);
        wait::until("the measurement", || {
            nodes[number].tracker.raft().fitness().space == Space::of(percent, 10)
        });
    };
    // A requested transfer between low disks does not count as the first one.
    set_free(1, 9);
    set_free(0, 9);
    nodes[0].eventually(&admin, "cluster transfer-leader --to n1");
    for (successor, its_percent, leader_percent) in [(0, 11, 9), (1, 18, 9), (0, 11, 3)] {
        set_free(successor, its_percent);
        set_free(1 - successor, leader_percent);
        wait::until("the handover", || nodes[successor].tracker.leader());
    }
    set_free(1, 11);
    assert_eq!(Runtime::new().unwrap().block_on(nodes[0].tracker.raft().successor_with_space(9, 10)), None);
}

/// The follower does not know yet that its tables are stale, so only the leader can reject the token.
#[test]
fn leader_rejects_a_revoked_token_that_a_follower_has_accepted() {
    use raftsman::jobtracker::{CallerContext, CommandError};

    let ([leader, follower], admin) = cluster(|_| ());
    let (runtime, leaver) = (Runtime::new().unwrap(), create_token(&leader, &admin));
    let who = runtime.block_on(follower.tracker.authenticate(&leaver)).unwrap().who;
    let token_ended = Some(tokio_util::sync::CancellationToken::new());
    let caller =
        CallerContext { who, from: None, is_forwarded: false, guard: None, token_ended, submitter: None };
    let forward = || {
        let command = follower.tracker.command(Command::Tick.admission_queue(), Command::Tick, wait::TIMEOUT);
        runtime.block_on(caller.clone().run(command)).err()
    };
    assert_eq!(forward(), None);
    revoke(&leader, &admin, &leaver);
    assert_eq!(forward(), Some(CommandError::TokenEnded));
}

#[test]
fn learner_is_not_promoted_while_its_snapshot_does_not_fit_or_its_disk_hangs() {
    let ([leader], admin) = cluster(|_| ());
    let (runtime, raft) = (Runtime::new().unwrap(), leader.tracker.raft());
    runtime.block_on(raft.trigger_snapshot()).unwrap();
    wait::until("the log to be purged", || {
        runtime.block_on(raft.purge_log(raft.metrics().snapshot_index)).unwrap();
        raft.metrics().purged_index > 0
    });
    let mut learner = Node::start(1, |_| ());
    learner.set_free_percent(0);
    leader.eventually(&admin, &format!("cluster add {}", learner.tracker.peer_addr()));
    wait::until("the status to name the cause", || {
        leader.eventually(&admin, "cluster status").contains("MiB of disk space")
    });
    leader.assert_fails(&admin, "cluster promote n1", "cannot receive the snapshot");
    leader.assert_fails(&admin, "doctor", "cannot receive the snapshot");
    learner.set_free_percent(50);
    wait::until("the learner to catch up", || learner.tracker.raft().fitness().problem().is_none());

    learner.inject(Fault::HungSync);
    leader.eventually(&admin, "job submit report");
    wait::until("the disk to stall", || learner.tracker.raft().disk_health().is_stalled());
    leader.assert_fails(&admin, "cluster promote n1", "cannot promote n1: its disk has been stalled");
}

#[test]
fn leader_closes_the_alarms_of_a_removed_member() {
    let runtime = Runtime::new().unwrap();
    let (url, inbox) = runtime.block_on(http_receiver(|_| StatusCode::OK));
    let ([leader, _other, mut sick], admin) = cluster(|options| {
        options.alarms.webhooks = vec![WebhookOptions {
            name: "ops".parse().unwrap(),
            url: url.clone(),
            secret_file: None,
            bot: None,
        }];
    });
    let wait_for = |state: &str| {
        runtime.block_on(async {
            let is_about_disk = |key: &str| key.ends_with("/disk_low/n2@n2");
            inbox
                .wait_for(state, |post| {
                    post.body["state"] == state && post.body["dedup_key"].as_str().is_some_and(is_about_disk)
                })
                .await;
        });
    };
    sick.inject(Fault::LowDisk);
    wait_for("raised");
    wait::until("the leader to copy the alarm", || leader.tracker.has_alarms_of(sick.tracker.raft().id()));
    drop(sick);
    leader.eventually(&admin, "cluster remove n2 --yes");
    wait_for("recovered");
}

fn create_token(node: &Node, admin: &str) -> String {
    token_in(&node.eventually(admin, "auth create leaver --role admin")).expect("the token is printed")
}

fn revoke(node: &Node, admin: &str, token: &str) {
    node.eventually(admin, &format!("auth revoke {}", token.split('_').nth(1).expect("a token has an id")));
}

/// Uses HTTP, because the command line would turn to the leader.
fn submit(runtime: &Runtime, node: &Node, token: &str) -> StatusCode {
    let request = http().post(format!("http://{}/v1/jobs", node.tracker.client_addr())).bearer_auth(token);
    let request = request
        .header("content-type", "application/json")
        .body(r#"{"task_id":"t","node_group":"g","kind":"k"}"#);
    runtime.block_on(async { request.send().await }).expect("the node responds").status()
}
