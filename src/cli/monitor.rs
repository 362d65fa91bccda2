//! `raftsman monitor`: shows current queue statistics, per-minute time series and the slowest log entries.

use clap::builder::ArgPredicate;
use clap::{Subcommand, ValueEnum};
use raftsman_client::JobClient;
use raftsman_domain::{Millis, Timestamp};
use raftsman_protocol::{duration, pb, timestamp};

use super::GlobalOptions;
use super::common::connect::{monitor, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject};
use super::common::output::{Column, Row, Shape, column};
use super::common::time_args::parse_timestamp;

/// The maximum number of bars in a sparkline.
const SPARKLINE_BARS_MAX: usize = 60;
/// The bars of a sparkline, from zero to the maximum of the series.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// The series with the unit `count` that are gauges, so that their sum has no meaning.
const COUNT_GAUGES: [&str; 9] =
    ["waiting", "ready", "executing", "running", "slots", "threads", "tasks", "openFiles", "applyLag"];
/// The series with another unit that are counters.
const TIME_COUNTERS: [&str; 2] = ["totalRunningTime", "cpuTime"];

/// Show queue statistics, time series and slow operations
#[derive(Debug, clap::Args)]
pub(super) struct MonitorCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Show each node group's queue sizes, counters and latency percentiles for the last minute
    ///
    /// Examples:
    ///   raftsman monitor show
    ///   raftsman monitor show -g trade -o json
    #[command(verbatim_doc_comment)]
    Show {
        /// Only this node group
        #[arg(short = 'g', long, value_name = "GROUP")]
        node_group: Option<String>,
    },
    /// Show per-minute time series
    ///
    /// Counters are summed per step, queue sizes and memory show their maximum, and latencies are
    /// percentiles. Series are retained for 3 days and survive leader changes. See
    /// `raftsman help metrics` for their names.
    ///
    /// Examples:
    ///   raftsman monitor series -g trade
    ///   raftsman monitor series receiveJobNum pushJobNum --last 24h --step 10m -o json
    ///   raftsman monitor series --scope tasktracker --identity w1 --last 1h
    #[command(verbatim_doc_comment)]
    Series(Series),
    /// Show the slowest recent log entries with a latency breakdown
    ///
    /// Requests from clients and TaskTrackers become entries in the replicated log, and a job
    /// starts when its entry is applied. The leader records timings since its election, for up to
    /// an hour. TOOK is the total in milliseconds, and these columns are its parts:
    ///
    ///   QUEUE    waiting for earlier entries that were in flight
    ///   DISK     writing the entry to the leader's disk
    ///   PEERS    replicating it to a majority (network and follower disks)
    ///   FLUSH    waiting for earlier changes to be flushed to the tables on disk
    ///   APPLY    applying it, including the entries before it
    ///   RESPOND  sending responses and dispatching jobs
    ///
    /// Examples:
    ///   raftsman monitor slow
    ///   raftsman monitor slow --last 10m -o json
    #[command(verbatim_doc_comment)]
    Slow {
        /// How far back to look
        #[arg(long, default_value = "1h", value_name = "DURATION")]
        last: Millis,
        /// Maximum number of entries to show
        #[arg(long, default_value_t = 20, value_name = "N")]
        limit: usize,
    },
}

#[derive(Debug, clap::Args)]
struct Series {
    /// Series to show. Default: all
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Kind of object that the series describe
    #[arg(
        long = "scope",
        value_enum,
        ignore_case = true,
        default_value_t,
        default_value_if("identity", "", "group"),
        default_value_if("identity", ArgPredicate::IsPresent, "tasktracker"),
        value_name = "SCOPE"
    )]
    of: Scope,
    /// Only this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only this TaskTracker or JobTracker
    #[arg(long, value_name = "NAME")]
    identity: Option<String>,
    /// How far back to look
    #[arg(long, default_value = "3h", value_name = "DURATION", conflicts_with = "from")]
    last: Millis,
    /// Start time, instead of --last
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    from: Option<Timestamp>,
    /// End time. Default: now
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    to: Option<Timestamp>,
    /// Time covered by each point, in whole minutes
    #[arg(long, default_value = "1m", value_name = "DURATION")]
    step: Millis,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Scope {
    /// Node groups, as counted by the leader
    #[default]
    Group,
    /// TaskTrackers, as reported by themselves
    Tasktracker,
    /// JobTracker processes
    Jobtracker,
}

const GROUP_COLUMNS: [Column; 12] = [
    column("NODE_GROUP"),
    column("WAITING"),
    column("READY"),
    column("EXECUTING"),
    column("OLDEST_READY"),
    column("RECEIVED"),
    column("PUSHED"),
    column("SUCCESS"),
    column("RECLAIMED"),
    column("DEAD"),
    column("WAIT_P50/P99"),
    column("RUN_P50/P99"),
];

const SERIES_COLUMNS: [Column; 6] =
    [column("NAME"), column("UNIT"), column("SUM"), column("MAX"), column("LAST"), column("POINTS")];

const SLOW_COLUMNS: [Column; 10] = [
    column("TIME"),
    column("COMMANDS"),
    column("LONGEST"),
    column("TOOK"),
    column("QUEUE"),
    column("DISK"),
    column("PEERS"),
    column("FLUSH"),
    column("APPLY"),
    column("RESPOND"),
];

impl MonitorCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Show { node_group } => show(node_group.unwrap_or_default(), global).await,
            Subcommands::Series(series) => series.run(global).await,
            Subcommands::Slow { last, limit } => slow(last, limit, global).await,
        }
    }
}

async fn show(node_group: String, global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let request = pb::ListGroupStatsRequest { node_group, ..Default::default() };
    let call = async |via, request| monitor(via).list_group_stats(request).await;
    let response = client.read(request, call).await.map_err(Failure::from)?;
    let rows: Vec<_> = response.groups.iter().map(group_row).collect();
    Ok(global.output().print(Shape::Many, &GROUP_COLUMNS, &rows)?)
}

fn group_row(group: &pb::GroupStats) -> Row<JsonObject> {
    let span =
        |span: Option<prost_types::Duration>| span.map_or(String::new(), |it| json::millis(it).to_string());
    let pair = |of: &Option<pb::Quantiles>| {
        of.as_ref().map_or(String::new(), |of| format!("{}/{}", span(of.p50), span(of.p99)))
    };
    let failed = group.exe_failed + group.exe_later + group.exe_exception;
    Row {
        id: group.node_group.clone(),
        cells: vec![
            group.node_group.clone(),
            group.waiting.to_string(),
            group.ready.to_string(),
            group.executing.to_string(),
            span(group.oldest_ready),
            group.received.to_string(),
            group.pushed.to_string(),
            format!("{}/{}", group.exe_success, group.exe_success + failed),
            group.fixed.to_string(),
            group.dead.to_string(),
            pair(&group.wait),
            pair(&group.run),
        ],
        json: json::to_json(group),
    }
}

async fn slow(last: Millis, limit: usize, global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let request = pb::ListSlowEntriesRequest { last: Some(duration(last)) };
    let call = async |via, request| monitor(via).list_slow_entries(request).await;
    let response = client.read(request, call).await.map_err(Failure::from)?;
    let rows: Vec<_> = response.entries.iter().take(limit).map(slow_row).collect();
    Ok(global.output().print(Shape::Many, &SLOW_COLUMNS, &rows)?)
}

fn slow_row(entry: &pb::SlowEntry) -> Row<JsonObject> {
    let phases = [entry.took, entry.queue, entry.disk, entry.peers, entry.room, entry.apply, entry.answer];
    let longest = match entry.longest.as_str() {
        "room" => "FLUSH".to_owned(),
        "answer" => "RESPOND".to_owned(),
        phase => phase.to_uppercase(),
    };
    let mut cells = vec![json::time(entry.time), entry.commands.to_string(), longest];
    cells.extend(phases.map(|span| {
        let span = span.unwrap_or_default();
        format!("{:.1}", span.seconds as f64 * 1e3 + f64::from(span.nanos) / 1e6)
    }));
    Row { id: entry.index.to_string(), cells, json: json::to_json(entry) }
}

impl Series {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        let request = self.request()?;
        let client = global.connect.client().await?;
        let call = async |via, request| monitor(via).query_series(request).await;
        let response = client.read(request.clone(), call).await.map_err(Failure::from)?;
        if !request.identity.is_empty() && response.series.iter().all(|series| series.points.is_empty()) {
            check_node_exists(&client, &request).await?;
        }
        let rows: Vec<_> = response.series.iter().map(series_row).collect();
        Ok(global.output().print(Shape::Many, &SERIES_COLUMNS, &rows)?)
    }

    fn request(self) -> Result<pb::QuerySeriesRequest, Failure> {
        let identity = self.identity.unwrap_or_default();
        if self.of == Scope::Group && !identity.is_empty() {
            let problem = "does not apply to node groups; use --scope tasktracker or --scope jobtracker";
            return Err(Failure::usage("--identity", problem));
        }
        let scope = match self.of {
            Scope::Group => pb::SeriesScope::NodeGroup,
            Scope::Tasktracker => pb::SeriesScope::Tasktracker,
            Scope::Jobtracker => pb::SeriesScope::Jobtracker,
        };
        // Without --to, the range ends at the cluster's current time, but its start is computed from the
        // local clock.
        let to = self.to;
        let from = self.from.or(to.map(|to| to - self.last));
        let now = || raftsman_domain::Clock::wall(&raftsman_domain::SystemClock);
        let from = from.unwrap_or_else(|| now() - self.last);
        Ok(pb::QuerySeriesRequest {
            scope: scope.into(),
            names: self.names,
            node_group: self.node_group.unwrap_or_default(),
            identity,
            from_time: Some(timestamp(from)),
            to_time: to.map(timestamp),
            step: Some(duration(self.step)),
            ..Default::default()
        })
    }
}

/// Distinguishes a wrong name from a node that has no samples in the time range.
async fn check_node_exists(client: &JobClient, query: &pb::QuerySeriesRequest) -> CommandResult {
    let (node_type, type_name, node_group) = if query.scope() == pb::SeriesScope::Jobtracker {
        (pb::NodeType::Jobtracker, "JobTracker", "")
    } else {
        (pb::NodeType::Tasktracker, "TaskTracker", query.node_group.as_str())
    };
    let request = pb::ListNodesRequest {
        r#type: node_type.into(),
        node_group: node_group.to_owned(),
        identity: query.identity.clone(),
        ..Default::default()
    };
    let call = async |via, request| nodes(via).list_nodes(request).await;
    if !client.read(request, call).await.map_err(Failure::from)?.nodes.is_empty() {
        return Ok(());
    }
    let place = if node_group.is_empty() { String::new() } else { format!(" in node group {node_group}") };
    Err(Failure::NotFound(format!(
        "no {type_name}{place} is named {:?}, and that name has no samples in this time range; check the name \
         and --scope against `raftsman node list`",
        query.identity
    )))
}

fn series_row(series: &pb::Series) -> Row<JsonObject> {
    let values: Vec<u64> = series.points.iter().map(|point| point.value).collect();
    let name = series.name.as_str();
    let is_counter =
        if series.unit == "count" { !COUNT_GAUGES.contains(&name) } else { TIME_COUNTERS.contains(&name) };
    let sum = if is_counter { values.iter().sum::<u64>().to_string() } else { String::new() };
    let shown = |value: Option<&u64>| value.map_or(String::new(), u64::to_string);
    Row {
        id: series.name.clone(),
        cells: vec![
            series.name.clone(),
            series.unit.clone(),
            sum,
            shown(values.iter().max()),
            shown(values.last()),
            sparkline(&values),
        ],
        json: json::to_json(series),
    }
}

/// Draws a sparkline with one bar per point. If there are too many points, each bar shows the maximum of
/// several.
fn sparkline(values: &[u64]) -> String {
    let most = values.iter().max().copied().unwrap_or(0).max(1);
    let points_per_bar = values.len().div_ceil(SPARKLINE_BARS_MAX).max(1);
    let bar = |values: &[u64]| {
        let value = values.iter().max().copied().unwrap_or(0);
        let height = u128::from(value) * (BARS.len() as u128 - 1) / u128::from(most);
        BARS[usize::try_from(height).unwrap_or(0)]
    };
    values.chunks(points_per_bar).map(bar).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        series: Series,
    }

    /// Returns the scope that the arguments request, or `None` if they are rejected.
    fn scope(arguments: &[&str]) -> Option<pb::SeriesScope> {
        let parsed = Arguments::try_parse_from(["series"].iter().chain(arguments).copied()).unwrap();
        parsed.series.request().ok().map(|request| request.scope())
    }

    #[test]
    fn identity_is_never_ignored() {
        assert_eq!(scope(&[]), Some(pb::SeriesScope::NodeGroup));
        assert_eq!(scope(&["--identity", ""]), Some(pb::SeriesScope::NodeGroup));
        assert_eq!(scope(&["--identity", "w1"]), Some(pb::SeriesScope::Tasktracker));
        assert_eq!(scope(&["--identity", "n1", "--scope", "jobtracker"]), Some(pb::SeriesScope::Jobtracker));
        assert_eq!(scope(&["--identity", "w1", "--scope", "group"]), None);
    }

    #[test]
    fn only_counters_have_a_sum() {
        for (name, unit, sum) in [
            ("succeeded", "count", "5"),
            ("cpuTime", "ms", "5"),
            ("slots", "count", ""),
            ("runP50", "ms", ""),
        ] {
            let points = [2, 3].map(|value| pb::SeriesPoint { time: None, value }).to_vec();
            let series = pb::Series { name: name.to_owned(), unit: unit.to_owned(), points };
            assert_eq!(series_row(&series).cells[2], sum, "{name}");
        }
    }

    #[test]
    fn sparkline_scales_from_zero_to_the_maximum() {
        assert_eq!(sparkline(&[]), "");
        assert_eq!(sparkline(&[0, 0]), "▁▁");
        assert_eq!(sparkline(&[0, 1, 7, 14]), "▁▁▄█");
        assert_eq!(sparkline(&[u64::MAX, 0]), "█▁");
        let many: Vec<u64> = (0..600).collect();
        assert_eq!(sparkline(&many).chars().count(), SPARKLINE_BARS_MAX);
    }
}
