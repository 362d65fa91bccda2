//! What a stage has to know of single commands: what must be there before, which go on until they are stopped, and which
//! cannot run on one machine, with the reason. Each is found by how the command begins.

/// What a user would have made before, in the same shell.
const BEFORE: &[(&str, &str)] = &[
    ("raftsman jobtracker --config", "raftsman config init > /etc/raftsman/raftsman.toml"),
    ("raftsman job submit order.ship -g trade --payload-file", r#"echo '{"order_id":1}' > order.json"#),
    ("raftsman job resume --task-id", "raftsman job suspend --task-id nightly -g reports"),
    ("raftsman group delete", EMPTY_GROUP),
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
    ("raftsman cluster recover", STOPPED_NODE),
    ("raftsman doctor --data-dir", STOPPED_NODE),
];

const STOPPED_NODE: &str = "rm -rf /var/lib/raftsman; raftsman snapshot save raftsman.snapshot && \
                            raftsman snapshot restore raftsman.snapshot --data-dir /var/lib/raftsman";

/// A password in a file.
const SECRET: &str = "mkdir -p /etc/reports && echo geheim > /etc/reports/db-password";

/// A group is known by its jobs, and may be deleted when they are forgotten.
const EMPTY_GROUP: &str = "raftsman job delete $(raftsman job submit sh -g old-orders --in 1h -o id) && \
                           until raftsman group list -g old-orders -o json | grep '\"finished\": 0'; do sleep 0.05; done";
/// One job that waits in a FailStore.
const SAVE: &str = "raftsman job submit sh --payload true --fail-store /var/lib/shop/failstore --addr NOBODY --patience 100ms; \
                    [ $? = 9 ]";
/// One that the cluster refused.
const DEAD: &str = "mv /var/lib/shop/failstore /var/lib/shop/$RANDOM; \
                    raftsman job submit sh --retries -1 --fail-store /var/lib/shop/failstore --addr NOBODY --patience 100ms; \
                    raftsman fail-store replay /var/lib/shop/failstore; [ $? = 6 ]";

/// What goes on until it is stopped.
const GOES_ON: &[&str] = &[
    "raftsman dev",
    "raftsman jobtracker",
    "raftsman tasktracker run",
    "raftsman feedback listen",
    "curl -N",
];

/// What makes one of them end, or another go on.
const ENDS: &[&str] = &["--once", "--count"];
const FOLLOWS: &[&str] = &["-f", "--follow"];

/// Why a command is not run: the only ones that the pages show and no test runs as they are typed.
const NOT_HERE: &[(&str, &str)] = &[
    ("make ", "builds the program that this test runs"),
    ("sudo", "changes the machine that it runs on"),
    ("raftsman alarm test mail", "needs a mail server; the tests of alarms bring one"),
    ("RAFTSMAN_SEED", "runs the simulation, for minutes"),
    ("T=lts_", "needs the database of LTS"),
    ("mysql ", "needs the database of LTS"),
    ("grpcurl ", "needs a program that no test installs"),
    ("cargo install", "builds the program anew; `make test-git` does that"),
    ("FAILPOINTS=", "needs a build that has places to fail"),
    ("raftsman auth recover", "needs a cluster that asks who calls; a test of the JobTrackers recovers one"),
];
const _: () = assert!(NOT_HERE.len() <= 10, "what is shown should run: show something else");

/// Exit codes other than 0 that are right.
const EXITS: &[(&str, i32)] = &[
    // Some rows of the sample cannot be imported, each for another reason.
    ("raftsman import lts examples/", 1),
    ("raftsman import xxl-job", 1),
    ("raftsman import dkron", 1),
    // There is no such token.
    ("raftsman auth revoke", 3),
    // What other examples leave behind may be wrong: a job for which there is no TaskTracker.
    ("raftsman doctor", 8),
    ("raftsman doctor", 0),
];

fn find<T: Copy>(table: &[(&str, T)], line: &str) -> Option<T> {
    table.iter().find(|(begins, _)| line.starts_with(begins)).map(|(_, value)| *value)
}

pub(super) fn before(line: &str) -> Option<&'static str> {
    find(BEFORE, line)
}

pub(super) fn not_here(line: &str) -> Option<&'static str> {
    find(NOT_HERE, line)
}

pub(super) fn ends_well(line: &str, code: Option<i32>) -> bool {
    let mut right = EXITS.iter().filter(|(begins, _)| line.starts_with(begins)).peekable();
    if right.peek().is_none() { code == Some(0) } else { right.any(|(_, right)| code == Some(*right)) }
}

pub(super) fn goes_on(line: &str) -> bool {
    let has = |flags: &[&str]| line.split_whitespace().any(|word| flags.contains(&word));
    has(FOLLOWS) || (GOES_ON.iter().any(|begins| line.starts_with(begins)) && !has(ENDS))
}
