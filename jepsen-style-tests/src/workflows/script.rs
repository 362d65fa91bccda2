//! Generates the scripts of the `gates` and `calendar` workloads. A client sends the requests of a script one after
//! another, and the checker finds each of them in the log by its id.

use fastrand::Rng;
use serde::{Deserialize, Serialize};

/// The keys that all scripts of a gate share. The first one gets most of the jobs.
pub(super) const KEYS: [&str; 3] = ["hot", "warm", ""];
/// The prefix of a key that has only one job.
pub(super) const QUIET: &str = "quiet-";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Script {
    /// The name of the gate or calendar. A client reuses it, so that leaked permits accumulate.
    pub(super) name: String,
    pub(super) requests: Vec<Request>,
    /// The log position at which the client saw that the script was over.
    pub(super) last_index: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(super) delay_ms: u64,
    pub(super) change: Change,
    /// The log position in the response. `None` if the request had no effect.
    pub(super) log_index: Option<u64>,
}

/// A job is identified by the position of its submit in the script.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    SetGate(Limits),
    Override {
        key: String,
        concurrency: Option<u32>,
    },
    Release {
        key: String,
    },
    /// The first `failures` attempts fail. A doomed job always fails and has no automatic retries.
    Submit {
        key: String,
        ms: u64,
        failures: u32,
        is_doomed: bool,
    },
    Cancel(usize),
    Delete(usize),
    Retry(usize),
    /// Makes all dates around the present working days or holidays.
    SetCalendar {
        is_working: bool,
    },
    /// Submits a job that follows the calendar and is due every second.
    SubmitCron,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Limits {
    pub(super) mode: Mode,
    pub(super) concurrency: Option<u32>,
    pub(super) total_concurrency: Option<u32>,
    pub(super) rate: Option<Rate>,
    pub(super) total_rate: Option<Rate>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mode {
    #[default]
    HoldExecution,
    HoldRun,
    /// Ordered, with a halt after each failed run.
    Ordered,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rate {
    pub(super) per_second: u32,
    pub(super) burst: u32,
}

/// Returns the id of the request at this position. It is also the task id of a job that the request submits.
pub(super) fn request_id(task: &str, position: usize) -> String {
    format!("{task}-{position}")
}

impl Mode {
    pub(super) const ALL: [Mode; 3] = [Mode::HoldExecution, Mode::HoldRun, Mode::Ordered];
}

impl Script {
    pub(super) fn new(name: String) -> Script {
        Script { name, requests: Vec::new(), last_index: 0 }
    }

    /// Appends a request and returns its position.
    pub(super) fn push(&mut self, delay_ms: u64, change: Change) -> usize {
        self.requests.push(Request { delay_ms, change, log_index: None });
        self.requests.len() - 1
    }

    /// Builds a backlog behind a paused gate, adds a quiet key, and then disturbs the gate while it drains.
    pub(super) fn gate(client: &str, rng: &mut Rng) -> Script {
        let mode = Mode::ALL[rng.usize(..Mode::ALL.len())];
        let (mut script, mut jobs) = (Script::paused_gate(client, mode), Vec::new());
        for _ in 0..rng.u8(8..16) {
            jobs.push(script.push(0, random_submit(rng)));
        }
        script.push(0, Change::SetGate(random_limits(rng, mode)));
        let key = format!("{QUIET}{}", rng.u64(..));
        script.push(rng.u64(..50), Change::Submit { key, ms: 10, failures: 0, is_doomed: false });
        let mut retried = Vec::new();
        for _ in 0..rng.u8(8..16) {
            let (job, key) = (jobs[rng.usize(..jobs.len())], random_key(rng));
            let change = match rng.u8(..10) {
                0 => Change::SetGate(random_limits(rng, mode)),
                1 => {
                    let concurrency = Some(rng.u32(..=if mode == Mode::Ordered { 1 } else { 3 }));
                    Change::Override { key, concurrency }
                }
                2 => Change::Cancel(job),
                3 => Change::Delete(job),
                4 | 5 if !retried.contains(&job) => {
                    retried.push(job);
                    Change::Retry(job)
                }
                _ => {
                    jobs.push(script.requests.len());
                    random_submit(rng)
                }
            };
            script.push(rng.u64(..120), change);
        }
        for key in KEYS {
            script.push(0, Change::Override { key: key.into(), concurrency: None });
        }
        script
    }

    /// Gives each key one more long job than its limit. Also returns the number of permits that they must reach.
    pub(super) fn full_gate(client: &str, mode: Mode) -> (Script, u32) {
        let (mut script, limit) =
            (Script::paused_gate(client, mode), if mode == Mode::Ordered { 1 } else { 2 });
        let total = KEYS.iter().map(|_| limit).sum();
        let limits =
            Limits { mode, concurrency: Some(limit), total_concurrency: Some(total), ..Limits::default() };
        script.push(0, Change::SetGate(limits));
        for key in KEYS {
            for _ in 0..=limit {
                script
                    .push(0, Change::Submit { key: key.into(), ms: 600_000, failures: 0, is_doomed: false });
            }
        }
        (script, total)
    }

    /// Edits the calendar at random, sometimes faster than the job can be planned. It ends on a working day.
    pub(super) fn calendar(client: &str, rng: &mut Rng) -> Script {
        let (mut script, mut is_working) = (Script::new(client.into()), rng.bool());
        script.push(0, Change::SetCalendar { is_working });
        script.push(0, Change::SubmitCron);
        for _ in 0..rng.u8(2..6) {
            is_working = !is_working;
            let delay_ms = if rng.u8(..3) == 0 { rng.u64(..20) } else { rng.u64(400..1_400) };
            script.push(delay_ms, Change::SetCalendar { is_working });
        }
        script.push(rng.u64(..1_200), Change::SetCalendar { is_working: true });
        script
    }

    fn paused_gate(client: &str, mode: Mode) -> Script {
        let mut script = Script::new(format!("{client}-{mode:?}"));
        script.push(0, Change::SetGate(Limits { mode, total_concurrency: Some(0), ..Limits::default() }));
        script
    }
}

fn random_key(rng: &mut Rng) -> String {
    KEYS[if rng.bool() { 0 } else { rng.usize(..KEYS.len()) }].into()
}

fn random_submit(rng: &mut Rng) -> Change {
    let (failures, is_doomed) = (u32::from(rng.u8(..4) == 0), rng.u8(..8) == 0);
    Change::Submit { key: random_key(rng), ms: rng.u64(10..120), failures, is_doomed }
}

fn random_limits(rng: &mut Rng, mode: Mode) -> Limits {
    let mut rate = || (rng.u8(..3) == 0).then(|| Rate { per_second: rng.u32(8..25), burst: rng.u32(1..4) });
    let (rate, total_rate) = (rate(), rate());
    let concurrency = (mode != Mode::Ordered).then(|| rng.u32(1..=3));
    Limits { mode, concurrency, total_concurrency: rng.bool().then(|| rng.u32(1..=3)), rate, total_rate }
}
