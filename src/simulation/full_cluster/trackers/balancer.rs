//! A load balancer in front of the JobTrackers.
//!
//! A TaskTracker behind it sends each result in a request of its own to any node, and repeats it until it has an answer. Requests are
//! delayed, wait for a frozen node, and lose their responses. The handling mirrors the HTTP API's results without a session.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{ExecutionId, Identity, NodeGroup};
use raftsman_jobtracker::JobTracker;
use raftsman_state_machine::schema::command::{Complete, Completion};
use raftsman_state_machine::schema::reply::CompleteReply;
use raftsman_state_machine::{Command, Reply};

use crate::full_cluster::world::{SimEvent, World};
use crate::history::CheckFailure;
use crate::tracker::{Ms, ToTracker};

/// The time after which a TaskTracker sends an unanswered result again.
const RESEND_AFTER: Ms = 600;
/// How long a node works on a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// One process of a TaskTracker, and a result of it.
#[derive(Clone, Debug)]
pub(in crate::full_cluster) struct Report {
    tracker: usize,
    start: u64,
    result: Completion,
}

/// The answers that the nodes have produced since the last tick.
pub(in crate::full_cluster) type Answers = Arc<Mutex<Vec<(Report, CompleteReply)>>>;

impl World {
    pub(in crate::full_cluster) fn is_behind_balancer(&self, tracker: usize) -> bool {
        tracker < self.options.balanced_trackers
    }

    pub(in crate::full_cluster) fn send_through_balancer(
        &mut self,
        tracker: usize,
        results: Vec<Completion>,
    ) {
        for result in results {
            self.resend_report(Report { tracker, start: self.trackers[tracker].start, result });
        }
    }

    pub(in crate::full_cluster) fn resend_report(&mut self, report: Report) {
        let process = &self.trackers[report.tracker];
        if !process.alive || process.start != report.start || !process.awaits_answer(report.result.execution)
        {
            return;
        }
        if self.cut_until[report.tracker] <= self.now {
            let host = self.rng.below(self.hosts.len());
            let delay = self.request_delay();
            self.after(delay, SimEvent::ReportArrives { host, report: report.clone() });
        }
        self.after(RESEND_AFTER, SimEvent::ResendReport { tracker: report.tracker, report });
    }

    fn request_delay(&mut self) -> Ms {
        let longest = if !self.healing && self.rng.percent(10) { 2_500 } else { 4 };
        self.rng.between(1, longest)
    }

    pub(in crate::full_cluster) fn report_arrives(&mut self, host: usize, report: Report) {
        let Some(node) = self.hosts[host].up.as_ref().map(|up| up.tracker.clone()) else { return };
        if node.leader().is_none() {
            let known = node.raft().metrics().leader.filter(|leader| Some(*leader) != self.hosts[host].id);
            if let Some(host) = self.hosts.iter().position(|other| known.is_some() && other.id == known) {
                let delay = self.request_delay();
                self.after(delay, SimEvent::ReportArrives { host, report });
            }
            return;
        }
        if self.leader() != Some(host) && node.is_behind_execution(report.result.execution) {
            self.covered("results that reached a replaced leader");
        }
        let process = &self.trackers[report.tracker];
        let (name, answers) =
            ((process.node_group.clone(), process.identity.clone()), Arc::clone(&self.answers));
        self.hosts[host].spawn(async move {
            if let Some(answer) = complete(&node, &name, report.result.clone()).await {
                answers.lock().push((report, answer));
            }
        });
    }

    /// Sends the new answers on their way, or loses them.
    pub(in crate::full_cluster) fn collect_answers(&mut self) {
        let answers = std::mem::take(&mut *self.answers.lock());
        for (Report { tracker, start, result }, answer) in answers {
            if self.healing || !self.rng.percent(10) {
                let (delay, execution) = (self.rng.between(1, 4), result.execution);
                self.after(delay, SimEvent::AnswerArrives { tracker, start, execution, answer });
            }
        }
    }

    pub(in crate::full_cluster) fn answer_arrives(
        &mut self,
        number: usize,
        start: u64,
        execution: ExecutionId,
        answer: CompleteReply,
    ) -> Result<(), CheckFailure> {
        self.history.check_final_answer(execution, answer)?;
        if self.trackers[number].start != start || self.cut_until[number] > self.now {
            return Ok(());
        }
        self.covered("results that a balancer delivered");
        let message = ToTracker::CompletedAck(vec![(execution, answer)]);
        self.with_tracker(number, |tracker, now, actions| tracker.received(now, message, actions))
    }
}

/// Returns `None` for an error, which the TaskTracker retries.
async fn complete(
    node: &JobTracker,
    name: &(NodeGroup, Identity),
    result: Completion,
) -> Option<CompleteReply> {
    if node.is_behind_execution(result.execution) {
        node.linearize(REQUEST_TIMEOUT).await.ok()?;
    }
    if node.with_state(|machine| machine.tables().is_foreign_execution(result.execution, Some(name))) {
        return Some(CompleteReply::Stale);
    }
    let command = Command::Complete(Complete { results: vec![result] });
    match node.command(command.admission_queue(), command, REQUEST_TIMEOUT).await.ok()?.reply {
        Reply::Completed(answers) => answers.first().copied(),
        _ => None,
    }
}
