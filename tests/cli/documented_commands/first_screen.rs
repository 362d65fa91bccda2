//! Runs the job file and the Python program on the README's first screen.

use std::process::Command;

use crate::support::{DevCluster, capture};

const README: &str = include_str!("../../../README.md");

#[test]
#[ignore = "slow"]
fn job_file_and_python_job_of_the_readme_work() {
    let (dev, folder) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let path = folder.path().join("jobs.yaml");
    std::fs::write(&path, first_block("yaml")).unwrap();
    dev.succeed(&["apply", "-f", path.to_str().unwrap()]);
    assert!(dev.ok("job get backup").contains("pg_dump shop"));

    let mut python = Command::new("python3");
    python.args(["-B", "-c", first_block("python")]).current_dir(folder.path());
    python.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/sdk/python/src"));
    let (code, stdout, stderr) = capture(python.env("RAFTSMAN_ADDR", &dev.address));
    assert_eq!((code, stdout.trim()), (0, "sent to ann@example.com"), "{stderr}");
}

fn first_block(language: &str) -> &'static str {
    let (_, rest) = README.split_once(&format!("```{language}\n")).expect("the README has such a block");
    rest.split_once("```").expect("the block ends").0
}
