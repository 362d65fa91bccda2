//! Models outboxes: a row becomes a job once, and is remembered until `request_window` after its confirmed deletion.

use std::sync::Arc;

use raftsman_domain::JobSpec;

use super::Model;
use crate::schema::outbox::{ConfirmOutbox, OutboxRowState, OutboxRows};
use crate::schema::reply::{Reply, SubmitReply};

impl Model {
    pub(super) fn submit_rows(&mut self, source: &OutboxRows, jobs: &[Arc<JobSpec>]) -> Reply {
        let replies = source.rows.iter().zip(jobs).map(|(row, spec)| {
            let (reply, case) = match self.outbox_rows.get(row) {
                Some(OutboxRowState::Submitted(_)) => (SubmitReply::KnownRow, "outbox row read again"),
                Some(OutboxRowState::Deleted(_)) => (SubmitReply::KnownRow, "deleted outbox row came back"),
                None => (self.submit(spec), "new outbox row"),
            };
            self.coverage(case);
            if let SubmitReply::Conflict(_) = reply {
                self.coverage("outbox row rejected");
            } else {
                self.outbox_rows.insert(*row, OutboxRowState::Submitted(source.outbox.clone()));
            }
            reply
        });
        Reply::Submitted(replies.collect())
    }

    pub(super) fn confirm_rows(&mut self, command: &ConfirmOutbox) -> Reply {
        for (row, state) in &mut self.outbox_rows {
            if command.rows.contains(row) && matches!(state, OutboxRowState::Submitted(_)) {
                *state = OutboxRowState::Deleted(self.now);
            }
        }
        Reply::Done
    }

    pub(super) fn expire_rows(&mut self) {
        let (oldest, before) = (self.now - self.limits.request_window, self.outbox_rows.len());
        self.outbox_rows.retain(|_, state| !matches!(state, OutboxRowState::Deleted(at) if *at < oldest));
        if self.outbox_rows.len() < before {
            self.coverage("outbox rows expired");
        }
    }
}
