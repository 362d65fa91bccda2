//! The program of the empty project in `crates.sh`. It runs a worker, submits a job and prints its result.

use raftsman::{JobClient, JobContext, JobResult, Payload, TaskTracker};

#[derive(serde::Serialize, serde::Deserialize)]
struct Greet {
    name: String,
}

impl Payload for Greet {
    const KIND: &'static str = "greet";
}

async fn greet(_: JobContext, payload: Greet) -> JobResult<String> {
    Ok(format!("hello {}", payload.name))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tokio::spawn(TaskTracker::builder("shop").register(greet).run_until(std::future::pending()));
    let client = JobClient::from_env().await?;
    let job = client.submit(Greet { name: "Ann".into() }).node_group("shop").await?;
    let greeting: String = job.result().await?;
    println!("{greeting}");
    Ok(())
}
