//! Job functions and feedback handlers that run until a command from the suite ends them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use anyhow::anyhow;
use bytes::Bytes;
use raftsman::client::Feedback;
use raftsman::domain::BizLogLevel;
use raftsman::tasktracker::{FailedExecution, JobError, JobResult, RawRun, RawRunner};
use raftsman::{JobContext, RunFailure};
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::checkpoints::run_script;
use crate::line::{base64, bytes, duration, emit, respond, text, texts};

/// Routes commands to running job functions by execution id, or to feedback handlers by run id.
#[derive(Clone, Default)]
pub(crate) struct Mailboxes(Arc<Mutex<BTreeMap<String, UnboundedSender<Value>>>>);

pub(crate) type Functions = Mailboxes;
pub(crate) type Handlers = Mailboxes;

impl Mailboxes {
    fn register(&self, name: &str) -> UnboundedReceiver<Value> {
        let (sender, lines) = unbounded_channel();
        self.0.lock().expect("the lock is not poisoned").insert(name.into(), sender);
        lines
    }

    pub(crate) fn send(&self, name: &str, line: Value) {
        let mailboxes = self.0.lock().expect("the lock is not poisoned");
        // The receiver is gone if its task was aborted in the meantime.
        let _ = mailboxes.get(name).map(|lines| lines.send(line));
    }

    pub(crate) async fn handle(self, feedback: Feedback) -> Result<(), String> {
        let mut lines = self.register(feedback.run_id());
        emit(&json!({
            "event": "feedback", "run_id": feedback.run_id(), "success": feedback.is_success(), "attempt": feedback.attempt(),
            "result_base64": base64(&feedback.message().result),
        }));
        let line = lines.recv().await.unwrap_or_default();
        if text(&line, "do") == "heard" { Ok(()) } else { Err(text(&line, "error").into()) }
    }
}

pub(crate) struct Function(pub(crate) Functions);

impl RawRunner for Function {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(async move {
            let execution = context.fencing_token().to_string();
            let lines = self.0.register(&execution);
            emit(&json!({
                "event": "began", "execution": execution, "fencing_token": execution, "run_id": context.run_id(),
                "task_id": context.task_id(), "kind": context.kind(), "params": context.params(), "attempt": context.attempt(),
                "payload_base64": base64(&payload), "traceparent": context.trace().map(|trace| trace.traceparent),
                "node_group": context.node_group(), "retries_left": context.retries_left(),
                "failure": context.failure().map(describe_failure),
            }));
            let result = follow_commands(&context, lines).await;
            emit(&json!({ "event": "returned", "execution": execution }));
            result
        })
    }
}

fn describe_failure(failure: &RunFailure) -> Value {
    json!({
        "run_id": failure.run_id, "job_id": failure.job_id, "task_id": failure.task_id, "kind": failure.kind,
        "cause": failure.cause().as_str_name().trim_start_matches("RUN_FAILURE_CAUSE_"), "error": failure.error,
        "message": failure.message, "outcome_unknown": failure.outcome_unknown,
    })
}

async fn follow_commands(context: &JobContext, mut lines: UnboundedReceiver<Value>) -> JobResult<Bytes> {
    let mut is_watching = !context.params().contains_key("unwatched");
    loop {
        let line = if is_watching {
            tokio::select! {
                () = context.cancelled() => {
                    is_watching = false;
                    let reason = context.stop_cause().map(ToString::to_string);
                    emit(&json!({ "event": "asked_to_stop", "execution": context.fencing_token().to_string(), "reason": reason }));
                    continue;
                }
                line = lines.recv() => line,
            }
        } else {
            // A job that blocks its thread cannot be dropped after the grace period, so the suite decides when it ends.
            tokio::task::block_in_place(|| lines.blocking_recv())
        };
        let line = line.unwrap_or_default();
        match text(&line, "do") {
            "log" => context.biz_logger().log(level(&line), text(&line, "text")),
            "progress" if line["done"].is_number() => {
                let (done, total) = (line["done"].as_u64(), line["total"].as_u64());
                report_progress(context, &line, done.unwrap_or_default(), total.unwrap_or_default());
            }
            "progress" => report_progress(context, &line, line["percent"].as_u64().unwrap_or_default(), 100),
            "emit" => respond(&line, emit_items(context, &line).await.unwrap_or_else(failure)),
            "inputs" => respond(&line, read_inputs(context).await.unwrap_or_else(failure)),
            "script" => run_script(context, &line["calls"]).await?,
            "throw" => return Err(thrown(&line)),
            _ => return outcome(&line),
        }
    }
}

fn report_progress(context: &JobContext, line: &Value, done: u64, total: u64) {
    match line["message"].as_str() {
        Some(message) => context.progress_with_message(done, total, message),
        None => context.progress(done, total),
    }
}

pub(crate) async fn report_failure(failure: FailedExecution) {
    emit(&json!({
        "event": "failed", "execution": failure.context.fencing_token().to_string(), "cause": failure.cause.to_string(),
        "error": format!("{:#}", failure.error), "retries_left": failure.retries_left,
    }));
}

fn thrown(line: &Value) -> anyhow::Error {
    if line["panic"] == true {
        // Each place needs its own line.
        match text(line, "place") {
            "parse" => panic!("{}", text(line, "error")),
            "charge" => panic!("{}", text(line, "error")),
            _ => panic!("{}", text(line, "error")),
        }
    }
    let mut messages = vec![text(line, "error").to_owned()];
    messages.extend(texts(line, "causes").map(str::to_owned));
    let innermost = anyhow!(messages.pop().unwrap_or_default());
    messages.into_iter().rfold(innermost, anyhow::Error::context)
}

pub(crate) async fn emit_items(context: &JobContext, line: &Value) -> JobResult<Value> {
    let items: Vec<String> = texts(line, "items").map(String::from).collect();
    for item in items {
        context.emit(item).await?;
    }
    Ok(json!({}))
}

async fn read_inputs(context: &JobContext) -> JobResult<Value> {
    let (mut inputs, mut all) = (context.inputs(), Vec::new());
    while let Some(input) = inputs.next().await? {
        input.result::<String>()?;
        all.push(json!({ "step": input.step, "result_base64": base64(&input.result) }));
    }
    Ok(json!({ "inputs": all }))
}

fn failure(error: anyhow::Error) -> Value {
    json!({ "error": { "message": error.to_string() } })
}

fn level(line: &Value) -> BizLogLevel {
    match text(line, "level") {
        "DEBUG" => BizLogLevel::Debug,
        "WARN" => BizLogLevel::Warn,
        "ERROR" => BizLogLevel::Error,
        _ => BizLogLevel::Info,
    }
}

fn outcome(line: &Value) -> JobResult<Bytes> {
    let error = text(line, "error");
    match text(line, "action") {
        "EXECUTE_SUCCESS" => Ok(bytes(line, "result_base64")),
        "EXECUTE_FAILED" => Err(JobError::fail(error)),
        "EXECUTE_LATER" => {
            Err(JobError::Later { after: duration(line, "retry_after"), why: error.into() }.into())
        }
        _ => Err(anyhow!("{error}")),
    }
}
