//! Replays the requests that a browser makes to open a console page (see `console/pages`). The requests of
//! one page are concurrent.

use futures_util::future::try_join_all;
use raftsman::domain::{Clock as _, Millis, SystemClock, Timestamp};

use crate::clock::monotonic_ns;
use crate::http;

/// The tabs of the jobs page. Each tab shows its row count.
const TABS: [&str; 8] = ["WAITING", "READY", "EXECUTING", "CRON", "REPEAT", "SUSPENDED", "FINISHED", "DEAD"];

/// The name of a console page, and the API paths that it requests.
#[derive(Clone, Debug)]
pub struct Page(pub &'static str, Vec<String>);

/// Returns all console pages. The job page shows the job with the id `job`.
pub fn pages(job: &str) -> Vec<Page> {
    let minute = Millis::from_secs(60);
    let now = Timestamp::from_millis(SystemClock.wall().as_millis() / minute.get() * minute.get());
    let series = |scope: &str, names: &[&str]| {
        let names: String = names.iter().map(|name| format!("&names={name}")).collect();
        format!("series?{scope}{names}&from_time={}&step=60s", now - Millis::from_secs(3600))
    };
    let jobs = |filter: &str| format!("jobs?page_size=50&{filter}");
    let page = |name, calls: &[&str]| Page(name, calls.iter().map(|call| (*call).to_owned()).collect());
    // If the cluster has no total, the console requests 100 rows and counts them. This assumes that worst case.
    let count = |queue: &str, filter: &str| match queue {
        "SUSPENDED" => format!("jobs?page_size=100&states=SUSPENDED&{filter}"),
        _ => format!("jobs?page_size=100&queue={queue}&{filter}"),
    };
    let jobs_page = |name, tab: &str, filter: &str| {
        let counts = TABS.map(|queue| count(queue, filter));
        Page(
            name,
            ["groups".to_owned(), jobs(&format!("{tab}&{filter}"))].into_iter().chain(counts).collect(),
        )
    };
    let overview_series = ["succeeded", "failed", "dead", "skipped", "waitP50", "waitP99"];
    let monitoring_series =
        ["receiveJobNum", "pushJobNum", "exeSuccessNum", "exeFailedNum", "exeLaterNum", "ready", "runP99"];
    let short_list = "jobs?page_size=6";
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
                &format!("{short_list}&queue=EXECUTING&newest_first=true"),
                &format!("{short_list}&queue=WAITING"),
                &format!("{short_list}&queue=FINISHED&states=FAILED&states=DEAD"),
                "schedules?page_size=21",
                &format!("schedules?page_size=21&{last_night}"),
                &series("", &overview_series),
                &count("WAITING", ""),
                &count("CRON", ""),
                &count("REPEAT", ""),
                &count("DEAD", ""),
            ],
        ),
        jobs_page("jobs", "newest_first=true", ""),
        jobs_page("jobs by task id", "newest_first=true", "search=00000070"),
        jobs_page("jobs by owner", "newest_first=true", "owner=none"),
        jobs_page("jobs by state", "newest_first=true", "states=SUCCEEDED"),
        jobs_page("jobs by kind", "newest_first=true", "kind=none"),
        jobs_page("finished", "queue=FINISHED", ""),
        jobs_page("finished, succeeded", "queue=FINISHED", "states=SUCCEEDED"),
        jobs_page("finished by group", "queue=FINISHED", "node_group=ran"),
        jobs_page("finished by task id", "queue=FINISHED", "search=00000070"),
        jobs_page("waiting", "queue=WAITING", ""),
        jobs_page("suspended", "states=SUSPENDED&newest_first=true", ""),
        jobs_page("cron", "queue=CRON&newest_first=true", ""),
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
        page("monitoring", &["groups", &series("scope=NODE_GROUP", &monitoring_series)]),
        page("alarms", &["alarms?raised_only=true"]),
        page("audit", &["audit?page_size=100"]),
        page("access", &["access/caller", "access/tokens"]),
        page("feedback", &["feedback", "nodes?type=JOBCLIENT&page_size=200"]),
        page("cluster", &["cluster", "limits", "process"]),
    ]
}

impl Page {
    /// Sends the page's requests, and returns the time until the last response, in nanoseconds.
    pub async fn open(&self, address: &str) -> anyhow::Result<u64> {
        let began = monotonic_ns();
        let paths: Vec<String> = self.1.iter().map(|path| format!("/v1/{path}")).collect();
        try_join_all(paths.iter().map(|path| http::get(address, path))).await?;
        Ok(monotonic_ns() - began)
    }
}
