//! Tests replication, and failover after a leader crashes, stops or is partitioned.

use std::time::{Duration, Instant};

use raftsman_domain::{Clock, Millis, SystemClock};
use raftsman_state_machine::{Key, ReadRows, Reply};

use super::super::{ProposeError, RaftConfig, ReadError, Role, pb};
use super::cluster::{Cluster, TIMEOUT, command, entry, run_scenario, stable_leader};
use super::invalid_requests::{client, peer_request};

fn now() -> Instant {
    SystemClock.monotonic()
}

#[test]
fn nodes_converge_when_commands_are_sent_to_any_node() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let leader = cluster.leader().await;
        let mut last = 0;
        for (at, target) in cluster.nodes.iter().enumerate() {
            let name = format!("client-{at}");
            let replies = if at == leader {
                let applied =
                    target.node.propose(entry(target, &name)).await.expect("the leader must apply the entry");
                last = applied.index;
                applied.replies
            } else {
                let error = target
                    .node
                    .propose(entry(target, &name))
                    .await
                    .expect_err("a follower must reject a proposal");
                let known = Some(cluster.nodes[leader].member.clone());
                assert_eq!(error, ProposeError::NotLeader { leader: known });
                let forwarded = target
                    .node
                    .forward(&crate::ForwardedCaller::default(), &command(&name).into(), TIMEOUT)
                    .await
                    .expect("the command must be forwarded");
                assert_eq!(forwarded.term, cluster.nodes[leader].node.leadership().borrow().term);
                last = forwarded.index;
                vec![forwarded.reply]
            };
            assert!(matches!(replies[..], [Reply::ClientOpened(_)]), "{replies:?}");
        }
        for node in &cluster.nodes {
            assert!(node.node.linearize(TIMEOUT).await.expect("the linearizable read must succeed") >= last);
            assert!(node.state.machine().read().applied_index() >= last);
        }
        cluster.assert_converged(last).await;
    });
}

#[test]
fn many_proposals_in_flight_are_applied_in_their_order() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let leader = &cluster.nodes[cluster.leader().await];
        let proposed: Vec<_> =
            (0..200).map(|n| leader.node.propose(entry(leader, &format!("c{n}")))).collect();
        let mut last = 0;
        for applied in futures_util::future::join_all(proposed).await {
            let index = applied.expect("the entry must be applied").index;
            assert!(index > last, "index {index} must be greater than {last}");
            last = index;
        }
        cluster.assert_converged(last).await;
    });
}

#[test]
fn concurrent_reads_see_earlier_writes() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let leader = &cluster.nodes[cluster.leader().await];
        let written = cluster.apply("writer").await;
        let reads = (0..1_000).map(|_| leader.node.read_index());
        for index in futures_util::future::join_all(reads).await {
            assert!(index.expect("a majority must confirm the leader") >= written);
        }
    });
}

fn election_timeout_of(min: Millis) -> RaftConfig {
    RaftConfig {
        election_timeout_min: min,
        election_timeout_max: Millis::from(Duration::from(min) + Duration::from_secs(1)),
        ..RaftConfig::default()
    }
}

/// Fast failover may fall back to an election, so most rounds must succeed, but not all. The election timeout is
/// long enough to distinguish the two on a busy machine. The `failover` benchmark measures the duration.
#[test]
fn a_survivor_takes_over_from_a_dead_leader_before_the_election_timeout() {
    const ROUNDS: u32 = 20;
    const ELECTION_TIMEOUT: Millis = Millis::from_secs(4);
    run_scenario(async {
        let mut cluster = Cluster::start(3, election_timeout_of(ELECTION_TIMEOUT)).await;
        let mut gaps = Vec::new();
        for round in 0..ROUNDS {
            let written = cluster.apply(&format!("before-{round}")).await;
            cluster.assert_converged(written).await;
            let leader = cluster.leader().await;
            let victim = cluster.nodes.swap_remove(leader);
            let start = now();
            let killed = victim.kill();
            let written = cluster.apply(&format!("after-{round}")).await;
            gaps.push(start.elapsed());
            cluster.restart(killed);
            cluster.assert_converged(written).await;
        }
        gaps.sort_unstable();
        let (median, longest) = (gaps[gaps.len() / 2], gaps[gaps.len() - 1]);
        eprintln!("from kill to the next applied write, {ROUNDS} rounds: p50 {median:?}, max {longest:?}");
        let election_timeout = Duration::from(ELECTION_TIMEOUT);
        assert!(
            median < election_timeout,
            "failover must be faster than the election timeout: p50 {median:?}"
        );
    });
}

/// The followers' logs differ when a busy leader crashes, and the follower with the longer log must take
/// over.
#[test]
fn under_load_nothing_acknowledged_is_lost_and_a_survivor_still_takes_over() {
    const ROUNDS: usize = 8;
    run_scenario(async {
        let mut cluster = Cluster::start(3, RaftConfig::default()).await;
        let (mut acknowledged, mut gaps) = (Vec::new(), Vec::new());
        for round in 0..ROUNDS {
            let leader = cluster.leader().await;
            let leader_node = &cluster.nodes[leader];
            let propose = |n| leader_node.node.propose(entry(leader_node, &format!("busy-{round}-{n}")));
            let mut proposed: Vec<_> = (0..400).map(propose).collect();
            let in_flight = proposed.split_off(100);
            let applied = futures_util::future::join_all(proposed).await;
            let victim = cluster.nodes.swap_remove(leader);
            let start = now();
            let killed = victim.kill();
            cluster.apply(&format!("after-{round}")).await;
            gaps.push(start.elapsed());
            let applied = applied.into_iter().chain(futures_util::future::join_all(in_flight).await);
            acknowledged.extend(applied.flatten().flat_map(|applied| applied.replies));
            cluster.restart(killed);
        }
        cluster.assert_converged(cluster.apply("last").await).await;
        let clients = acknowledged.into_iter().map(|reply| match reply {
            Reply::ClientOpened(client) => Key::Client(client),
            other => panic!("{other:?}"),
        });
        let clients: Vec<Key> = clients.collect();
        assert!(clients.len() >= 100 * ROUNDS);
        for node in &cluster.nodes {
            let machine = node.state.machine().read();
            let lost = clients.iter().filter(|client| matches!(machine.tables().get(client), Ok(None)));
            assert_eq!(lost.count(), 0, "entries were lost out of {} acknowledged", clients.len());
        }
        gaps.sort_unstable();
        eprintln!("under load, {ROUNDS} rounds: p50 {:?}, max {:?}", gaps[ROUNDS / 2], gaps[ROUNDS - 1]);
    });
}

#[test]
fn without_fast_failover_election_waits_for_timeout() {
    run_scenario(async {
        let config = RaftConfig { fast_failover: false, ..RaftConfig::default() };
        let mut cluster = Cluster::start(3, config).await;
        cluster.apply("before").await;
        let leader = cluster.leader().await;
        let victim = cluster.nodes.swap_remove(leader);
        let start = now();
        let _killed = victim.kill();
        cluster.apply("after").await;
        assert!(start.elapsed() > Duration::from(RaftConfig::default().election_timeout_min));
    });
}

#[test]
fn stopping_leader_transfers_leadership_first() {
    run_scenario(async {
        let mut cluster = Cluster::start(3, election_timeout_of(Millis::from_secs(55))).await;
        let leader = cluster.leader().await;
        let mut stopping = cluster.nodes.swap_remove(leader);
        // No election timeout expires during the test, so only a transfer can replace the leader.
        stopping.node.shutdown().await;
        cluster.apply("after").await;
        stopping.stop_gracefully().await;
    });
}

#[test]
fn stopped_node_aborts_append_streams() {
    run_scenario(async {
        let cluster = Cluster::start(1, RaftConfig::default()).await;
        let node = &cluster.nodes[0];
        let nothing = || peer_request(node, tokio_stream::pending::<pb::StreamAppendRequest>());
        let mut client = client(node).await;
        let mut responses = client.stream_append(nothing()).await.expect("the stream must open").into_inner();
        node.node.shutdown().await;
        let ended = tokio::time::timeout(TIMEOUT, responses.message()).await.expect("the stream must end");
        assert_eq!(ended.expect_err("the stream must end with an error").code(), tonic::Code::Aborted);
        let rejection = client.stream_append(nothing()).await;
        assert_eq!(
            rejection.expect_err("a stopped node must reject new streams").code(),
            tonic::Code::Aborted
        );
    });
}

#[test]
fn leadership_transfers_to_requested_node() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let leader = cluster.leader().await;
        let to = cluster.nodes[(leader + 1) % 3].id();
        cluster.nodes[leader].node.transfer_leader(to).await.expect("the transfer must succeed");
        let next = cluster.leader_among(|id| id == to).await;
        assert_eq!(cluster.nodes[next].node.metrics().role, Role::Leader);
        let rejection = cluster.nodes[leader].node.transfer_leader(to).await;
        assert!(rejection.is_err(), "a former leader must reject a transfer");
    });
}

#[test]
fn partitioned_leader_cannot_commit_and_majority_continues() {
    run_scenario(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        cluster.apply("before").await;
        let old = &cluster.nodes[cluster.leader().await];
        let start = now();
        cluster.network.isolate(old.id());
        let pending = old.node.propose(entry(old, "lost"));
        assert_eq!(old.node.read_index().await, Err(ReadError::NoQuorum));

        let new = &cluster.nodes[cluster.leader_among(|id| id != old.id()).await];
        assert!(
            start.elapsed() > Duration::from(RaftConfig::default().election_timeout_min),
            "a partition must not be mistaken for an exit"
        );
        let written =
            new.node.propose(entry(new, "kept")).await.expect("the majority must commit the entry").index;
        let silence =
            old.node.time_since_quorum_ack().expect("the old leader still considers itself the leader");
        assert!(silence > Duration::from(RaftConfig::default().election_timeout_min), "{silence:?}");
        let rejection = old.node.propose(entry(old, "refused")).await;
        assert_eq!(rejection.map(|applied| applied.index), Err(ProposeError::NotLeader { leader: None }));

        cluster.network.heal();
        assert_eq!(pending.await.map(|applied| applied.index), Err(ProposeError::Unknown));
        cluster.assert_converged(written).await;
    });
}

/// The election timers would take longer than the test waits.
#[test]
fn silent_leader_is_replaced_before_its_lease_ends() {
    run_scenario(async {
        let config = RaftConfig { election_timeout_max: Millis::from_secs(60), ..RaftConfig::default() };
        let cluster = Cluster::start(3, config).await;
        cluster.assert_converged(cluster.apply("before").await).await;
        let old = cluster.leader().await;
        let follower = &cluster.nodes[(old + 1) % 3].node;
        let leader = follower.leadership().borrow().leader.clone().expect("the follower knows its leader");
        cluster.network.isolate(leader.id);
        let call = follower.unless_replaced(&leader, std::future::pending::<()>());
        assert_eq!(tokio::time::timeout(TIMEOUT, call).await, Ok(None));
        cluster.leader_among(|id| id != leader.id).await;
    });
}

#[test]
fn follower_that_is_cut_off_starts_no_election() {
    run_scenario(async {
        let config = RaftConfig { election_timeout_max: Millis::from_secs(60), ..RaftConfig::default() };
        let cluster = Cluster::start(3, config).await;
        cluster.assert_converged(cluster.apply("before").await).await;
        let follower = &cluster.nodes[(cluster.leader().await + 1) % 3];
        let term = follower.node.leadership().borrow().term;
        cluster.network.isolate(follower.id());
        // Twice the time after which it suspects the leader. A slow machine cannot fail this check.
        tokio::time::sleep(3 * Duration::from(RaftConfig::default().election_timeout_min)).await;
        assert_eq!(follower.node.leadership().borrow().term, term);
    });
}

#[test]
fn cluster_time_matches_local_clock_without_skew() {
    run_scenario(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        cluster.apply("something").await;
        let leader = &cluster.nodes[cluster.leader().await];
        let wall = SystemClock.wall();
        let time = leader.node.now();
        assert!(time <= SystemClock.wall() && wall.since(time).get() < 500, "{time} at {wall}");
        assert!(leader.node.clock_skews().iter().all(|skew| !skew.exceeds(Millis::new(500))));
    });
}
