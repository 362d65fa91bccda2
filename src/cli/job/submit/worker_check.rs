//! Warns if no online TaskTracker accepts a submitted job. The check runs while the job is being sent, and its own
//! failure is ignored, because the caller may not be allowed to list nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, ready, select};
use raftsman_client::{ClientError, JobClient};
use raftsman_domain::http_request::HTTP_KIND;
use raftsman_domain::shell_command::SHELL_KIND;
use raftsman_protocol::pb;

use crate::common::connect::nodes;
use crate::common::output::warn;
use crate::common::pagination::page_size;

/// How long the check may continue after the submit. It starts first and only reads, so it rarely needs any of this.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

type Labels = BTreeMap<String, String>;

/// The kinds that a job needs, each with its labels, by node group.
pub(super) struct WorkerCheck(BTreeMap<String, BTreeSet<(String, Labels)>>);

impl WorkerCheck {
    pub(super) fn of(job: &pb::Job) -> WorkerCheck {
        let mut check = WorkerCheck(BTreeMap::new());
        check.add(&job.node_group, &job.kind, &job.labels, &job.steps);
        check
    }

    /// Awaits `submit`, and prints the warnings if `is_stored` says that the cluster has stored the job.
    pub(super) async fn during<T>(
        &self,
        client: &JobClient,
        submit: impl Future<Output = Result<T, ClientError>>,
        is_stored: impl FnOnce(&T) -> bool,
    ) -> Result<T, ClientError> {
        let (check, submit) = (pin!(self.warnings(client)), pin!(submit));
        let (response, check) = match select(check, submit).await {
            Either::Left((warnings, submit)) => (submit.await?, Either::Left(ready(warnings))),
            Either::Right((response, check)) => (response?, Either::Right(check)),
        };
        if is_stored(&response) {
            tokio::time::timeout(GRACE_PERIOD, check).await.into_iter().flatten().for_each(warn);
        }
        Ok(response)
    }

    fn add(&mut self, group: &str, kind: &str, labels: &Labels, steps: &[pb::Step]) {
        // Workflows, timers and plain approvals need no TaskTracker themselves.
        if steps.is_empty() && !kind.is_empty() {
            self.0.entry(group.into()).or_default().insert((kind.into(), labels.clone()));
        }
        for step in steps {
            let step_group = if step.node_group.is_empty() { group } else { &step.node_group };
            let required = if step.labels.is_empty() && step_group == group { labels } else { &step.labels };
            self.add(step_group, &step.kind, required, &step.steps);
        }
    }

    async fn warnings(&self, client: &JobClient) -> Vec<String> {
        let mut warnings = Vec::new();
        for (group, needs) in &self.0 {
            let request = pb::ListNodesRequest {
                r#type: pb::NodeType::Tasktracker.into(),
                node_group: group.clone(),
                online_only: true,
                page_size: page_size(0, 0),
                ..Default::default()
            };
            let listed =
                client.read(request, async |via, request| nodes(via).list_nodes(request).await).await;
            if let Some(page) = listed.ok().filter(|page| page.next_page_token.is_empty()) {
                let online = &page.nodes;
                warnings.extend(needs.iter().filter_map(|need| warning(group, &need.0, &need.1, online)));
            }
        }
        warnings.dedup();
        warnings
    }
}

fn warning(group: &str, kind: &str, labels: &Labels, online: &[pb::Node]) -> Option<String> {
    let accepts = |node: &&pb::Node| {
        let is_excluded = kind == HTTP_KIND || (kind == SHELL_KIND && node.excludes_commands);
        (node.kinds.is_empty() && !is_excluded) || node.kinds.iter().any(|own| own == kind)
    };
    let offers = |node: &&pb::Node| labels.iter().all(|(key, value)| node.labels.get(key) == Some(value));
    let eligible: Vec<&pb::Node> = online.iter().filter(accepts).filter(offers).collect();
    if eligible.iter().any(|node| !node.draining) {
        return None;
    }
    if !eligible.is_empty() {
        return Some(format!(
            "the TaskTrackers in node group {group:?} that could run kind {kind:?} are drained, so the job waits; \
             see `raftsman node list`"
        ));
    }
    if online.iter().any(|node| accepts(&node)) {
        let required: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        return Some(format!(
            "no online TaskTracker in node group {group:?} offers the labels {:?} for kind {kind:?}, so the job \
             waits for one",
            required.join(",")
        ));
    }
    let usable = online.iter().filter(|node| !node.draining);
    let accepted: BTreeSet<&str> = usable.flat_map(|node| &node.kinds).map(String::as_str).collect();
    let detail = if kind == HTTP_KIND {
        "; start one with --allow-url, as `raftsman job explain` shows for the job".to_owned()
    } else if kind == SHELL_KIND && online.iter().any(|node| node.excludes_commands) {
        "; a TaskTracker without --kind runs no commands, so start one with --script-from-payload".to_owned()
    } else if accepted.is_empty() {
        "; see `raftsman help tasktracker`".to_owned()
    } else {
        format!("; the accepted kinds are {}", Vec::from_iter(accepted).join(", "))
    };
    Some(format!(
        "no online TaskTracker in node group {group:?} accepts kind {kind:?}, so the job waits for one{detail}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workflow_needs_the_kinds_of_its_steps_in_their_node_groups() {
        let step = |group: &str, kind: &str, steps| pb::Step {
            node_group: group.into(),
            kind: kind.into(),
            steps,
            ..Default::default()
        };
        let nested = step("media", "", vec![step("", "resize", vec![])]);
        let steps = vec![step("", "build", vec![]), step("", "", vec![]), nested];
        let job = pb::Job { node_group: "ci".into(), kind: "workflow".into(), steps, ..Default::default() };
        let job = pb::Job { labels: Labels::from([("os".into(), "mac".into())]), ..job };
        let expected = r#"{"ci": {("build", {"os": "mac"})}, "media": {("resize", {})}}"#;
        assert_eq!(format!("{:?}", WorkerCheck::of(&job).0), expected);
    }

    #[test]
    fn tasktracker_without_kinds_accepts_all_unless_it_is_draining() {
        let node = |draining| [pb::Node { draining, ..Default::default() }];
        assert_eq!(warning("ci", "build", &Labels::new(), &node(false)), None);
        assert!(warning("ci", "build", &Labels::new(), &node(true)).unwrap().contains("are drained"));
        assert!(warning("ci", HTTP_KIND, &Labels::new(), &node(false)).unwrap().contains("--allow-url"));
    }

    #[test]
    fn tasktracker_that_excludes_commands_accepts_only_the_other_kinds() {
        let online = [pb::Node { excludes_commands: true, ..Default::default() }];
        assert_eq!(warning("ci", "build", &Labels::new(), &online), None);
        assert!(
            warning("ci", SHELL_KIND, &Labels::new(), &online).unwrap().contains("--script-from-payload")
        );
    }

    #[test]
    fn tasktracker_must_offer_the_labels() {
        let disk = |value: &str| Labels::from([("disk".into(), value.into())]);
        let online = [pb::Node { labels: disk("ssd"), ..Default::default() }];
        assert_eq!(warning("ci", "build", &disk("ssd"), &online), None);
        assert!(warning("ci", "build", &disk("hdd"), &online).unwrap().contains("disk=hdd"));
    }
}
