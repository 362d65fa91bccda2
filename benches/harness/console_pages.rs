//! Replays the requests that a browser makes to open a console page (see `console/pages`). The requests of
//! one page are concurrent.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join_all;
use raftsman::domain::{Clock as _, Millis, SystemClock, Timestamp};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::clock::monotonic_ns;

/// The tabs of the page of jobs, each of which says how many rows it has.
const TABS: [&str; 8] = ["WAITING", "READY", "EXECUTING", "CRON", "REPEAT", "SUSPENDED", "FINISHED", "DEAD"];

/// A page by its name, and the paths that it reads.
#[derive(Clone, Debug)]
pub(crate) struct Page(pub(crate) &'static str, Vec<String>);

/// All pages, one of them that of a job.
pub(crate) fn pages(job: &str) -> Vec<Page> {
    let minute = Millis::from_secs(60);
    let now = Timestamp::from_millis(SystemClock.wall().as_millis() / minute.get() * minute.get());
    let series = |scope: &str, names: &[&str]| {
        let names: String = names.iter().map(|name| format!("&names={name}")).collect();
        format!("series?{scope}{names}&from_time={}&step=60s", now - Millis::from_secs(3600))
    };
    let jobs = |filter: &str| format!("jobs?page_size=50&{filter}");
    let page = |name, calls: &[&str]| Page(name, calls.iter().map(|call| (*call).to_owned()).collect());
    // Where the cluster knows no total, the console asks for a hundred rows and counts them: the worst is taken.
    let count = |queue: &str, filter: &str| match queue {
        "SUSPENDED" => format!("jobs?page_size=100&states=SUSPENDED&{filter}"),
        _ => format!("jobs?page_size=100&queue={queue}&{filter}"),
    };
    let chosen = |name, tab: &str, filter: &str| {
        let counts = TABS.map(|queue| count(queue, filter));
        Page(
            name,
            ["groups".to_owned(), jobs(&format!("{tab}&{filter}"))].into_iter().chain(counts).collect(),
        )
    };
    let ends = ["succeeded", "failed", "dead", "skipped", "waitP50", "waitP99"];
    let flow =
        ["receiveJobNum", "pushJobNum", "exeSuccessNum", "exeFailedNum", "exeLaterNum", "ready", "runP99"];
    let few = "jobs?page_size=6";
    // Last night begins at 18:00 yesterday, which is 15 hours before the working day.
    let last_night = format!("failed_since_time={}", now - Millis::from_secs(15 * 3600));
    let schedules =
        |name, filter: &str| page(name, &["groups", &format!("schedules?page_size=100&{filter}")]);
    vec![
        page(
            "overview",
            &[
                "groups",
                "stats",
                "alarms?raised_only=true",
                &format!("{few}&queue=EXECUTING&newest_first=true"),
                &format!("{few}&queue=WAITING"),
                &format!("{few}&queue=FINISHED&states=FAILED&states=DEAD"),
                "schedules?page_size=21",
                &format!("schedules?page_size=21&{last_night}"),
                &series("", &ends),
                &count("WAITING", ""),
                &count("CRON", ""),
                &count("REPEAT", ""),
                &count("DEAD", ""),
            ],
        ),
        chosen("jobs", "newest_first=true", ""),
        chosen("jobs by task id", "newest_first=true", "search=00000070"),
        chosen("jobs by owner", "newest_first=true", "owner=none"),
        chosen("jobs by state", "newest_first=true", "states=SUCCEEDED"),
        chosen("jobs by kind", "newest_first=true", "kind=none"),
        chosen("finished", "queue=FINISHED", ""),
        chosen("finished, succeeded", "queue=FINISHED", "states=SUCCEEDED"),
        chosen("finished by group", "queue=FINISHED", "node_group=ran"),
        chosen("finished by task id", "queue=FINISHED", "search=00000070"),
        chosen("waiting", "queue=WAITING", ""),
        chosen("suspended", "states=SUSPENDED&newest_first=true", ""),
        chosen("cron", "queue=CRON&newest_first=true", ""),
        schedules("schedules", ""),
        schedules("schedules by task id", "search=00000070"),
        schedules("schedules that failed", &last_night),
        page("dead by error", &["groups", "jobs?queue=DEAD&page_size=1000"]),
        page(
            "job",
            &[
                &format!("jobs/{job}?payload_bytes_max=16384"),
                &format!("jobs/{job}/revisions"),
                &format!("jobs/{job}/runs?newest_first=true&page_size=20"),
                &format!("logs?filter.job_id={job}&newest_first=true&page_size=200"),
            ],
        ),
        page("new job", &["groups", "nodes?type=TASKTRACKER&online_only=true&page_size=200"]),
        page("node groups", &["groups", "stats"]),
        page("tasktrackers", &["groups", "nodes?type=TASKTRACKER&page_size=100"]),
        page("nodes on and off", &["groups", "nodes/events"]),
        page("job log", &["groups", "logs?newest_first=true&page_size=200"]),
        page(
            "job log by task id",
            &["groups", "logs?newest_first=true&page_size=200&filter.task_id=000000700"],
        ),
        page("monitoring", &["groups", &series("scope=NODE_GROUP", &flow)]),
        page("alarms", &["alarms?raised_only=true"]),
        page("audit", &["audit?page_size=100"]),
        page("access", &["access/caller", "access/tokens"]),
        page("feedback", &["feedback", "nodes?type=JOBCLIENT&page_size=200"]),
        page("cluster", &["cluster", "limits", "process"]),
    ]
}

impl Page {
    /// How long it takes until the last of its calls is answered, in nanoseconds.
    pub(crate) async fn open(&self, address: &str) -> anyhow::Result<u64> {
        let began = monotonic_ns();
        try_join_all(self.1.iter().map(|path| get(address, path))).await?;
        Ok(monotonic_ns() - began)
    }
}

async fn get(address: &str, path: &str) -> anyhow::Result<()> {
    let request = format!("GET /v1/{path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
    let mut answer = Vec::new();
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_end(&mut answer).await
    };
    tokio::time::timeout(Duration::from_secs(30), exchange).await??;
    let head = String::from_utf8_lossy(&answer[..answer.len().min(400)]).into_owned();
    ensure!(head.starts_with("HTTP/1.1 200 "), "{path}: {head}");
    Ok(())
}
