//! Stages each incident of the on-call page, runs the page's procedure for it, and checks what the page promises.

use std::path::Path;

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use super::pages;
use crate::support::{DevCluster, RAFTSMAN, capture, http};

/// Returns the commands of a section.
fn procedure(heading: &str) -> Vec<String> {
    pages::section_commands("docs/operations/on-call.md", heading)
}

/// Runs a line in a shell, and returns its exit code and output.
fn run(dev: &DevCluster, line: &str) -> (i32, String) {
    let bin = Path::new(RAFTSMAN).parent().expect("the binary is in a directory");
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap_or_default());
    let mut shell = isolated_command("bash");
    let (code, stdout, stderr) =
        capture(shell.args(["-c", line]).env("PATH", path).env("RAFTSMAN_ADDR", &dev.address));
    (code, stdout + &stderr)
}

fn succeed(dev: &DevCluster, line: &str) -> String {
    let (code, output) = run(dev, line);
    assert_eq!(code, 0, "{line}: {output}");
    output
}

#[test]
fn flood_is_counted_and_cancelled_and_other_jobs_stay() {
    let dev = DevCluster::start();
    let job = |number| json!({ "task_id": format!("n{number}"), "node_group": "mail", "kind": "newsletter" });
    http::post(&dev.address, "/v1/jobs/batch", &json!({ "jobs": Vec::from_iter((0..1_200).map(job)) }));
    dev.ok("job submit newsletter -g mail --in 1h");
    let receipt = dev.ok("job submit receipt -g mail -o id");

    let outputs = Vec::from_iter(procedure("A flood of jobs").iter().map(|line| succeed(&dev, line)));
    let has_count = |line: &str| line.split_whitespace().take(2).eq(["1201", "newsletter"]);
    assert!(outputs[1].lines().any(has_count), "{}", outputs[1]);
    assert!(outputs[2].contains("cancel: 1201 of 1201, 0 rejected"), "{}", outputs[2]);
    assert_eq!(dev.ok("job list -g mail --state waiting --state ready -o id"), receipt);
    let worker = json!({ "node_group": "mail", "identity": "w1", "start_number": 1 });
    assert_eq!(http::post(&dev.address, "/v1/poll", &worker)["jobs"][0]["job_id"], receipt);
}

#[test]
fn poison_job_is_named_and_stays_suspended_while_the_others_run() {
    let dev = DevCluster::start();
    let worker =
        |start: u64| json!({ "node_group": "trade", "identity": "w1", "start_number": start, "capacity": 4 });
    // Starts a process, and returns the one job that it receives.
    let start_worker = |start| {
        let response = http::post(&dev.address, "/v1/poll", &worker(start));
        let [job] = &response["jobs"].as_array().expect("a job starts")[..] else { panic!("{response}") };
        job.clone()
    };
    let lose_worker = |start, job: &Value| {
        let mut request = worker(start);
        (request["leave"], request["running"]) = (true.into(), json!([job["execution"]]));
        http::post(&dev.address, "/v1/poll", &request);
    };
    let poison = dev.ok("job submit parse -g trade -o id");
    for start in 1..=2 {
        lose_worker(start, &start_worker(start));
    }
    let suspected = start_worker(3);
    let waiting = dev.ok("job submit parse -g trade -o id");

    let localize = |word: &str| match word {
        "42.0" => poison.clone(),
        "43.0" => waiting.clone(),
        word => word.to_owned(),
    };
    let run_line = |line: &String| succeed(&dev, &Vec::from_iter(line.split(' ').map(localize)).join(" "));
    let outputs = Vec::from_iter(procedure("A poison job").iter().map(run_line));
    assert_eq!(outputs[0].matches("w1").count(), 2, "{}", outputs[0]);
    assert!(
        outputs[1].contains(&format!("in quarantine while it executes run {poison}/0")),
        "{}",
        outputs[1]
    );
    lose_worker(3, &suspected);
    assert_eq!(start_worker(4)["job_id"], waiting);
    assert_eq!(dev.ok("job list --state suspended -o id"), poison);
    dev.ok(&format!("job resume {poison}"));
    assert_eq!(dev.ok("job list --state suspended -o id"), "");
}

#[test]
fn erasure_deletes_the_jobs_of_one_customer_and_leaves_the_documented_traces() {
    let dev = DevCluster::start();
    let submit = |script: &str, flags: &[&str]| {
        dev.succeed(&[&["job", "submit", "sh", "--payload", script, "-o", "id"], flags].concat())
            .trim()
            .to_owned()
    };
    let finished = submit("echo customer-4711", &["--task-id", "export", "--feedback", "shop"]);
    dev.ok(&format!("job wait {finished}"));
    let running = submit("sleep 600 # customer-4711", &[]);
    wait::until("the job to start", || dev.ok("job list --state executing -o id") == running);
    let later = submit("echo customer-4711", &["--in", "1h"]);
    let other = submit("echo customer-815", &["--in", "1h"]);

    let shared = submit("true", &["--on-demand"]);
    dev.ok(&format!("job trigger {shared} --param who=customer-4711 --wait"));
    let unserved = submit("true", &["--on-demand", "-g", "offline"]);
    dev.ok(&format!("job trigger {unserved} --param who=customer-4711"));

    let [list, cancel, delete, check] = &procedure("Erase a customer's data")[..] else {
        panic!("there are four steps")
    };
    assert_eq!(succeed(&dev, list).lines().count(), 4, "a heading and three jobs");
    succeed(&dev, cancel);
    wait::until("the job to stop", || dev.ok("job list --state executing -o id").is_empty());
    succeed(&dev, delete);
    let remaining =
        || Vec::from_iter(succeed(&dev, check).lines().filter(|line| line.contains('/')).map(str::to_owned));
    assert_eq!(remaining(), [format!("{unserved}/0"), format!("{shared}/0")]);
    dev.ok(&format!("job delete {shared}"));
    dev.ok(&format!("job delete {unserved}"));
    assert_eq!(remaining(), [""; 0]);

    assert_eq!(dev.ok("job list -o id"), other);
    for job in [&finished, &running, &later] {
        assert_eq!(run(&dev, &format!("raftsman job get {job}")).0, 3);
        assert!(!dev.ok(&format!("job logs {job}")).contains("customer-4711"));
    }
    let audit = dev.ok("audit list --action delete -o json");
    assert!(
        audit.contains("export") && audit.contains("erasure request 17") && !audit.contains("customer-4711"),
        "{audit}"
    );
    assert!(dev.ok("feedback list shop").contains("export"));
    dev.ok(&format!("feedback drop shop {finished}/0"));
    assert!(!dev.ok("feedback list shop").contains("export"));
}

#[test]
fn maintenance_window_holds_new_runs_and_lets_running_ones_finish() {
    let dev = DevCluster::start();
    let worker = json!({ "node_group": "trade", "identity": "w1", "start_number": 1 });
    let running = dev.ok("job submit settle -g trade -o id");
    assert_eq!(http::post(&dev.address, "/v1/poll", &worker)["jobs"][0]["job_id"], running);
    dev.ok("job submit echo --task-id hourly --cron @hourly");

    let [planned, pause, silence, executing, resume, unsilence] = &procedure("A maintenance window")[..]
    else {
        panic!("there are six steps")
    };
    assert!(succeed(&dev, planned).contains("hourly"));
    succeed(&dev, pause);
    succeed(&dev, silence);
    assert!(succeed(&dev, executing).contains(&running));
    let held = dev.ok("job submit echo -o id");
    assert!(dev.ok(&format!("job explain {held}")).contains("is paused with all node groups"));
    assert!(dev.ok("alarm silences").contains("database upgrade"));

    succeed(&dev, resume);
    succeed(&dev, unsilence);
    dev.ok(&format!("job wait {held}"));
    assert!(!run(&dev, "raftsman doctor").1.contains("database upgrade"));
}
