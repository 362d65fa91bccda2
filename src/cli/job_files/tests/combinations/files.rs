//! Generates job files and their edits, and writes the same content in different orders and splits.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use fastrand::Rng;
use raftsman_protocol::json::PROTOCOL;

pub(super) const GATES: [&str; 2] = ["db", "api"];
const SETS: [&str; 2] = ["one", "two"];

/// In all templates, `#` stands for a number that edits change. Changing these fields never repeats a job.
const TUNING: &[&str] = &[
    "priority: #",
    "run_timeout: #h",
    "start_deadline: #00d",
    "description: text#",
    "owner: team#",
    "tags: [tag#]",
    "notify: {running_longer_than: #h}",
    "content_type: text/v#",
    "need_feedback: true, submit_node_group: clients#",
];
/// In the remaining templates, `#` is tuning too. An entry that starts with `!` needs the newest feature level.
/// With `!!`, it is left out of [`Templates::Basic`].
const SCHEDULES: &[&str] = &[
    "real_time: {}",
    "trigger_time: '2030-01-01T06:00:00Z'",
    "trigger_time: '2030-01-01T00:00:00Z'",
    "repeat: {interval: 90d}, misfire: {skip: {}}, misfire_after: #m, rely_on_previous_cycle: false",
    "repeat: {interval: 12h}, end_time: '2030-01-01T18:00:00Z'",
    "repeat: {interval: 1d}, start_time: '2040-01-01T00:00:00Z', spread: #m",
    "cron: {expression: '0 3 * * *'}",
    "!cron: {expression: '0 3 * * *', calendar: office, shift: 1}",
    "!on_demand: true",
    "!!repeat: {interval: 90d, fixed_delay: true, count_runs: true}, close_failures: on_success",
];
/// `GATE` marks a step that has the job's gate.
const SHAPES: &[&str] = &[
    "kind: k",
    "kind: k, retry: {retries_max: #}",
    "kind: k, may_spawn: [{kind: k#}], sticky_key: s#",
    "kind: k, labels: {disk: d#}",
    "kind: k, shards: 2, parallel: #, tolerate: 1",
    "kind: k, auto_shards: true",
    "steps: [{name: a, kind: k, GATE priority: #, run_timeout: #h, start_deadline: #00d, retry: {retries_max: #}}]",
    "on_failure: stop, sticky_key: s, steps: [{name: a, sticky: true, steps: [{name: b, GATE kind: k, node_group: g, sticky: true}]}]",
    "steps: [{name: a, kind: k, params: {x: y}}, {name: b, kind: k, after: a, items_from: a, parallel: #}]",
    "steps: [{name: a, kind: k}, {name: b, kind: k, after: a, payload_from: a, delay: 1h, approval: true}]",
    "steps: [{name: a, kind: k, broadcast: true}, {name: b, kind: k, after: a, when: always}]",
    "!steps: [{name: a, kind: k, only_if: {param: x, equals: y}, optional: true, secrets: [], approval: true, approvers: [p#]}]",
    "!!kind: k, at_most_once: true, secret_payload: true, failure_handler: undo#, reclaims_max: #",
    "!!secret_payload: true, steps: [{name: a, signal: paid, run_timeout: #h}, {name: b, kind: k, payload: p, after: a, at_most_once: true}]",
];

#[derive(Clone, Debug)]
pub(super) struct Job {
    /// Identifies the job across renames.
    pub(super) number: u32,
    pub(super) task_id: String,
    /// Changes with the job's work or schedule.
    pub(super) version: u32,
    pub(super) suspended: bool,
    /// The gate and the concurrency that the job declares.
    pub(super) gate: Option<(&'static str, Option<i32>)>,
    pub(super) renamed_from: Option<String>,
    set: &'static str,
    pub(super) schedule: &'static str,
    shape: &'static str,
}

/// Which templates a case chooses from. The seeds of regressions depend on the basic list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Templates {
    Basic,
    #[default]
    All,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    pub(super) jobs: Vec<Job>,
    /// The set and the concurrency of each top-level gate.
    pub(super) gates: BTreeMap<&'static str, (&'static str, i32)>,
    /// The set of the calendar `office`, and the day of its holiday.
    pub(super) calendar: Option<(&'static str, u32)>,
    pub(super) has_newest_level: bool,
    pub(super) templates: Templates,
    pub(super) has_breakers: bool,
    defaults: BTreeMap<&'static str, u32>,
    tuning: u32,
    counter: u32,
}

pub(super) fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

impl Files {
    pub(super) fn add_job(&mut self, rng: &mut Rng) {
        self.counter += 1;
        let (number, schedule, shape) =
            (self.counter, self.template(rng, SCHEDULES), self.template(rng, SHAPES));
        let (task_id, set, gate) = (format!("job{number}"), pick(rng, &SETS), self.gate_use(rng));
        let suspended = self.has_newest_level && rng.u8(..6) == 0;
        self.jobs.push(Job {
            number,
            task_id,
            version: number,
            suspended,
            gate,
            renamed_from: None,
            set,
            schedule,
            shape,
        });
    }

    pub(super) fn edit(&mut self, rng: &mut Rng) {
        self.counter += 1;
        let (index, gate, limit) = (rng.usize(..self.jobs.len()), pick(rng, &GATES), rng.i32(1..4));
        match rng.u8(..if self.has_newest_level { 17 } else { 10 }) {
            0 | 1 => drop(self.defaults.insert(pick(rng, TUNING), rng.u32(1..9))),
            2 => self.tuning += 1,
            3 => self.jobs[index].version = self.counter,
            4 => {
                (self.jobs[index].schedule, self.jobs[index].version) =
                    (self.template(rng, SCHEDULES), self.counter)
            }
            5 => self.jobs[index].gate = self.gate_use(rng),
            6 => self
                .jobs
                .iter_mut()
                .filter_map(|job| job.gate.as_mut()?.1.as_mut())
                .for_each(|declared| *declared = limit),
            7 => self.jobs[index].set = pick(rng, &SETS),
            8 if self.jobs.len() > 1 => drop(self.jobs.remove(index)),
            8 | 9 => self.add_job(rng),
            10 | 11 => {
                let job = &mut self.jobs[index];
                let old = std::mem::replace(&mut job.task_id, format!("job{}", self.counter));
                job.renamed_from.get_or_insert(old);
            }
            12 => self.jobs[index].suspended ^= true,
            13 | 14 => drop(self.gates.insert(gate, (pick(rng, &SETS), limit))),
            15 => (self.gates, self.calendar) = Default::default(),
            _ => self.calendar = Some((pick(rng, &SETS), rng.u32(1..4))),
        }
    }

    /// Returns the failures of the breaker that an entry of `gates` with this limit has.
    pub(super) fn breaker_of(&self, limit: i32) -> Option<i32> {
        (self.has_breakers && limit > 1).then_some(limit)
    }

    pub(super) fn declared_limits(&self, name: &str) -> impl Iterator<Item = i32> {
        self.jobs.iter().filter_map(move |job| job.gate.filter(|(gate, _)| *gate == name)?.1)
    }

    /// Mostly agrees with the other jobs.
    fn gate_use(&self, rng: &mut Rng) -> Option<(&'static str, Option<i32>)> {
        let name = pick(rng, &GATES);
        let declared = self.declared_limits(name).next();
        match rng.u8(..8) {
            0 | 1 => None,
            2..=4 if declared.is_some() || self.gates.contains_key(name) => Some((name, None)),
            5 => Some((name, Some(rng.i32(1..4)))),
            _ => Some((name, declared.or(Some(2)))),
        }
    }

    fn template(&mut self, rng: &mut Rng, all: &[&'static str]) -> &'static str {
        let all: Vec<_> = all
            .iter()
            .copied()
            .filter(|it| self.templates == Templates::All || !it.starts_with("!!"))
            .collect();
        let chosen = Some(pick(rng, &all))
            .filter(|it| self.has_newest_level || !it.starts_with('!'))
            .unwrap_or(all[0]);
        if chosen.contains("calendar") {
            self.calendar.get_or_insert((pick(rng, &SETS), 1));
        }
        chosen.trim_start_matches('!')
    }

    /// Returns the texts of the files. The generator decides only their order, their split and their use of variables.
    pub(super) fn texts(&self, rng: &mut Rng) -> Vec<String> {
        let mut items: Vec<_> = self.jobs.iter().map(|job| (job.set, "jobs", self.job_text(job))).collect();
        items.extend(self.gates.iter().map(|(name, (set, limit))| {
            let breaker = self
                .breaker_of(*limit)
                .map(|failures| format!(", breaker: {{failures: {failures}, probe: 1s..1m}}"));
            (
                *set,
                "gates",
                format!("name: {name}, limits: {{concurrency: {limit}{}}}", breaker.unwrap_or_default()),
            )
        }));
        items.extend(
            self.calendar.map(|(set, day)| {
                (set, "calendars", format!("name: office, days: [{{date: 2031-05-0{day}}}]"))
            }),
        );
        rng.shuffle(&mut items);
        let (mut documents, parts) = (BTreeMap::<_, BTreeMap<_, String>>::new(), rng.u8(1..3));
        for (set, key, text) in items {
            let list = documents.entry((rng.u8(..parts), set)).or_default().entry(key).or_default();
            writeln!(list, "- {{{text}}}").unwrap();
        }
        let defaults =
            self.defaults.iter().map(|(field, value)| field.replace('#', &value.to_string()) + ", ");
        let (defaults, mut texts) = (defaults.collect::<String>(), Vec::new());
        for ((_, set), lists) in documents {
            let mut text = pick(rng, &["set: #", "variables: {name: #}\nset: ${{ name }}"]).replace('#', set);
            writeln!(text, "\ndefaults: {{{defaults}node_group: g}}").unwrap();
            text.extend(lists.iter().flat_map(|(key, list)| [key, ":\n", list.as_str()]));
            texts.push(text);
        }
        rng.shuffle(&mut texts);
        texts
    }

    fn job_text(&self, job: &Job) -> String {
        let gate = match job.gate {
            None => String::new(),
            Some((name, None)) => format!("gate: {{name: {name}}},"),
            Some((name, Some(limit))) => format!("gate: {{name: {name}, limits: {{concurrency: {limit}}}}},"),
        };
        let shape = if job.shape.contains("GATE") {
            job.shape.replace("GATE", &gate)
        } else {
            format!("{gate} {}", job.shape)
        };
        let mut text =
            format!("task_id: {}, payload: v{}, {}, {shape}", job.task_id, job.version, job.schedule);
        text.extend(job.renamed_from.iter().map(|old| format!(", renamed_from: {old}")));
        text.extend(job.suspended.then_some(", suspended: true"));
        text.extend(
            (job.schedule == SCHEDULES[0] && job.shape == SHAPES[1]).then_some(", debounce: {delay: #s}"),
        );
        text.replace('#', &(self.tuning + 1).to_string())
    }
}

#[test]
fn every_field_is_generated() {
    let in_job_text = [
        "job",
        "task_id",
        "payload",
        "gate",
        "renamed_from",
        "suspended",
        "debounce",
        "fallback_gates",
        "shared_settings",
        "allow_repeat",
    ];
    let not_in_files = ["trigger_delay", "on_conflict", "trace", "each_item", "planned_times"];
    // Their values come from files or the environment. `tests/cli/job_files` covers them.
    let secrets = ["secret_params", "stored_secret_params"];
    let in_exports = ["payload_withheld"];
    let templates = [TUNING, SCHEDULES, SHAPES].concat().join(" ");
    let keys: Vec<&str> =
        templates.split([' ', '{', '!']).filter_map(|word| word.strip_suffix(':')).collect();
    let covered = [&keys[..], &in_job_text, &not_in_files, &secrets, &in_exports].concat();
    for message in ["Job", "Step", "JobDefinition"] {
        for field in PROTOCOL.get_message_by_name(&format!("raftsman.v1.{message}")).unwrap().fields() {
            assert!(covered.contains(&field.name()), "add {} to a template", field.full_name());
        }
    }
}
