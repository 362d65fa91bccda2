//! Special handling for individual commands: their setup, whether they run until interrupted, their expected
//! exit codes, and why a few cannot run in a test. Each rule matches a prefix of the command.

/// Setup commands that create the files or jobs that a documented command assumes.
const SETUP: &[(&str, &str)] = &[
    ("raftsman import crontab", "rm -f cron-jobs.yaml; echo '30 2 * * * /opt/backup.sh' > my.crontab"),
    ("raftsman jobtracker --config", "raftsman config init > /etc/raftsman/raftsman.toml"),
    ("raftsman job submit order.ship -g trade --payload-file", r#"echo '{"order_id":1}' > order.json"#),
    ("raftsman job resume --task-id", "raftsman job suspend --task-id nightly -g reports"),
    ("raftsman group delete", EMPTY_GROUP),
    // An earlier listener may have consumed all feedback.
    ("raftsman feedback listen", "raftsman job submit echo --feedback shop --wait"),
    ("raftsman fail-store status", SAVE),
    ("raftsman fail-store resend", DEAD),
    ("raftsman fail-store discard", DEAD),
    ("raftsman import dkron jobs.json", "cp examples/dkron-export/jobs.json ."),
    ("raftsman import xxl-job *", "cp examples/xxl-job-export/*xxl_job* ."),
    ("raftsman config validate", "raftsman config init > raftsman.toml"),
    ("raftsman job submit report --secret-param", SECRET),
    ("raftsman config hash", "raftsman config init > raftsman.toml"),
    ("raftsman snapshot inspect", "raftsman snapshot save raftsman.snapshot"),
    ("raftsman snapshot restore", "rm -rf /var/lib/raftsman; raftsman snapshot save raftsman.snapshot"),
    ("raftsman tls cert create n4", "raftsman tls ca create"),
    ("raftsman cluster recover", STOPPED_NODE),
    ("raftsman cluster reinstate", STOPPED_NODE),
    ("raftsman doctor --data-dir", STOPPED_NODE),
    ("raftsman apply", JOB_FILE),
    ("raftsman diff", JOB_FILE),
    ("raftsman job submit -f close.yaml", CLOSE),
    ("raftsman job steps --task-id nightly-close", CLOSE),
    ("raftsman job explain --task-id nightly-close", CLOSE),
    ("raftsman job approve --task-id deploy", DEPLOY),
    ("raftsman job terminate --task-id deploy", DEPLOY),
    ("raftsman job signal order-17", ORDER),
    ("raftsman job signal --task-id order-17", ORDER),
    ("raftsman job checkpoints invoice-17", INVOICE),
    ("raftsman gate show exports", "raftsman gate set exports -g trade --concurrency 4"),
    ("raftsman gate release orders", "raftsman gate set orders -g trade --ordered --on-failure halt"),
    ("raftsman gate release webhooks", "raftsman gate set webhooks -g trade --breaker 5"),
    ("raftsman gate delete", "raftsman gate set old-exports -g trade"),
    ("raftsman calendar set office --holidays", "echo '2031-10-01,National Day' > holidays.csv"),
    ("raftsman calendar set cn --ics", ICS),
    ("raftsman calendar show office", "raftsman calendar set office --weekend sat,sun"),
    ("raftsman calendar delete", "raftsman calendar set old-office --weekend sat,sun"),
    ("raftsman dev --outbox", "echo postgres://app@UNUSED_ADDRESS/shop > shop.url"),
    ("raftsman outbox claim", "echo postgres://app@UNUSED_ADDRESS/shop > /etc/raftsman/shop.url"),
];

/// Submits a job whose run stays active.
const ORDER: &str = "raftsman job submit order.ship -g trade --task-id order-17 --in 1h";
/// Runs a job that stores a checkpoint.
const INVOICE: &str = r#"raftsman job submit sh --task-id invoice-17 --payload "$(type -P raftsman) checkpoint save charge 1" --wait"#;

/// Writes an iCalendar file with one holiday and one make-up working day.
const ICS: &str = "printf '%s\\n' BEGIN:VCALENDAR BEGIN:VEVENT 'DTSTART;VALUE=DATE:20311001' SUMMARY:国庆节 END:VEVENT \
                   BEGIN:VEVENT 'DTSTART;VALUE=DATE:20311011' SUMMARY:补班 END:VEVENT END:VCALENDAR > 2031.ics";

/// Writes a workflow that needs no TaskTracker to a file, and runs it to its end.
const CLOSE: &str = "echo '{task_id: nightly-close, node_group: finance, steps: [{name: settle, delay: 1ms}]}' > close.yaml && \
                     raftsman job submit -f close.yaml --wait";
/// Starts a workflow and waits until its nested step needs an approval.
const DEPLOY: &str = "echo '{task_id: deploy, node_group: ops, steps: [{name: production, steps: [{name: confirm, approval: true}]}]}' \
                      > deploy.yaml && raftsman job submit -f deploy.yaml && \
                      until raftsman job steps --task-id deploy -g ops --step production/confirm | grep SUSPENDED; do sleep 0.05; done";

/// The steps of a workflow, and the state that its step `release` reaches in every run.
#[derive(Clone, Copy)]
pub(super) struct Workflow {
    pub(super) steps: &'static str,
    pub(super) release_state: &'static str,
}

/// Commands in which a job id stands for a workflow.
const WORKFLOWS: &[(&str, Workflow)] = &[
    ("raftsman job steps", FINISHING),
    ("raftsman job retry 42.0/3 --rerun", FINISHING),
    ("raftsman job retry 42.0/3 --from-start", FINISHING),
    ("raftsman job approve", AWAITING_APPROVAL),
    ("raftsman job reject", AWAITING_APPROVAL),
];

const AWAITING_APPROVAL: Workflow =
    Workflow { steps: "[{name: release, approval: true}]", release_state: "SUSPENDED" };

const FINISHING: Workflow = Workflow {
    steps: "[{name: split, kind: echo}, {name: settle, kind: echo, after: split}, \
            {name: notify, kind: echo, after: settle, when: failure}, {name: release, kind: echo, after: settle}]",
    release_state: "SUCCEEDED",
};

/// Writes a job file, unless an earlier example has written one.
const JOB_FILE: &str = "[ -e jobs.yaml ] || \
                        echo 'jobs: [{task_id: yearly, node_group: reports, kind: sh, cron: {expression: 0 0 1 1 *}}]' > jobs.yaml";

const STOPPED_NODE: &str = "rm -rf /var/lib/raftsman; raftsman snapshot save raftsman.snapshot && \
                            raftsman snapshot restore raftsman.snapshot --data-dir /var/lib/raftsman";

/// Writes a password to a file.
const SECRET: &str = "mkdir -p /etc/reports && echo geheim > /etc/reports/db-password";

/// Creates an empty node group. A submit creates the group, which can be deleted once its jobs are purged.
const EMPTY_GROUP: &str = "raftsman job delete $(raftsman job submit sh -g old-orders --in 1h -o id) && \
                           until raftsman group list -g old-orders -o json | grep '\"finished\": 0'; do sleep 0.05; done";
/// Saves one job in a FailStore.
const SAVE: &str = "raftsman job submit sh --payload true --fail-store /var/lib/shop/failstore --addr UNUSED_ADDRESS \
                    --request-timeout 100ms; [ $? = 9 ]";
/// Creates a FailStore with one dead letter: a job that the cluster rejected.
const DEAD: &str = "mv /var/lib/shop/failstore /var/lib/shop/$RANDOM; \
                    raftsman job submit sh --retries -1 --fail-store /var/lib/shop/failstore --addr UNUSED_ADDRESS \
                    --request-timeout 100ms; \
                    raftsman fail-store replay /var/lib/shop/failstore; [ $? = 6 ]";

/// Commands that run until they are interrupted.
const LONG_RUNNING: &[&str] = &[
    "raftsman dev",
    "raftsman jobtracker",
    "raftsman tasktracker run",
    "raftsman feedback listen",
    "curl -N",
];

/// Flags that make a long-running command exit by itself.
const EXIT_FLAGS: &[&str] = &["--once", "--count"];

/// The only documented commands that are not run as written, each with the reason.
const SKIPPED: &[(&str, &str)] = &[
    ("make ", "builds the program that this test runs"),
    ("sudo", "modifies the host"),
    ("raftsman alarm test mail", "needs a mail server; the alarm tests provide one"),
    ("RAFTSMAN_SEED", "runs the simulation, which takes minutes"),
    ("T=lts_", "needs an LTS database"),
    ("mysql ", "needs an LTS database"),
    ("grpcurl ", "needs a program that no test installs"),
    ("cargo ", "rebuilds the program; `make test-git` covers `cargo install`"),
    ("FAILPOINTS=", "needs a build with failpoints"),
    ("raftsman auth recover", "needs a cluster with authentication; a server test covers it"),
];
const _: () = assert!(SKIPPED.len() <= 10, "too many skipped commands; document commands that can run");

/// Expected exit codes of the commands that do not always exit with 0.
const EXIT_CODES: &[(&str, i32)] = &[
    // No database is running. `make test-outbox` moves a real claim.
    ("raftsman outbox claim", 1),
    // The node has not stopped because of a recovery. The test of the page on sites reinstates one.
    ("raftsman cluster reinstate", 6),
    // The samples deliberately contain rows that cannot be imported.
    ("raftsman import lts examples/", 1),
    ("raftsman import xxl-job", 1),
    ("raftsman import dkron", 1),
    // The example's token does not exist.
    ("raftsman auth logout", 3),
    ("raftsman auth revoke", 3),
    // `doctor` may report a leftover of another example, such as a job without a TaskTracker.
    ("raftsman doctor", 8),
    ("raftsman doctor", 0),
    // Whether there is a difference depends on the examples that ran before.
    ("raftsman diff", 0),
    ("raftsman diff", 1),
];

fn find<T: Copy>(table: &[(&str, T)], line: &str) -> Option<T> {
    table.iter().find(|(prefix, _)| line.starts_with(prefix)).map(|(_, value)| *value)
}

pub(super) fn setup(line: &str) -> Option<&'static str> {
    find(SETUP, line)
}

pub(super) fn workflow(line: &str) -> Option<Workflow> {
    find(WORKFLOWS, line)
}

pub(super) fn skip_reason(line: &str) -> Option<&'static str> {
    find(SKIPPED, line)
}

pub(super) fn is_expected_exit(line: &str, code: Option<i32>) -> bool {
    let mut rules = EXIT_CODES.iter().filter(|(prefix, _)| line.starts_with(prefix)).peekable();
    if rules.peek().is_none() { code == Some(0) } else { rules.any(|(_, expected)| code == Some(*expected)) }
}

pub(super) fn is_long_running(line: &str) -> bool {
    let has = |flags: &[&str]| line.split_whitespace().any(|word| flags.contains(&word));
    // In other commands, `-f` names a file or makes curl fail on an error status.
    let follows = has(&["--follow"]) || has(&["-f"]) && line.contains("raftsman job logs");
    follows || (LONG_RUNNING.iter().any(|prefix| line.starts_with(prefix)) && !has(EXIT_FLAGS))
}
