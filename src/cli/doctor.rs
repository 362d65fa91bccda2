//! `raftsman doctor`: diagnoses a running cluster or the data of a stopped JobTracker, and suggests fixes.

mod alarms;
mod connections;
mod headroom;
mod members;
mod outboxes;
mod pauses;
mod problems;
mod single_sign_on;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use raftsman_client::{ClientError, JobClient};
use raftsman_jobtracker::backup::{DataDirCheckError, DataDirReport, check_data_dir};
use raftsman_protocol::pb::access_service_client::AccessServiceClient;
use raftsman_protocol::pb::alarm_service_client::AlarmServiceClient;
use raftsman_protocol::{Reason, pb, read_timestamp};
use serde_json::json;

use super::GlobalOptions;
use super::common::builds;
use super::common::connect::{gates, nodes, schedules};
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Column, Row, Shape, column, counted, ignore_closed_pipe};
use alarms::RaisedAlarms;

/// The maximum healthy replication lag in entries. A follower further behind would be slow to take over.
const LAG_MAX: u64 = 10_000;
/// The same threshold as in the Prometheus alert rules.
const CERTIFICATE_DAYS_MIN: f64 = 14.0;
/// From a day after a token expires to a week before, like the default of the alarm `token_expiry`.
const TOKEN_SECONDS_LEFT: RangeInclusive<i64> = -86_400..=7 * 86_400;
const DISK_FREE_MIN: f64 = 0.15;
const DISK_FIX: &str = "free up disk space; submits are rejected if the leader or a majority is below limits.disk_free_min_percent";
const CLOCK_SKEW_MAX: f64 = 1.0;
/// The maximum number of invariant violations that are listed. One bug often causes thousands.
const VIOLATIONS_MAX: usize = 20;
const DAMAGE_FIX: &str = "check the disk, then start the node; it repairs itself, from the leader if necessary. If no majority \
                       of other nodes is available, see `raftsman cluster recover`";

/// Diagnose a running cluster, or the data of a stopped JobTracker, and suggest fixes
///
/// Checks for a missing leader, unreachable or lagging JobTrackers, unpromoted learners, stalled or
/// full disks, clock skew, expiring certificates and tokens, mixed releases or time zone data, node
/// groups without TaskTrackers, too many gates, blocked jobs, outboxes, and raised alarms. It tests
/// the connections between JobTrackers in each direction and shows their round-trip times.
///
/// With an admin token, it also tests the single sign-on settings against the provider. With
/// --data-dir it instead reads all data of a stopped node, and verifies that the log has no gaps and
/// that the tables are consistent. Exits 8 if any check fails. Failed runs, pending approvals,
/// pauses and suspended jobs are shown as open, which by itself fails no check.
///
/// Examples:
///   raftsman doctor
///   raftsman doctor --data-dir /var/lib/raftsman
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Doctor {
    /// Check this data directory (node.data_dir) of a stopped JobTracker
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Finding {
    check: &'static str,
    /// The node, node group or token that was checked. Empty for the whole cluster.
    subject: String,
    found: String,
    /// The suggested fix. `Some` if and only if the check failed.
    fix: Option<String>,
    /// Whether the finding needs a person although the check has passed.
    is_open: bool,
}

const COLUMNS: [Column; 5] =
    [column("CHECK"), column("SUBJECT"), column("STATE"), column("FINDING"), column("FIX")];

impl Finding {
    fn passed(check: &'static str, subject: &str, found: impl Into<String>) -> Finding {
        Finding { check, subject: subject.into(), found: found.into(), fix: None, is_open: false }
    }

    /// Returns a finding that needs a person, but does not change the exit status.
    fn open(check: &'static str, found: impl Into<String>) -> Finding {
        Finding { is_open: true, ..Finding::passed(check, "", found) }
    }

    fn failed(
        check: &'static str,
        subject: &str,
        found: impl Into<String>,
        fix: impl Into<String>,
    ) -> Finding {
        Finding { fix: Some(fix.into()), ..Finding::passed(check, subject, found) }
    }

    /// Returns a passed finding if `is_ok`, and otherwise a failed one with `fix`.
    fn subject(
        is_ok: bool,
        check: &'static str,
        subject: &str,
        found: impl Into<String>,
        fix: &str,
    ) -> Finding {
        if is_ok {
            Finding::passed(check, subject, found)
        } else {
            Finding::failed(check, subject, found, fix)
        }
    }
}

impl Doctor {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let findings = match &self.data_dir {
            Some(dir) => check_stopped(dir).await?,
            None => check_running(global).await?,
        };
        let rows: Vec<Row> = findings.iter().map(row).collect();
        ignore_closed_pipe(global.output().print(Shape::Many, &COLUMNS, &rows))?;
        if findings.iter().any(|finding| finding.fix.is_some()) { Err(Failure::Unhealthy) } else { Ok(()) }
    }
}

fn row(finding: &Finding) -> Row {
    let state = if finding.fix.is_some() { "wrong" } else { "ok" };
    let Finding { check, subject, found, fix, is_open } = finding;
    // Scripts know only the two released states.
    let shown_state = if *is_open { "open" } else { state };
    let fix = fix.clone().unwrap_or_default();
    Row {
        id: format!("{check} {subject}").trim().to_owned(),
        json: json!({ "check": check, "of": subject, "state": state, "found": found, "cure": fix }),
        cells: vec![(*check).into(), subject.clone(), shown_state.into(), found.clone(), fix],
    }
}

async fn check_running(global: &GlobalOptions) -> Result<Vec<Finding>, Failure> {
    let client = global.connect.client().await?;
    let status = match members::status(&global.connect, &client).await {
        Err(Failure::Cluster(ClientError::Refused(error))) if error.reason == Reason::PermissionDenied => {
            return check_scope(&client).await;
        }
        status => global.connect.prefer_view_with_leader(status?).await,
    };
    let mut findings = check_cluster(&status);
    if !status.nodes.is_empty() {
        findings.push(headroom::check_voters(&status.nodes));
    }
    let state = async {
        if status.leader_id.is_empty() {
            return Ok((Vec::new(), None));
        }
        check_state(&client, status.time.map_or(0, |time| time.seconds)).await
    };
    let ((of_members, local_alarms), of_state) =
        tokio::join!(members::findings(&global.connect, &status), state);
    findings.extend(of_members);
    let cluster_alarms = match of_state {
        Ok((found, alarms)) => {
            findings.extend(found);
            alarms
        }
        // The other findings probably name the cause, so they must still be printed.
        Err(ClientError::NotDone(error)) => {
            let found = format!("cannot read the node groups and alarms: {error}");
            findings.push(Finding::failed("reads", "", found, "check the leader's disk and its connections"));
            None
        }
        Err(error) => return Err(error.into()),
    };
    let of_alarms = alarms::findings(&[vec![cluster_alarms], local_alarms].concat(), &findings);
    findings.extend(of_alarms);
    Ok(findings)
}

/// Checks what a token that is limited to some node groups or kinds may read.
async fn check_scope(client: &JobClient) -> Result<Vec<Finding>, Failure> {
    // Only the check of tokens needs the time, and this caller may not list them.
    let (findings, raised) = check_state(client, 0).await?;
    let note =
        Finding::passed("scope", "", "the JobTrackers were not checked; that needs a token without a scope");
    let of_alarms = alarms::findings(&[raised], &findings);
    Ok([vec![note], findings, of_alarms].concat())
}

/// Checks the replicated state. The reads are concurrent, so together they take at most one request timeout. `now` is in
/// seconds since 1970.
async fn check_state(client: &JobClient, now: i64) -> Result<(Vec<Finding>, RaisedAlarms), ClientError> {
    let consistency = pb::Consistency::Stale.into();
    let request = pb::ListNodeGroupsRequest { consistency, ..Default::default() };
    let groups = client.read(request, async |via, request| nodes(via).list_node_groups(request).await);
    let request = pb::ListGatesRequest { consistency, ..Default::default() };
    let gates = client.read(request, async |via, request| gates(via).list_gates(request).await);
    let call = async |via, request| AccessServiceClient::new(via).list_tokens(request).await;
    let tokens = client.read(pb::ListTokensRequest {}, call);
    let request = pb::ListAlarmsRequest { raised_only: true, ..Default::default() };
    let alarms =
        client.read(request, async |via, request| AlarmServiceClient::new(via).list_alarms(request).await);
    let call = async |via, request| schedules(via).list_problems(request).await;
    let jobs = client.read(pb::ListProblemsRequest::default(), call);
    let request = pb::ListPausesRequest { consistency, ..Default::default() };
    let pauses = client.read(request, async |via, request| nodes(via).list_pauses(request).await);
    let (groups, gates, tokens, alarms, jobs, pauses, lacks_history_limit) =
        tokio::join!(groups, gates, tokens, alarms, jobs, pauses, super::limits::lacks_history_limit(client));
    let alarms = alarms?.alarms;

    let listed = jobs.as_ref().map_or(&[][..], |listed| &listed.problems[..]);
    let pauses = pauses::findings(pauses, groups.as_ref().map_or(&[], |listed| &listed.node_groups[..]));
    let mut findings: Vec<Finding> = match groups {
        // A token with a scope may not list all node groups.
        Err(ClientError::Refused(error)) if error.reason == Reason::PermissionDenied => {
            problems::unserved_groups(listed)
        }
        groups => {
            let groups = groups?.node_groups;
            groups
                .iter()
                .map(|group| check_group(group, listed))
                .chain(headroom::check_groups(groups.len()))
                .collect()
        }
    };
    findings.extend(pauses);
    findings.extend(problems::findings(jobs));
    findings.extend(gates.ok().and_then(|listed| headroom::check_gates(&listed.gates)));
    // A missing limit is no failure, because the exit status of a healthy cluster must not change with an upgrade.
    if lacks_history_limit.unwrap_or(false) {
        findings.push(Finding::passed("history", "", super::limits::NO_HISTORY_LIMIT));
    }
    // Only admins may list tokens. Other callers see the alarm.
    if let Ok(listed) = tokens {
        findings.extend(listed.tokens.iter().filter_map(|token| check_token(token, now)));
    }
    Ok((findings, Some(alarms)))
}

fn check_cluster(status: &pb::StatusResponse) -> Vec<Finding> {
    let leader = status.nodes.iter().find(|node| node.node_id == status.leader_id);
    let mut findings = vec![match leader {
        Some(leader) => {
            Finding::passed("leader", "", format!("{} is the leader in term {}", leader.name, status.term))
        }
        None if status.cluster_id.is_empty() => {
            let fix = "this JobTracker is not part of a cluster; pass a member to --addr, or run `raftsman cluster init`";
            Finding::failed("leader", "", "no leader is known", fix)
        }
        None => {
            let fix = "restart the unreachable nodes; if their disks are lost, see `raftsman help backup`";
            Finding::failed("leader", "", "no leader is known", fix)
        }
    }];
    for node in &status.nodes {
        findings.push(match node.health() {
            _ if node.disk_stalled_for.is_some() => Finding::failed(
                "node",
                &node.name,
                &node.note,
                "check its disk and the kernel log; if the disk does not recover, run `raftsman cluster replace`",
            ),
            pb::NodeHealth::Up if node.loop_stalled_for.is_some() => {
                Finding::failed("node", &node.name, &node.note, "check its log, and restart it")
            }
            pb::NodeHealth::Up if node.behind_for.is_some() => {
                Finding::failed("node", &node.name, &node.note, "check its CPU, disk and network")
            }
            pb::NodeHealth::Up => Finding::subject(
                node.lag <= LAG_MAX,
                "node",
                &node.name,
                format!("up, {} behind", counted(node.lag, "entry", "entries")),
                "check its CPU, disk and network",
            ),
            _ if node.repairing => Finding::failed(
                "node",
                &node.name,
                &node.note,
                "check its disk, and keep a majority of the other nodes running until the repair is finished",
            ),
            _ => Finding::failed(
                "node",
                &node.name,
                if node.note.is_empty() { "unreachable" } else { &node.note },
                "start the node, or check its network and disk; if it is lost and a majority works, run `raftsman cluster replace`",
            ),
        });
    }
    let builds = builds::describe(&status.nodes);
    findings.push(Finding::subject(
        builds.len() <= 1,
        "releases",
        "",
        builds.join("; "),
        "complete the upgrade, or roll it back",
    ));
    findings.extend(builds::unfinished_upgrade(status).map(|found| Finding::open("upgrade", found)));
    findings
}

/// Checks a node's metrics for disk, backup, clock and certificate problems.
fn check_node(name: &str, metrics: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let (Some(free), Some(size)) =
        (max_sample(metrics, "raftsman_disk_free_bytes"), max_sample(metrics, "raftsman_disk_size_bytes"))
    {
        let part = free / size.max(1.0);
        let is_low = max_sample(metrics, "raftsman_disk_low").is_some_and(|low| low > 0.0);
        let found = format!("{:.0} % free", part * 100.0);
        findings.push(Finding::subject(part >= DISK_FREE_MIN && !is_low, "disk", name, found, DISK_FIX));
    }
    findings.extend(check_backups(name, metrics));
    if max_sample(metrics, "raftsman_disk_files_missing").is_some_and(|missing| missing > 0.0) {
        let fix = "run `raftsman snapshot save` now, and then restart one node at a time";
        findings.push(Finding::failed("data", name, "database files have been deleted", fix));
    } else if max_sample(metrics, "raftsman_disk_damage_found").is_some_and(|found| found > 0.0) {
        let found =
            "the node found damaged or deleted files and has been repaired; check its disk and its log";
        findings.push(Finding::passed("data", name, found));
    }
    let skew = max_sample(metrics, "raftsman_clock_skew_seconds").unwrap_or_default();
    let stalled = max_sample(metrics, "raftsman_time_stands_seconds").unwrap_or_default();
    let found = match stalled > 0.0 {
        true => format!("cluster time is stalled for {stalled:.0} s"),
        false => format!("clock skew is at most {skew:.3} s"),
    };
    let is_ok = skew <= CLOCK_SKEW_MAX && stalled <= 0.0;
    findings.push(Finding::subject(
        is_ok,
        "clocks",
        name,
        found,
        "synchronize the clock of every host with NTP",
    ));
    let days = max_sample(metrics, "raftsman_certificate_days");
    if max_sample(metrics, "raftsman_certificate_untrusted").is_some_and(|untrusted| untrusted > 0.0) {
        let found = "its certificate is not issued by a CA in its tls.ca_file or tls.peer_ca_file";
        let fix = "add the issuer to that file, or use a certificate from the cluster's CA: `raftsman help security`";
        findings.push(Finding::failed("certificate", name, found, fix));
    } else if days.is_some_and(|days| days < 1.0) {
        // The metric is 0 for every invalid certificate.
        let found = "its certificate expires within a day or is not valid now";
        let fix = "check its dates and its issuer, and renew it: `raftsman help security`";
        findings.push(Finding::failed("certificate", name, found, fix));
    } else if let Some(days) = days {
        let (found, fix) =
            (format!("its certificate expires in {days:.0} days"), "renew it: `raftsman help security`");
        findings.push(Finding::subject(days >= CERTIFICATE_DAYS_MIN, "certificate", name, found, fix));
    }
    if max_sample(metrics, "raftsman_certificate_error").is_some_and(|error| error > 0.0) {
        let found = "its TLS files cannot be loaded, or its peers would reject them";
        let fix = "fix them before it restarts; its log and `raftsman config validate` give the reason";
        findings.push(Finding::failed("TLS files", name, found, fix));
    }
    findings
}

/// Reports failed backups. Past failures need no action if the newest backup is recent.
fn check_backups(name: &str, metrics: &str) -> Option<Finding> {
    let count = |outcome| max_sample(metrics, &format!("raftsman_backups_total{{outcome=\"{outcome}\"}}"));
    let failed = count("failed").filter(|failed| *failed > 0.0)?;
    let succeeded = count("success").unwrap_or_default();
    let found = format!("scheduled backups since it started: {failed} failed, {succeeded} succeeded");
    let fix = "check its backup.dir; its log gives the reason";
    let is_stale = max_sample(metrics, "raftsman_backup_age_seconds")
        > max_sample(metrics, "raftsman_backup_age_max_seconds");
    Some(Finding::subject(succeeded > 0.0 && !is_stale, "backups", name, found, fix))
}

/// Returns the largest absolute value among the samples of a metric.
fn max_sample(metrics: &str, name: &str) -> Option<f64> {
    let samples = metrics.lines().filter_map(|channel| {
        let rest = channel.strip_prefix(name)?;
        let is_match = rest.starts_with([' ', '{']);
        is_match.then(|| rest.rsplit(' ').next()?.parse::<f64>().ok()).flatten()
    });
    samples.map(f64::abs).reduce(f64::max)
}

fn check_group(group: &pb::NodeGroup, problems: &[pb::Problem]) -> Finding {
    let ready = group.counts.as_ref().map_or(0, |counts| counts.ready);
    let found = format!(
        "{} online, {} ready",
        counted(group.tasktrackers_online, "TaskTracker is", "TaskTrackers are"),
        counted(ready, "run is", "runs are")
    );
    let is_served = ready == 0 || group.tasktrackers_online > 0 || group.paused.is_some();
    let starts_worker =
        |advice: &pb::Advice| advice.code == "start_tasktracker" && advice.node_group == group.name;
    let problem = problems.iter().find(|problem| problem.advice.as_ref().is_some_and(starts_worker));
    let fix =
        problem.map_or("start a TaskTracker: `raftsman tasktracker run --help`", |problem| &problem.remedy);
    pauses::with_pause(Finding::subject(is_served, "node group", &group.name, found, fix), group)
}

/// A finding for a token that has been used and is about to expire. `now` is in seconds since 1970.
fn check_token(token: &pb::Token, now: i64) -> Option<Finding> {
    let expires = token.expire_time.filter(|_| token.last_use_time.is_some())?;
    let subcommand = if expires.seconds > now { "expires" } else { "expired" };
    let found = format!("token {} {subcommand} at {}", token.name, read_timestamp(expires).ok()?);
    let fix =
        format!("create a new token, distribute it, then run `raftsman auth revoke {}`", token.token_id);
    let is_near = TOKEN_SECONDS_LEFT.contains(&(expires.seconds - now));
    is_near.then(|| Finding::failed("token", &token.token_id, found, fix))
}

async fn check_stopped(dir: &Path) -> Result<Vec<Finding>, Failure> {
    match check_data_dir(dir).await {
        Ok(found) => Ok(check_data(&found)),
        Err(DataDirCheckError::Damaged(error)) => {
            Ok(vec![Finding::failed("data", "", error.to_string(), DAMAGE_FIX)])
        }
        Err(error @ DataDirCheckError::Directory(_)) => Err(Failure::Conflict(error.to_string())),
    }
}

fn check_data(found: &DataDirReport) -> Vec<Finding> {
    let cluster = if found.cluster_id.is_empty() { "not initialized" } else { &found.cluster_id };
    let log = found.log.map_or("no entries".to_owned(), |(first, last)| format!("entries {first} to {last}"));
    let mut findings = vec![
        Finding::passed("data", "", format!("node {}, cluster {cluster}", found.node_id)),
        Finding::passed(
            "format",
            "",
            format!("feature level {}, supported by this release", found.feature_level),
        ),
        Finding::passed("log", "", format!("{log}, none missing or damaged")),
        Finding::passed(
            "digest",
            "",
            format!("{} after entry {}, at {}", found.digest, found.index, found.time),
        ),
        Finding::subject(
            found.disk.free_percent() >= 15,
            "disk",
            "",
            format!("{} % free", found.disk.free_percent()),
            DISK_FIX,
        ),
    ];
    findings.extend(found.damage.iter().map(|damage| Finding::failed("data", "", damage, DAMAGE_FIX)));
    if found.violations.is_empty() {
        findings.push(Finding::passed("tables", "", "no inconsistencies"));
    }
    let fix = "replace this node (see `raftsman help operations`) and report this as a bug";
    let listed = found.violations.iter().take(VIOLATIONS_MAX);
    findings.extend(listed.map(|violation| Finding::failed("tables", "", violation, fix)));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn shown(findings: &[Finding]) -> String {
        let channel = |finding: &Finding| row(finding).cells[..4].join(" | ");
        findings.iter().map(channel).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn failed_backups_are_reported() {
        let is_wrong = |(failed, succeeded, age): (u32, u32, u32)| {
            let metrics = format!(
                "raftsman_backups_total{{outcome=\"failed\"}} {failed}\n\
                 raftsman_backups_total{{outcome=\"success\"}} {succeeded}\n\
                 raftsman_backup_age_seconds {age}\nraftsman_backup_age_max_seconds 60\n"
            );
            let finding = check_node("n1", &metrics).into_iter().find(|finding| finding.check == "backups");
            finding.map(|finding| finding.fix.is_some())
        };
        assert_eq!(
            [(0, 0, 1), (0, 3, 1), (2, 0, 1), (2, 3, 1), (2, 3, 61)].map(is_wrong),
            [None, None, Some(true), Some(false), Some(true)]
        );
    }

    #[test]
    fn disk_advice_names_the_setting_instead_of_its_default() {
        let findings = check_node("n1", "raftsman_disk_free_bytes 14\nraftsman_disk_size_bytes 100\n");
        let fix = findings[0].fix.as_ref().unwrap();
        assert!(fix.contains("limits.disk_free_min_percent") && !fix.contains('%'), "{fix}");
    }

    #[test]
    fn stalled_disk_is_named_with_its_node() {
        let node = pb::ClusterNode {
            name: "n1".into(),
            health: pb::NodeHealth::Up.into(),
            disk_stalled_for: Some(prost_types::Duration { seconds: 9, nanos: 0 }),
            note: "its disk has been stalled for 9.0 s".into(),
            ..Default::default()
        };
        let findings = check_cluster(&pb::StatusResponse { nodes: vec![node], ..Default::default() });
        assert_eq!(shown(&findings[1..2]), "node | n1 | wrong | its disk has been stalled for 9.0 s");
    }

    #[test]
    fn unfinished_upgrade_is_open_and_does_not_fail() {
        let upgrade_at = |feature_level| {
            let nodes = vec![pb::ClusterNode { feature_level_max: 20, ..Default::default() }];
            let findings = check_cluster(&pb::StatusResponse { feature_level, nodes, ..Default::default() });
            findings.into_iter().find(|finding| finding.check == "upgrade")
        };
        let finding = upgrade_at(19).expect("the cluster is below the level of its nodes");
        assert!(finding.is_open && finding.fix.is_none(), "{finding:?}");
        assert!(finding.found.contains("is at 19; run `raftsman cluster finish-upgrade`"), "{finding:?}");
        assert_eq!(upgrade_at(20), None);
    }

    #[test]
    fn findings_distinguish_passed_and_failed_checks() {
        let node = |name: &str, health: pb::NodeHealth, lag, version: &str| pb::ClusterNode {
            node_id: name.into(),
            name: name.into(),
            health: health.into(),
            lag,
            feature_level_max: 20,
            version: version.into(),
            ..Default::default()
        };
        let status = pb::StatusResponse {
            leader_id: "n1".into(),
            term: 3,
            nodes: vec![
                node("n1", pb::NodeHealth::Up, 0, "0.1.0"),
                node("n2", pb::NodeHealth::Up, 20_000, "0.2.0"),
                node("n3", pb::NodeHealth::Down, 0, ""),
            ],
            ..Default::default()
        };
        let metrics = "# TYPE raftsman_disk_free_bytes gauge\nraftsman_disk_free_bytes 12\nraftsman_disk_size_bytes 100\n\
                       raftsman_clock_skew_seconds{peer=\"n2\"} -1.5\nraftsman_clock_skew_seconds{peer=\"n3\"} 0.1\n\
                       raftsman_certificate_days 13\n";
        let group = pb::NodeGroup {
            name: "trade".into(),
            counts: Some(pb::JobCounts { ready: 5, ..Default::default() }),
            ..Default::default()
        };
        let findings =
            [check_cluster(&status), check_node("n1", metrics), vec![check_group(&group, &[])]].concat();
        expect_test::expect![[r#"
            leader |  | ok | n1 is the leader in term 3
            node | n1 | ok | up, 0 entries behind
            node | n2 | wrong | up, 20000 entries behind
            node | n3 | wrong | unreachable
            releases |  | wrong | 0.1.0 (commit not reported, feature level 20) on n1; 0.2.0 (commit not reported, feature level 20) on n2
            disk | n1 | wrong | 12 % free
            clocks | n1 | wrong | clock skew is at most 1.500 s
            certificate | n1 | wrong | its certificate expires in 13 days
            node group | trade | wrong | 0 TaskTrackers are online, 5 runs are ready"#]]
        .assert_eq(&shown(&findings));
        assert!(findings.iter().all(|finding| finding.fix.as_ref().is_none_or(|fix| !fix.is_empty())));
        let leaderless = check_cluster(&pb::StatusResponse::default());
        assert_eq!(shown(&leaderless[..1]), "leader |  | wrong | no leader is known");
    }
}
