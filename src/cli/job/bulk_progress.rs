//! Sends the confirmed ids of `raftsman job bulk` in batches, prints the progress, and reports how far an interrupted action got.

use std::pin::pin;

use raftsman_client::JobClient;
use raftsman_protocol::{Reason, pb};
use raftsman_tasktracker::shutdown_signal;

use super::super::common::connect::{new_idempotency, selections};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::output::{counted, print_stderr};
use super::plan::print_warnings;

/// The number of ids per request. Progress is printed after each request.
pub(super) const BATCH_SIZE: usize = 1_000;

/// What running an interrupted command again does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    DoesTheRest,
    RunsJobsAgain,
}

pub(super) struct Progress<'a> {
    /// The name of the action on the command line.
    name: String,
    /// The ids to which the server has not responded yet.
    pending: &'a [String],
    /// The number of matches, including those that the selection has rejected.
    total: usize,
    pub(super) rejected: Vec<pb::RefusedAct>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(name: String, ids: &'a [String], rejected: Vec<pb::RefusedAct>) -> Progress<'a> {
        Progress { name, pending: ids, total: ids.len() + rejected.len(), rejected }
    }

    /// Sends `request` with each batch of ids, until a request fails or the process is asked to stop.
    pub(super) async fn apply(
        &mut self,
        client: &JobClient,
        request: &pb::ActOnJobsRequest,
    ) -> CommandResult {
        let mut stop = pin!(shutdown_signal());
        for batch in self.pending.chunks(BATCH_SIZE) {
            let response = tokio::select! {
                biased;
                () = &mut stop => return Err(Failure::Interrupted),
                response = send(client, request, batch) => response?,
            };
            print_warnings(response.plan.as_ref());
            self.rejected.extend(response.refused);
            self.pending = &self.pending[batch.len()..];
            let (name, total, rejected) = (&self.name, self.total, self.rejected.len());
            print_stderr(format_args!(
                "{name}: {} of {total}, {rejected} rejected",
                total - self.pending.len()
            ));
        }
        Ok(())
    }

    /// Explains an action that [`Progress::apply`] did not finish. If it cannot be repeated, the ids that it did not reach join the
    /// rejected ones, so that a person can finish it.
    pub(super) fn report_unfinished(&mut self, repeat: Repeat) {
        let (unknown, unsent) = self.pending.split_at(self.pending.len().min(BATCH_SIZE));
        let applied = self.total - self.pending.len() - self.rejected.len();
        print_stderr(format_args!(
            "{} did not finish: it was applied to {applied} of {}, may have been applied to {} more, and did not reach {}",
            self.name,
            counted(self.total, "match", "matches"),
            unknown.len(),
            unsent.len()
        ));
        if repeat == Repeat::DoesTheRest {
            return print_stderr("run the same command again to do the rest");
        }
        print_stderr(
            "warning: the same command would run those jobs again; act only on the ids that are listed as NOT_SENT, and check \
             those listed as OUTCOME_UNKNOWN",
        );
        for (ids, outcome, message) in [
            (unknown, Reason::OutcomeUnknown.as_str(), "was being sent when the command stopped"),
            (unsent, "NOT_SENT", "was not reached before the command stopped"),
        ] {
            let row = |id: &String| pb::RefusedAct {
                id: id.clone(),
                outcome: outcome.into(),
                message: message.into(),
            };
            self.rejected.extend(ids.iter().map(row));
        }
    }
}

async fn send(
    client: &JobClient,
    request: &pb::ActOnJobsRequest,
    batch: &[String],
) -> Result<pb::ActOnJobsResponse, Failure> {
    let request =
        pb::ActOnJobsRequest { ids: batch.to_vec(), idempotency: new_idempotency(), ..request.clone() };
    Ok(client.call(request, async |via, request| selections(via).act_on_jobs(request).await).await?)
}
