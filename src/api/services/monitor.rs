//! `MonitorService`: time series, current queue statistics, process information, slow entries and log levels.

use std::time::Duration;

use raftsman_domain::{FieldError, Identity, Millis, NodeGroup, Timestamp};
use raftsman_jobtracker::leader::{SlowEntries, SlowEntry};
use raftsman_jobtracker::{JobTracker, NodeGroupStatus, group_statuses};
use raftsman_platform::ProcessInfo;
use raftsman_protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman_protocol::pb::monitor_service_server::MonitorService;
use raftsman_protocol::{Reason, RpcError, duration, pb, read_duration, read_timestamp, timestamp};
use raftsman_raft::{Member, Role};
use raftsman_state_machine::schema::stats::{Histogram, MINUTE, TrackerStats};
use raftsman_state_machine::views::time_series::{SeriesQuery, SeriesReader, SeriesSubject};
use raftsman_state_machine::{Rows, StateMachine, TrackerView};
use tonic::{Request, Response, Status};

use super::log_level;
use crate::auth::middleware;
use crate::common::handler_support::{invalid_argument, linearize, read_rows, storage_error};
use crate::forwarding::leader_location::not_leader;
use crate::forwarding::peer_calls;

/// The default time range of a query, as in LTS's charts.
const TIME_RANGE_DEFAULT: Millis = Millis::from_secs(3 * 3600);
/// The timeout of a request for another JobTracker's process information.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// How many minutes back to search for a TaskTracker's newest sample.
const SAMPLE_MINUTES: u64 = 10;

pub(crate) struct MonitorHandler(pub(crate) JobTracker);

impl MonitorService for MonitorHandler {
    async fn query_series(
        &self,
        request: Request<pb::QuerySeriesRequest>,
    ) -> Result<Response<pb::QuerySeriesResponse>, Status> {
        let request = request.into_inner();
        if request.scope() == pb::SeriesScope::Jobtracker {
            middleware::check_unscoped(&self.0)?;
        }
        let query = query(&request, self.0.now()).map_err(|error| invalid_argument(vec![error]))?;
        let read = |rows: &Rows<'_>, ()| {
            let mut reading = SeriesReader::new(query);
            while reading.read(rows)? {}
            Ok(reading)
        };
        let (reading, mark) = read_rows(&self.0, request.consistency, |_| (), read).await?;
        let series = reading.points().into_iter().map(|(series, points)| pb::Series {
            name: series.name.into(),
            unit: series.unit.into(),
            points: points.into_iter().map(point).collect(),
        });
        Ok(Response::new(pb::QuerySeriesResponse { series: series.collect(), read: mark }))
    }

    async fn list_group_stats(
        &self,
        request: Request<pb::ListGroupStatsRequest>,
    ) -> Result<Response<pb::ListGroupStatsResponse>, Status> {
        let request = request.into_inner();
        let note = |machine: &StateMachine| machine.tables().queue_heads();
        let (groups, mark) = read_rows(&self.0, request.consistency, note, group_statuses).await?;
        let now = self.0.now();
        let groups = groups.into_iter().map(|(name, group)| group_stats(&name, &group, now));
        let wanted =
            |group: &pb::GroupStats| request.node_group.is_empty() || group.node_group == request.node_group;
        Ok(Response::new(pb::ListGroupStatsResponse { groups: groups.filter(wanted).collect(), read: mark }))
    }

    async fn get_process(
        &self,
        request: Request<pb::GetProcessRequest>,
    ) -> Result<Response<pb::GetProcessResponse>, Status> {
        let name = request.get_ref().identity.as_str();
        let process = if name.is_empty() || name == self.0.name() {
            middleware::check_unscoped(&self.0)?;
            self.own_process()?
        } else if let Some(member) = self.member(name) {
            middleware::check_unscoped(&self.0)?;
            return process_from_peer(&self.0, &member, &request).await;
        } else if let Some(reported) = self.process_from_leader(&request).await {
            return Ok(reported);
        } else {
            self.tasktracker(request.get_ref()).await?
        };
        Ok(Response::new(pb::GetProcessResponse { process: Some(process) }))
    }

    async fn list_slow_entries(
        &self,
        request: Request<pb::ListSlowEntriesRequest>,
    ) -> Result<Response<pb::ListSlowEntriesResponse>, Status> {
        let last = request.get_ref().last.map(read_duration).transpose();
        let last = last
            .map_err(|problem| invalid_argument(vec![FieldError::new("last", problem)]))?
            .unwrap_or(SlowEntries::RETENTION);
        let from_leader = peer_calls::from_leader(&self.0, &request, |leader, request| async move {
            MonitorServiceClient::new(leader).list_slow_entries(request).await
        });
        if let Some(reported) = from_leader.await {
            return Ok(reported);
        }
        if self.0.leader().is_none() {
            return Err(not_leader("only the leader tracks slow entries, and it is not reachable; retry"));
        }
        let entries = self.0.slow_entries().since(self.0.now() - last).iter().map(slow_entry).collect();
        Ok(Response::new(pb::ListSlowEntriesResponse { jobtracker: self.0.name().to_owned(), entries }))
    }

    async fn get_log_level(
        &self,
        request: Request<pb::GetLogLevelRequest>,
    ) -> Result<Response<pb::GetLogLevelResponse>, Status> {
        log_level::get(&self.0, request).await.map(Response::new)
    }

    async fn set_log_level(
        &self,
        request: Request<pb::SetLogLevelRequest>,
    ) -> Result<Response<pb::SetLogLevelResponse>, Status> {
        log_level::set(&self.0, request).await.map(Response::new)
    }
}

impl MonitorHandler {
    async fn process_from_leader(
        &self,
        request: &Request<pb::GetProcessRequest>,
    ) -> Option<Response<pb::GetProcessResponse>> {
        peer_calls::from_leader(&self.0, request, |leader, request| async move {
            MonitorServiceClient::new(leader).get_process(request).await
        })
        .await
    }

    fn own_process(&self) -> Result<pb::ProcessInfo, Status> {
        let process = self.0.process().ok_or_else(|| node_not_found(self.0.name()))?;
        let (metrics, disk) = (self.0.raft().metrics(), self.0.disk_usage());
        Ok(pb::ProcessInfo {
            identity: self.0.name().to_owned(),
            r#type: "jobtracker".into(),
            memtable_bytes: disk.memtable_bytes,
            block_cache_bytes: disk.block_cache_bytes,
            sst_bytes: disk.sst_bytes,
            pending_compaction_bytes: disk.pending_compaction_bytes,
            raft_role: match metrics.role {
                Role::Leader => "leader",
                Role::Learner => "learner",
                Role::Follower | Role::Candidate | Role::Stopped => "follower",
            }
            .into(),
            raft_term: metrics.term,
            raft_last_log_index: metrics.last_log_index,
            raft_applied_index: metrics.applied_index,
            ..process_info(&process)
        })
    }

    /// Finds another JobTracker by name.
    fn member(&self, name: &str) -> Option<Member> {
        let metrics = self.0.raft().metrics();
        let mut members = metrics.voters.into_iter().chain(metrics.learners);
        members.find(|member| member.node.name == name && member.id != metrics.id)
    }

    async fn tasktracker(&self, request: &pb::GetProcessRequest) -> Result<pb::ProcessInfo, Status> {
        linearize(&self.0).await?;
        let is_match = |view: &TrackerView| {
            view.identity.as_str() == request.identity
                && (request.node_group.is_empty() || view.node_group.as_str() == request.node_group)
        };
        let find = |rows: &Rows<'_>, busy| {
            let mut views = rows.trackers(&busy)?.into_iter().filter(is_match);
            let Some(view) = views.next() else { return Ok(None) };
            let sample = rows.newest_sample(&view.node_group, &view.identity, SAMPLE_MINUTES)?;
            Ok(Some((view, sample)))
        };
        let found = self.0.read_rows(|machine| machine.tables().load_snapshot(), find).await;
        let (view, sample) =
            found.map_err(|error| storage_error(&error))?.ok_or_else(|| node_not_found(&request.identity))?;
        let details = self.0.tasktracker_info().get(&view.node_group, &view.identity).unwrap_or_default();
        let (version, host, pid) = (details.version, details.host, details.pid);
        Ok(pb::ProcessInfo { version, host, pid, ..tracker_info(&view, sample) })
    }
}

fn node_not_found(name: &str) -> Status {
    RpcError::not_applied(
        Reason::NodeNotFound,
        format!("no JobTracker or TaskTracker is named {name:?}; check the name with `raftsman node list`"),
    )
    .into()
}

/// Asks `member` for its process information. The request is not forwarded again.
async fn process_from_peer(
    tracker: &JobTracker,
    member: &Member,
    request: &Request<pb::GetProcessRequest>,
) -> Result<Response<pb::GetProcessResponse>, Status> {
    let unreachable = |problem: String| {
        let text = format!(
            "JobTracker {} is not reachable: {problem}; check `raftsman cluster status`",
            member.node.name
        );
        Status::from(RpcError::not_applied(Reason::NodeNotFound, text))
    };
    let call = async {
        let channel = peer_calls::connect(tracker, &member.node.client_addr).await;
        let channel = channel.map_err(|error| unreachable(error.to_string()))?;
        // The forwarded request names no node, so two nodes that disagree about names cannot forward it in a
        // loop.
        let itself = peer_calls::forwarded_request(peer_calls::with_message(
            request,
            pb::GetProcessRequest::default(),
        ));
        let response = MonitorServiceClient::new(channel).get_process(itself).await?;
        let name = &request.get_ref().identity;
        let is_match = response.get_ref().process.as_ref().is_some_and(|it| it.identity == *name);
        if is_match {
            Ok(response)
        } else {
            Err(unreachable("a different JobTracker is listening at its address".into()))
        }
    };
    tokio::time::timeout(PEER_TIMEOUT, call).await.map_err(|_| unreachable("the request timed out".into()))?
}

fn query(request: &pb::QuerySeriesRequest, now: Timestamp) -> Result<SeriesQuery, FieldError> {
    let of = match request.scope() {
        pb::SeriesScope::Unspecified | pb::SeriesScope::NodeGroup => SeriesSubject::NodeGroup,
        pb::SeriesScope::Tasktracker => SeriesSubject::TaskTracker,
        pb::SeriesScope::Jobtracker => SeriesSubject::JobTracker,
    };
    let time = |field: &'static str, at: Option<prost_types::Timestamp>| {
        at.map(read_timestamp).transpose().map_err(|problem| FieldError::new(field, problem))
    };
    let to = time("to_time", request.to_time)?.unwrap_or(now);
    let from = time("from_time", request.from_time)?.unwrap_or(to - TIME_RANGE_DEFAULT);
    let step =
        request.step.map(read_duration).transpose().map_err(|problem| FieldError::new("step", problem))?;
    let mut query = SeriesQuery::new(of, from, to, step.unwrap_or(MINUTE))?.only(&request.names)?;
    if !request.node_group.is_empty() {
        query.node_group = Some(NodeGroup::new(request.node_group.as_str())?);
    }
    if !request.identity.is_empty() {
        query.identity = Some(Identity::new(request.identity.as_str())?);
    }
    Ok(query)
}

fn slow_entry(entry: &SlowEntry) -> pb::SlowEntry {
    let exact = |took: Duration| prost_types::Duration::try_from(took).ok();
    let parts = &entry.parts;
    pb::SlowEntry {
        time: Some(timestamp(entry.at)),
        index: entry.index,
        commands: entry.commands as u64,
        took: exact(entry.took),
        longest: parts.longest().into(),
        queue: exact(parts.queue),
        disk: exact(parts.disk),
        peers: exact(parts.peers),
        room: exact(parts.buffer_wait),
        apply: exact(parts.apply),
        answer: exact(parts.respond),
    }
}

fn point((at, value): (Timestamp, u64)) -> pb::SeriesPoint {
    pb::SeriesPoint { time: Some(timestamp(at)), value }
}

fn group_stats(name: &NodeGroup, group: &NodeGroupStatus, now: Timestamp) -> pb::GroupStats {
    let (depth, counts, last) = (&group.depth, &group.counts, &group.last_minute);
    pb::GroupStats {
        node_group: name.to_string(),
        waiting: depth.waiting,
        ready: depth.ready,
        executing: depth.executing,
        oldest_ready: depth.ready_since.map(|since| duration(now.since(since))),
        received: counts.submitted,
        pushed: counts.dispatched,
        exe_success: counts.exe_success,
        exe_failed: counts.exe_failed,
        exe_later: counts.exe_later,
        exe_exception: counts.exe_exception,
        fixed: counts.reclaimed,
        dead: counts.dead,
        wait: quantiles(&last.wait),
        run: quantiles(&last.run),
        cron_lateness: quantiles(&last.cron_lateness),
    }
}

fn quantiles(durations: &Histogram) -> Option<pb::Quantiles> {
    let quantile = |percent| durations.quantile(percent).map(duration);
    (!durations.is_empty()).then(|| pb::Quantiles {
        count: durations.count(),
        p50: quantile(50),
        p90: quantile(90),
        p99: quantile(99),
    })
}

fn process_info(process: &ProcessInfo) -> pb::ProcessInfo {
    let machine = &process.machine;
    pb::ProcessInfo {
        time: Some(timestamp(process.at)),
        version: process.version.into(),
        host: process.host.clone(),
        uptime: Some(duration(process.uptime.into())),
        pid: process.pid,
        memory_bytes: process.memory_bytes,
        memory_peak_bytes: process.memory_peak_bytes,
        cpu: Some(duration(process.cpu.into())),
        cpu_cores: process.cpu_cores,
        threads: process.threads,
        tasks: process.tasks,
        open_files: process.open_files,
        open_files_max: process.open_files_max,
        machine_processors: machine.processors,
        machine_cpu_busy: machine.cpu_busy,
        machine_memory_bytes: machine.memory_bytes,
        machine_memory_available_bytes: machine.memory_available_bytes,
        machine_load: machine.load.to_vec(),
        ..pb::ProcessInfo::default()
    }
}

/// Describes a TaskTracker from its newest sample. Without a sample, only its identity and slots are filled
/// in.
fn tracker_info(view: &TrackerView, sample: Option<(Timestamp, TrackerStats)>) -> pb::ProcessInfo {
    let base = pb::ProcessInfo {
        identity: view.identity.to_string(),
        r#type: "tasktracker".into(),
        node_group: view.node_group.to_string(),
        slots: view.row.slots().into(),
        running: view.executing as u64,
        ..pb::ProcessInfo::default()
    };
    let Some((minute, reported)) = sample else { return base };
    pb::ProcessInfo {
        time: Some(timestamp(minute + MINUTE)),
        memory_bytes: reported.process.memory_bytes,
        cpu: Some(duration(reported.process.cpu)),
        cpu_cores: reported.process.cpu.get() as f64 / MINUTE.get() as f64,
        threads: reported.process.threads,
        tasks: reported.process.tasks,
        open_files: reported.process.open_files,
        fail_store_bytes: reported.fail_store_bytes,
        ..base
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_has_defaults_and_names_invalid_fields() {
        let now = Timestamp::from_millis(7 * 3_600_000);
        let parse = |request: pb::QuerySeriesRequest| query(&request, now);
        let plain = parse(pb::QuerySeriesRequest::default()).expect("the defaults are valid");
        assert_eq!(
            (plain.subject, plain.series.first().map(|series| series.name)),
            (SeriesSubject::NodeGroup, Some("receiveJobNum"))
        );
        let names = vec!["memorybytes".to_owned()];
        let scope = pb::SeriesScope::Tasktracker.into();
        let reported = parse(pb::QuerySeriesRequest { scope, names: names.clone(), ..Default::default() });
        assert_eq!(reported.expect("names are case-insensitive").series[0].name, "memoryBytes");
        let error = parse(pb::QuerySeriesRequest { names, ..Default::default() })
            .expect_err("the series belongs to another scope");
        assert_eq!(error.field, "names");
        let step = Some(duration(Millis::new(1500)));
        assert_eq!(
            parse(pb::QuerySeriesRequest { step, ..Default::default() })
                .expect_err("the step is not a whole number of minutes")
                .field,
            "step"
        );
    }
}
