//! Shows an approver the input of a run, the results so far and the steps that an approval releases.

use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::{Reason, pb};

use crate::common::connect::workflows;
use crate::common::json;
use crate::common::output::{counted, printable};

/// Returns `None` if the child has ended, or its workflow is outside the caller's scope.
pub(super) async fn read(
    client: &JobClient,
    child_run_id: &str,
) -> Result<Option<pb::Approval>, ClientError> {
    let request = pb::GetApprovalRequest { run_id: child_run_id.into() };
    match client.read(request, async |via, request| workflows(via).get_approval(request).await).await {
        Err(error) if matches!(error.reason(), Some(Reason::RunNotFound | Reason::PermissionDenied)) => {
            Ok(None)
        }
        response => Ok(response?.approval),
    }
}

/// Returns one indented line for each fact. Params are never shortened.
pub(super) fn text(approval: &pb::Approval) -> String {
    let mut lines =
        vec![format!("Run: {}, scheduled for {}", approval.run_id, json::time(approval.planned_time))];
    lines.extend(approval.params.iter().map(|(name, value)| format!("Param: {name}={value}")));
    let is_secret = approval.payload.is_empty() && approval.payload_bytes > 0;
    let payload =
        if is_secret { Some("(secret)".to_owned()) } else { data(&approval.payload, approval.payload_bytes) };
    lines.extend(payload.map(|text| format!("Payload: {text}")));
    for result in &approval.results {
        let facts = [
            Some(json::enum_name(result.state().as_str_name(), "STEP_STATE_").to_owned()),
            (result.items > 0).then(|| counted(result.items, "item", "items")),
            data(&result.result, result.result_bytes),
        ];
        let facts: Vec<String> = facts.into_iter().flatten().collect();
        lines.push(format!("Step {}: {}", result.step, facts.join(", ")));
    }
    for (label, names) in [("Releases", &approval.released_steps), ("Approvers", &approval.approvers)] {
        lines.extend((!names.is_empty()).then(|| format!("{label}: {}", names.join(", "))));
    }
    lines.iter().map(|line| ["  ", &printable(line), "\n"].concat()).collect()
}

fn data(start: &[u8], size: u32) -> Option<String> {
    (size > 0).then(|| match std::str::from_utf8(start) {
        Ok(text) if start.len() == size as usize => text.trim_end().to_owned(),
        Ok(text) => format!("{text}… ({size} bytes)"),
        Err(_) => format!("{} of binary data", counted(size, "byte", "bytes")),
    })
}
