//! Tests the `Emit`, `ReadInputs` and `WriteCheckpoint` calls of a TaskTracker against a fake cluster.

use std::collections::VecDeque;

use super::*;

/// The calls that a fake JobTracker has received, and the errors that it returns for the next `Emit` calls.
#[derive(Debug, Default)]
pub(super) struct WorkflowCalls {
    /// The number of the first item and the item count of each `Emit` call.
    emits: Vec<(u32, usize)>,
    faults: VecDeque<Reason>,
    /// The responses to the next `WriteCheckpoint` calls.
    pub(super) writes: VecDeque<Result<pb::WriteCheckpointResponse, RpcError>>,
}

impl WorkflowCalls {
    pub(super) fn emit(&mut self, request: &pb::EmitRequest) -> Result<pb::EmitResponse, RpcError> {
        assert_eq!((request.identity.as_str(), request.execution), ("w1", 5 << 20));
        self.emits.push((request.first, request.items.len()));
        match self.faults.pop_front() {
            Some(reason) => Err(RpcError::not_applied(reason, "injected")),
            None => Ok(pb::EmitResponse {
                items: request.first + request.items.len() as u32,
                ..Default::default()
            }),
        }
    }
}

/// Returns two inputs in three pages, of which the second is empty.
pub(super) fn inputs_page(page_token: &str) -> pb::ReadInputsResponse {
    let input = |index| vec![pb::Input { index, ..Default::default() }];
    let (inputs, next) = match page_token {
        "" => (input(0), "second"),
        "second" => (Vec::new(), "third"),
        _ => (input(1), ""),
    };
    pb::ReadInputsResponse { inputs, next_page_token: next.into(), ..Default::default() }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Produce(u32);

impl Payload for Produce {
    const KIND: &'static str = "produce";
}

/// Emits items and ignores the errors. Returns the indexes of its inputs.
async fn produce(context: JobContext, count: Produce) -> JobResult<Vec<u32>> {
    for number in 0..count.0 {
        let _ = context.emit(number).await;
    }
    let (mut inputs, mut indexes) = (context.inputs(), Vec::new());
    while let Some(input) = inputs.next().await? {
        indexes.push(input.index);
    }
    Ok(indexes)
}

/// Runs a step that emits 2,001 items. Returns its result and the calls that arrived before it.
async fn run_producer(faults: &[Reason]) -> (pb::ExecutionResult, Vec<(u32, usize)>) {
    let mut node = FakeNode::start().await;
    node.calls.lock().unwrap().faults.extend(faults);
    node.leadership.announce(node.server.address, 1);
    let _tracker = Tracker::start(&[&node], |builder| builder.label("zone", "a").register(produce));
    let mut session = node.session().await;
    assert_eq!(session.hello().await.labels["zone"], "a");
    session.welcome(1).await;
    let job = pb::JobPush {
        execution: 5 << 20,
        term: 1,
        kind: "produce".into(),
        payload: "2001".into(),
        parent: Some(pb::Parent::default()),
        ..Default::default()
    };
    session.send(FromCluster::Push(pb::Push { jobs: vec![job] })).await;
    let result = session.result().await;
    let emits = node.calls.lock().unwrap().emits.clone();
    (result, emits)
}

#[tokio::test]
async fn batches_are_retried_and_committed_before_the_success_is_reported() {
    let (result, emits) = run_producer(&[Reason::Busy, Reason::OutcomeUnknown]).await;
    assert_eq!((result.action(), &result.result[..]), (pb::Action::ExecuteSuccess, &b"[0,1]"[..]));
    assert_eq!(emits, [(0, 1000), (0, 1000), (0, 1000), (1000, 1000), (2000, 1)]);
}

#[tokio::test]
async fn execution_with_a_lost_batch_does_not_succeed() {
    for (reason, action) in [
        (Reason::WorkflowRejected, pb::Action::ExecuteFailed),
        (Reason::ExecutionUnknown, pb::Action::ExecuteException),
    ] {
        let (result, emits) = run_producer(&[reason]).await;
        assert_eq!((result.action(), emits), (action, vec![(0, 1000)]));
    }
}

#[tokio::test]
async fn mark_is_retried_until_the_cluster_itself_confirms_or_rejects_it() {
    async fn careless(context: JobContext, _: Produce) -> JobResult {
        context.load::<u32>("needs no call").await?;
        let _ = context.at_most_once().await;
        Ok(())
    }
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let _tracker = Tracker::start(&[&node], |builder| builder.register(careless));
    let mut session = node.session().await;
    session.hello().await;
    session.welcome(1).await;
    let echo = |execution| Ok(pb::WriteCheckpointResponse { execution, ..Default::default() });
    let error = |reason, text: &str| Err(RpcError::not_applied(reason, text));
    for (execution, response, action, text) in [
        (1, echo(1), pb::Action::ExecuteSuccess, ""),
        (2, error(Reason::ExecutionUnknown, "fenced"), pb::Action::ExecuteException, "fenced"),
        (3, error(Reason::Unsupported, "unknown"), pb::Action::ExecuteFailed, "unknown"),
    ] {
        node.calls.lock().unwrap().writes = [echo(0), response].into();
        let job = pb::JobPush {
            execution,
            run_id: format!("{execution}.0/0"),
            term: 1,
            kind: "produce".into(),
            payload: "0".into(),
            ..Default::default()
        };
        session.send(FromCluster::Push(pb::Push { jobs: vec![job] })).await;
        let result = session.result().await;
        assert!(result.action() == action && result.error.contains(text), "{result:?}");
    }
}
