//! Generates the job sets of the `schedules` workload. A client applies, edits and prunes one set at a time, and records the responses.

use fastrand::Rng;
use serde::{Deserialize, Serialize};

/// The jobs of every set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Member {
    /// A cron job, which is the only one that is pruned.
    Cron,
    /// A repeat job with a count.
    Counted,
    /// A one-shot job whose definition never changes.
    Once,
}

/// What varies in the definition of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    pub(super) member: Member,
    /// The number in the payload.
    pub(super) version: u32,
    /// The time between two occurrences. That of the cron job is a whole number of seconds that divides a minute.
    pub(super) period_ms: u32,
    pub(super) count: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SetRequest {
    pub(super) delay_ms: u64,
    pub(super) change: SetChange,
    /// `None` until the request is acknowledged.
    pub(super) response: Option<SetResponse>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SetChange {
    Apply(Vec<Definition>),
    PruneCron,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SetResponse {
    /// 0 if nothing was written.
    pub(super) log_index: u64,
    /// True if an earlier attempt was applied. `log_index` is then only an upper bound of its position.
    pub(super) was_replayed: bool,
    /// One result for each applied definition.
    pub(super) results: Vec<Applied>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Applied {
    /// The outcome as the protocol names it, without its prefix.
    pub(super) outcome: String,
    /// `None` if the job has ended and retention has removed it.
    pub(super) job: Option<String>,
}

impl Member {
    pub(super) fn task_id(self, set: &str) -> String {
        format!("{set}-{self:?}")
    }
}

/// Returns the requests for one set. Some follow each other faster than the cron job can be planned. The last one prunes that job.
pub(super) fn generate(rng: &mut Rng) -> Vec<SetRequest> {
    let once = Definition { member: Member::Once, version: 0, period_ms: 0, count: 1 };
    let mut cron = Definition { member: Member::Cron, period_ms: 1_000, count: 0, ..once };
    let mut counted = Definition { member: Member::Counted, period_ms: 400, count: rng.u32(1..=4), ..once };
    let (mut changes, mut is_pruned) = (vec![SetChange::Apply(vec![cron, counted, once])], false);
    for _ in 0..rng.u8(6..12) {
        match rng.u8(..10) {
            0 | 1 if !is_pruned => {
                is_pruned = true;
                changes.push(SetChange::PruneCron);
                continue;
            }
            0 | 1 => {}
            2 | 3 => cron.version += 1,
            4 => cron.period_ms = if cron.period_ms == 1_000 { 2_000 } else { 1_000 },
            5 | 6 => counted.count += rng.u32(1..=3),
            7 if rng.bool() => counted.version += 1,
            7 => counted.period_ms = if counted.period_ms == 400 { 150 } else { 400 },
            _ => {}
        }
        is_pruned = is_pruned && rng.u8(..3) == 0;
        changes.push(SetChange::Apply(if is_pruned {
            vec![counted, once]
        } else {
            vec![cron, counted, once]
        }));
    }
    changes.extend((!is_pruned).then_some(SetChange::PruneCron));
    let request = |change| {
        let delay_ms = if rng.u8(..3) == 0 { rng.u64(..20) } else { rng.u64(200..1_200) };
        SetRequest { delay_ms, change, response: None }
    };
    changes.into_iter().map(request).collect()
}
