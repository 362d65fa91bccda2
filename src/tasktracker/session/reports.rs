//! Sends the messages that are due: heartbeats, log lines, results and the final `Leave`.

use pb::session_request::Message as ToCluster;
use raftsman_domain::Millis;
use raftsman_protocol::{pb, truncate_utf8};

use super::events::Effect;
use super::heartbeat::plus;
use super::log_buffer::size_of_lines;
use super::{Phase, Session};

/// How long a draining TaskTracker waits for the last acknowledgements after its drain timeout.
pub(super) const LEAVE_TIMEOUT: Millis = Millis::from_secs(2);
/// The limits of one `Completed` message.
const COMPLETED_MAX: usize = 512;
const COMPLETED_BYTES_MAX: usize = 1 << 20;

impl Session {
    /// Sends every message that is due. Results go before all messages that can wait.
    pub(super) fn report(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        if let Some(draining) = self.draining.as_mut().filter(|draining| !draining.reported) {
            draining.reported = true;
            effects.push(Effect::Send(ToCluster::Leave(pb::Leave { done: false, highest_started: None })));
        }
        self.report_lines(now, effects);
        self.report_results(effects);
        for (reason, executions) in std::mem::take(&mut self.returned) {
            effects
                .push(Effect::Send(ToCluster::Returned(pb::Returned { executions, reason: reason.into() })));
        }
        while let Some(message) = self.samples.next_message() {
            effects.push(Effect::Send(ToCluster::Samples(message)));
        }
        let free_slots = self.free_slots();
        let has_free_slots_again = self.reported_full && free_slots > 0;
        if (std::mem::take(&mut self.must_report_slots) || has_free_slots_again) && self.draining.is_none() {
            self.reported_full = free_slots == 0;
            effects.push(Effect::Send(ToCluster::Pull(pb::Pull { free_slots })));
        }
        if self.heartbeats.due_at() <= now {
            if self.heartbeats.awaits_acknowledgement() {
                effects.push(Effect::RenewLease(Box::new(self.heartbeat_poll())));
            }
            effects.push(Effect::Send(ToCluster::Heartbeat(self.heartbeat(now))));
        }
    }

    fn heartbeat_poll(&self) -> pb::PollRequest {
        pb::PollRequest {
            node_group: self.info.node_group.clone(),
            identity: self.info.identity.clone(),
            start_number: self.info.start_number,
            kinds: self.info.kinds.clone(),
            excludes_commands: self.info.traits.excludes_commands,
            fixed_identity: self.info.traits.fixed_identity,
            continues_at_most_once: self.info.traits.continues_at_most_once,
            secret_kinds: self.info.secret_kinds.clone(),
            failure_handler_kinds: self.info.failure_handler_kinds.clone(),
            heartbeat_only: true,
            session_id: self.session_id.clone(),
            ..pb::PollRequest::default()
        }
    }

    fn heartbeat(&mut self, now: Millis) -> pb::Heartbeat {
        pb::Heartbeat {
            sequence: self.heartbeats.send(now),
            sent_at_ms: now.get(),
            running: self.running.keys().copied().collect(),
            free_slots: self.free_slots(),
        }
    }

    fn report_lines(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        if self.lines_due.is_some_and(|due| due <= now) {
            self.lines_due = None;
            let unsent = std::mem::take(&mut self.progress_unsent);
            let within_limit = |progress: pb::ExecutionProgress| pb::ExecutionProgress {
                message: truncate_utf8(progress.message, self.progress_message_bytes_max),
                ..progress
            };
            let executions: Vec<_> =
                unsent.iter().filter_map(|one| self.progress.get(one).cloned()).map(within_limit).collect();
            if !executions.is_empty() {
                effects.push(Effect::Send(ToCluster::Progress(pb::Progress { executions })));
            }
            while let Some(message) = self.lines.next_message(&self.unsent, self.result_lines_bytes_max) {
                effects.push(Effect::Send(ToCluster::BizLogs(message)));
            }
        }
    }

    fn report_results(&mut self, effects: &mut Vec<Effect>) {
        let free_slots = self.free_slots();
        while !self.unsent.is_empty() && self.window.has_room(self.results_in_flight()) {
            let mut results = Vec::new();
            let mut bytes = 0;
            while results.len() < COMPLETED_MAX
                && bytes < COMPLETED_BYTES_MAX
                && self.window.has_room(self.results_in_flight())
            {
                let Some(execution) = self.unsent.pop_first() else { break };
                let result =
                    self.unacknowledged.get_mut(&execution).expect("every unsent result is unacknowledged");
                let lines = self.lines.take_for_result(execution, self.result_lines_bytes_max);
                bytes += result.result.len() + result.error.len() + size_of_lines(&lines);
                results.push(pb::ExecutionResult {
                    lines,
                    ..with_allowed_origin(result, self.origin_bytes_max)
                });
                result.resent = true;
            }
            effects.push(Effect::Send(ToCluster::Completed(pb::Completed { results, free_slots })));
            // The `Completed` message has already reported the free slots.
            self.must_report_slots = false;
            self.reported_full &= free_slots == 0;
        }
    }

    /// Ends the unfinished minute, and returns the samples that have not been sent.
    pub(crate) fn last_samples(&mut self, usage: super::MinuteStanding) -> Option<pb::Samples> {
        self.samples.end_minute(usage, 0, self.info.capacity.into());
        self.samples.next_message()
    }

    pub(super) fn leave_when_done(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        let Some(draining) = &self.draining else { return };
        let attached = self.phase == Phase::Attached;
        let timed_out = now >= plus(draining.until, LEAVE_TIMEOUT);
        let may_leave = match self.phase {
            Phase::Attached => draining.reported,
            // The hello registers the TaskTracker, so leaving before the welcome would keep it online.
            Phase::Greeting { .. } => false,
            Phase::Detached => true,
        };
        let all_reported = self.unacknowledged.is_empty() && may_leave;
        if self.has_left || !self.running.is_empty() || !(all_reported || timed_out) {
            return;
        }
        self.has_left = true;
        if attached {
            effects.push(Effect::Send(ToCluster::Leave(pb::Leave {
                done: true,
                highest_started: Some(self.highest_started),
            })));
        }
        effects.push(Effect::Finished);
    }
}

/// Applies the limit when a result is sent, because a stored result can reach another version of the cluster.
fn with_allowed_origin(result: &pb::ExecutionResult, bytes_max: u32) -> pb::ExecutionResult {
    let mut result = result.clone();
    if bytes_max == 0 {
        result.error_origin = None;
    }
    if let Some(origin) = &mut result.error_origin {
        for text in [&mut origin.r#type, &mut origin.file, &mut origin.function] {
            *text = truncate_utf8(std::mem::take(text), bytes_max as usize);
        }
    }
    result
}
