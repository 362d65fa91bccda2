//! Decodes values with any release of the Rust SDK; compare.py describes the input and output.
//!
//! A released `TestJob` cannot set a content type, so all payloads have the default one.

use std::collections::BTreeMap;
use std::fmt::Debug;

use raftsman::tasktracker::testing::{TestJob, Tester};
use raftsman::{JobContext, JobResult, Payload};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Serialize, Deserialize)]
struct Record<T> {
    value: T,
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Probe<T>(T);

impl<T: Serialize + DeserializeOwned + Send + 'static> Payload for Probe<T> {
    const KIND: &'static str = "probe";
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    for (index, line) in std::io::stdin().lines().enumerate() {
        let line = line?;
        let fields: Vec<&str> = line.split('\t').collect();
        macro_rules! probe {
            ($($target:ty),*) => {{$(
                if let Some(value) = decode::<$target>(fields[1], fields[2]).await {
                    println!("{index}\t{}\t{value}", stringify!($target));
                }
            )*}};
        }
        match fields[0] {
            "scalar" => probe!(Value, String, i64, Option<u8>, i128, f32, f64, bool),
            "list" => probe!(Vec<Value>, Vec<Option<i64>>, (i64, String)),
            _ => probe!(BTreeMap<String, Value>, Record<Option<f64>>, Record<Vec<String>>),
        }
    }
    Ok(())
}

async fn decode<T>(content_type: &str, text: &str) -> Option<String>
where
    T: Debug + Serialize + DeserializeOwned + Send + 'static,
{
    let outcome = if content_type.is_empty() {
        Tester::of(describe_result::<T>).run(TestJob::of(&Probe(0)).input("step", text.to_owned())).await
    } else {
        Tester::of(describe_payload::<T>).run(TestJob::raw("probe", text.to_owned())).await
    };
    outcome.is_success().then(|| outcome.result().expect("the job returns a string"))
}

async fn describe_payload<T: Debug>(_: JobContext, payload: Probe<T>) -> JobResult<String> {
    Ok(format!("{:?}", payload.0))
}

async fn describe_result<T: Debug + DeserializeOwned>(
    context: JobContext,
    _: Probe<u8>,
) -> JobResult<String> {
    let input = context.inputs_of("step").next().await?.expect("the job has an input");
    Ok(format!("{:?}", input.result::<T>()?))
}
