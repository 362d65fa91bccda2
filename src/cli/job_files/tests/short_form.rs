//! The short and the long form give the same job. `RAFTSMAN_SEED=7` replays a seed.

use std::collections::BTreeSet;

use fastrand::Rng;
use raftsman_domain::Timestamp;
use raftsman_protocol::{parse_job, pb};

use super::in_memory::{DAY, NEWEST_LEVEL, TestCluster};
use super::{only_job, read};
use crate::job_files::fields::{JOB, STEP};
use crate::job_files::plan::SetFlags;
use crate::job_files::{FileFormat, Form, Style, write_jobs};

const CASES: usize = 400;

/// The alternatives for one setting, each in its short and its long form. `#` stands for a random number.
type Setting = &'static [(&'static str, &'static str)];

const GROUP: Setting = &[("group: g#", "node_group: g#"), ("group: null", "node_group: null")];
const TIMEOUT: Setting = &[("timeout: #m", "run_timeout: #m"), ("timeout: null", "run_timeout: null")];
const RETRY: Setting = &[
    ("retries: #", "retry: {retries_max: #}"),
    ("retries: null", "retry: null"),
    ("backoff: #00ms", "retry: {fixed: #00ms}"),
    ("retries: #, backoff: 1h#m", "retry: {retries_max: #, fixed: 1h#m}"),
    (
        "retries: 2, backoff: #s..#h",
        "retry: {retries_max: 2, exponential: {initial: #s, max: #h, jitter_percent: 20}}",
    ),
    (
        "retries: #, retry: {exponential: {initial: 1s}}",
        "retry: {retries_max: #, exponential: {initial: 1s}}",
    ),
];
const WORK: Setting = &[
    ("command: echo #", "kind: sh, payload: echo #"),
    (r#"command: "echo '#'\n""#, r#"kind: sh, payload: "echo '#'\n""#),
    ("kind: k#, payload: p", "kind: k#, payload: p"),
];
/// A default `shell` would also reach a job's own command, which has no long form, so only steps get one here.
const STEP_WORK: Setting = &[
    WORK[0],
    WORK[1],
    WORK[2],
    (
        "shell: sh, command: echo #",
        r#"kind: sh, payload: "\x23!/bin/sh\n\x23 Compiled by Raftsman from command, shell, env and dir.\nexec /bin/sh -e -c -- 'echo #' sh\n""#,
    ),
];
const SCHEDULE: Setting = &[
    ("cron: '# 2 * * *'", "cron: {expression: '# 2 * * *'}"),
    ("cron: '@daily', tz: Etc/GMT+#", "cron: {expression: '@daily', time_zone: Etc/GMT+#}"),
    (
        "cron: {expression: '@daily', dst: skip_first}, tz: Asia/Tokyo",
        "cron: {expression: '@daily', dst: skip_first, time_zone: Asia/Tokyo}",
    ),
    ("every: #h", "repeat: {interval: #h}"),
    ("every: #m, repeat: {count: 5}", "repeat: {interval: #m, count: 5}"),
    ("every: null", "repeat: null"),
];
const OVERLAP: Setting = &[
    ("allow_overlap: False", "rely_on_previous_cycle: true"),
    ("allow_overlap: true", "rely_on_previous_cycle: false"),
    ("misfire: skip", "misfire: {skip: {}}"),
    ("misfire: run_once_late", "misfire: {run_once_late: {}}"),
    ("misfire: catch-up=#, allow_overlap: true", "misfire: {catch_up: #}, rely_on_previous_cycle: false"),
];
const NAME: Setting = &[("name: n#", "task_id: n#")];

/// Returns random fields in the short form, in the long form, and in a mixture of both.
fn fields(rng: &mut Rng, required: &[Setting], optional: &[Setting]) -> [String; 3] {
    let mut forms: [Vec<String>; 3] = Default::default();
    for (index, setting) in required.iter().chain(optional).enumerate() {
        if index < required.len() || rng.bool() {
            let (short, long) = setting[rng.usize(..setting.len())];
            let (mixed, number) = (if rng.bool() { short } else { long }, rng.u8(1..10).to_string());
            for (form, text) in forms.iter_mut().zip([short, long, mixed]) {
                form.push(text.replace('#', &number));
            }
        }
    }
    forms.map(|form| form.join(", "))
}

fn export(job: &pb::Job, form: Form) -> String {
    let stored_secret_params = job.secret_params.keys().cloned().collect();
    let job = Some(pb::Job::from(parse_job(job.clone(), Timestamp::ZERO).unwrap()));
    write_jobs(
        &[pb::JobDefinition { job, stored_secret_params, ..Default::default() }],
        None,
        Style { format: FileFormat::Yaml, form },
    )
}

fn read_export(job: &pb::Job, form: Form) -> pb::Job {
    read("a.yaml", export(job, form)).unwrap().definitions.remove(0).job
}

#[test]
fn both_forms_give_the_same_job() {
    let seed = std::env::var("RAFTSMAN_SEED").ok().and_then(|text| text.parse().ok());
    let seed: u64 = seed.unwrap_or_else(|| fastrand::u64(..));
    println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
    let (mut rng, mut valid, mut written, mut exported) =
        (Rng::with_seed(seed), 0, String::new(), String::new());
    for _ in 0..CASES {
        let (defaults, own) = if rng.usize(..4) == 0 {
            let step = fields(&mut rng, &[STEP_WORK], &[GROUP, TIMEOUT, RETRY]);
            let own = fields(&mut rng, &[NAME], &[GROUP, SCHEDULE]);
            let own = [0, 1, 2].map(|form| format!("{}, steps: [{{name: s, {}}}]", own[form], step[form]));
            (fields(&mut rng, &[], &[GROUP, TIMEOUT, RETRY]), own)
        } else {
            let settings = [WORK, GROUP, TIMEOUT, RETRY, SCHEDULE, OVERLAP];
            (fields(&mut rng, &settings[..1], &settings[1..]), fields(&mut rng, &[NAME], &settings))
        };
        let [short, long, mixed] = [0, 1, 2].map(|form| only_job(&defaults[form], &own[form]).ok());
        assert_eq!((&short, &mixed), (&long, &long), "{defaults:#?} {own:#?}");
        let Some(job) = long else { continue };
        assert_eq!(read_export(&job, Form::Short), read_export(&job, Form::Long), "{own:#?}");
        valid += 1;
        written.push_str(&own[0]);
        exported.push_str(&export(&job, Form::Short));
    }
    assert!(valid > CASES / 2, "only {valid} jobs were valid");
    let words: BTreeSet<&str> =
        JOB.words().chain(STEP.words()).map(|(word, _)| word).chain(["command", "shell"]).collect();
    for word in words.iter().map(|word| format!("{word}: ")) {
        assert!(written.contains(&word) && exported.contains(&word), "no valid case has {word}");
    }
}

#[test]
fn rewriting_a_finished_job_in_the_short_form_reruns_nothing() {
    let cluster = TestCluster::at_level(NEWEST_LEVEL);
    let apply = |fields: &str| {
        let files = read("a.yaml", format!("jobs: [{{{fields}}}]")).unwrap();
        let mut changes = cluster.plan(&files, &SetFlags::default()).unwrap();
        cluster.write(&mut changes).err().unwrap_or_else(|| changes.summary())
    };
    let short = "name: a, group: g, command: make, retries: 1, timeout: 1h";
    apply("task_id: a, node_group: g, kind: sh, payload: make, retry: {retries_max: 1}, run_timeout: 1h");
    assert!(apply(short).contains("1 unchanged"));
    cluster.state().work("g");
    cluster.state().wait(DAY);
    assert!(apply(short).contains("1 ended"));
    assert!(apply(&short.replace("make", "make all")).contains("would run again"));
}

#[test]
fn giving_both_forms_is_an_error() {
    for (word, fields) in [
        ("name", "name: a, task_id: a"),
        ("group", "group: a, node_group: a"),
        ("tz", "tz: UTC, cron: {expression: '@daily', time_zone: UTC}"),
        ("every", "every: 1h, repeat: {interval: 1h}"),
        ("retries", "retries: 1, retry: {retries_max: 1}"),
        ("retries", "retries: 1, retry: null"),
        ("backoff", "backoff: 1s, retry: {exponential: {initial: 1s}}"),
        ("timeout", "timeout: 1h, run_timeout: 1h"),
        ("allow_overlap", "allow_overlap: true, rely_on_previous_cycle: false"),
    ] {
        let base = "name: a, kind: k";
        let in_defaults = only_job(fields, base).unwrap_err();
        assert!(in_defaults.starts_with(&format!("a.yaml:1:12: {word}: stands for ")), "{in_defaults}");
        let in_job = only_job(base, fields).unwrap_err();
        assert!(in_job.starts_with(&format!("a.yaml:3:4: {word}: stands for ")), "{in_job}");
    }
}

#[test]
fn default_zone_applies_only_to_cron_jobs_without_their_own() {
    let zone = |defaults: &str, fields: &str| match only_job(defaults, &format!("name: a, kind: k, {fields}"))
        .unwrap()
        .schedule
    {
        Some(pb::job::Schedule::Cron(cron)) => Some(cron.time_zone),
        _ => None,
    };
    for (defaults, fields, expected) in [
        ("tz: Asia/Tokyo", "cron: '@daily'", Some("Asia/Tokyo")),
        ("tz: Asia/Tokyo", "cron: {expression: '@daily', time_zone: UTC}", Some("UTC")),
        ("tz: Asia/Tokyo", "cron: '@daily', tz: null", Some("")),
        ("tz: Asia/Tokyo, cron: '@daily'", "tz: UTC", Some("UTC")),
        ("tz: Asia/Tokyo, every: 1h", "cron: '@daily'", Some("Asia/Tokyo")),
        ("tz: Asia/Tokyo", "every: 1h", None),
        ("tz: Asia/Tokyo", "", None),
    ] {
        assert_eq!(zone(defaults, fields).as_deref(), expected, "{defaults} and {fields}");
    }
}

#[test]
fn errors_name_the_word_that_was_written() {
    for (fields, expected) in [
        ("name: null", "name: is missing"),
        ("group: ''", "a.yaml:3:4: group: "),
        ("cron: nonsense", "a.yaml:3:4: cron: "),
        ("cron: '@daily', tz: Mars/Olympus", "a.yaml:3:20: tz: "),
        ("every: 1h, tz: UTC", "a.yaml:3:15: tz: applies only to `cron`"),
        ("every: 1h, cron: '@daily'", "a.yaml:3:4: every: cannot be combined with cron"),
        ("retries: -1", "a.yaml:3:4: retries: is -1"),
        ("retry: {retries_max: -1}", "retry.retries_max: is -1"),
        ("backoff: soon", "a.yaml:3:13: backoff: \"soon\" is not a duration"),
        ("timeout: 30", "a.yaml:3:13: timeout: \"30\" has no unit"),
        ("allow_overlap: yes", "allow_overlap: is \"yes\"; expected true or false"),
        ("misfire: never", "misfire: expected run-once-late, skip or catch-up=N"),
        ("retries: 0, steps: [{name: b, kind: k, timeout: 30}]", "steps[0].timeout: \"30\" has no unit"),
    ] {
        let error = only_job("name: a, kind: k, retries: 1", fields).unwrap_err();
        assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn export_keeps_the_long_form_of_what_would_not_convert_back() {
    let text = r#"jobs:
  - name: a
    secret_params:
      db:
    steps:
      - name: compiled
        command: |
          make
          make install
        env:
          A: "007"
          B:
            secret: db
        dir: "~/shop"
        retries: 1
        backoff: "1s..1h"
      - name: script
        kind: sh
        payload: |
          false
          make
        retries: 1
        retry:
          exponential:
            initial: 1s
            max: 1h
"#;
    let mut job = read("a.yaml", text).unwrap().definitions.remove(0).job;
    let without_secret = export(&job, Form::Short);
    assert!(without_secret.contains("name: a") && !without_secret.contains("command:"), "{without_secret}");
    job.secret_params.insert("db".into(), "hunter2".into());
    assert_eq!(export(&job, Form::Short), text);
}

#[test]
fn released_job_files_give_the_same_jobs_in_the_short_form() {
    let releases = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released")).unwrap();
    let entries =
        releases.flat_map(|release| std::fs::read_dir(release.unwrap().path()).into_iter().flatten());
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    assert!(paths.len() >= 5, "{paths:?}");
    for path in paths {
        let files = read("a.yaml", std::fs::read(&path).unwrap()).unwrap();
        assert_eq!(files.mistakes(), [""; 0], "{path:?}");
        for job in files.definitions.iter().map(|definition| &definition.job) {
            assert!(export(job, Form::Short).starts_with("jobs:\n  - name: "), "{job:?}");
            assert_eq!(read_export(job, Form::Short), read_export(job, Form::Long), "{path:?}");
        }
    }
}
