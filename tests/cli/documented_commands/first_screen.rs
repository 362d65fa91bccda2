//! Runs the job file, the breaker and the Python program of the README, and the cheat sheet's Python program.

use std::process::Command;

use crate::support::{DevCluster, capture};

const README: &str = include_str!("../../../README.md");
const CHEAT_SHEET: &str = include_str!("../../../docs/reference/cheat-sheet.md");

#[test]
#[ignore = "slow"]
fn job_file_and_python_job_of_the_readme_work() {
    let (dev, folder) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let path = folder.path().join("jobs.yaml");
    // The second block is a further field of the job in the first.
    let fields: Vec<&str> = blocks(README, "yaml").collect();
    std::fs::write(&path, fields.join("    ")).unwrap();
    dev.succeed(&["apply", "-f", path.to_str().unwrap()]);
    assert!(dev.ok("job get backup").contains("pg_dump shop"));
    assert!(dev.ok("gate show webhooks -o json").contains(r#""failures": 5"#));

    assert_eq!(run_python(&dev, README), "sent to ann@example.com");
    assert_eq!(run_python(&dev, CHEAT_SHEET), "sent to ann");
}

/// Runs the last Python block of a page, and returns its output.
fn run_python(dev: &DevCluster, page: &'static str) -> String {
    let (mut python, folder) = (Command::new("python3"), tempfile::tempdir().expect("a temporary directory"));
    python
        .args(["-B", "-c", blocks(page, "python").last().expect("the page has a program")])
        .current_dir(folder.path());
    python.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/sdk/python/src"));
    let (code, stdout, stderr) = capture(python.env("RAFTSMAN_ADDR", &dev.address));
    assert_eq!(code, 0, "{stderr}");
    stdout.trim().to_owned()
}

fn blocks(page: &'static str, language: &'static str) -> impl Iterator<Item = &'static str> {
    page.split("```")
        .skip(1)
        .step_by(2)
        .filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}
