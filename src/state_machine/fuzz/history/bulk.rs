//! Generates the commands that act on many jobs, and the envelopes that the API gives them.

use raftsman_domain::{Actor, JobId, Principal, RequestId, Scope, Timestamp};

use super::{KnownIds, group, job, task};
use crate::fuzz::Source;
use crate::schema::command::TaskHolder;
use crate::schema::command::{Cancel, CancelWaiting, JobRef, RequestKey, Submit};
use crate::schema::command::{CancelJobs, Precondition};
use crate::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};
use crate::{Command, Envelope};

impl KnownIds {
    pub(super) fn bulk_command(&self, source: &mut Source<'_>, at: u64) -> Envelope {
        let reason = String::new();
        let inner = match source.byte() % 8 {
            6 | 7 => return outbox_command(source, at).into(),
            5 => {
                return Command::Cancel(Cancel {
                    request: self.request(source),
                    job: self.job_ref(source),
                    reason,
                    rejects_approval: true,
                })
                .into();
            }
            4 => return self.if_holder(source),
            0 => {
                let (node_group, runs) = (group(source), self.some_runs(source));
                let began = Timestamp::from_millis(at.saturating_sub(source.number()));
                return Command::CancelWaiting(CancelWaiting { node_group, runs, began, next: None, reason })
                    .into();
            }
            1 => {
                let choice = source.byte();
                self.job_command(source, choice)
            }
            _ => Command::CancelJobs(CancelJobs {
                request: self.request(source),
                jobs: source.up_to(4, |source| source.known_or(&self.jobs, JobId::from_u64)),
                scope: Scope { groups: source.up_to(1, group), ..Scope::default() },
                reason,
            }),
        };
        // One of the ids is also that of ordinary requests.
        let request = RequestId::new(source.pick(&["b1", "b2", "r1"])).expect("the request id is valid");
        let who = if source.byte() < 240 { Principal::Owner } else { Principal::Anybody };
        let actor = Actor { who, from: String::new() };
        Envelope::from(inner).in_bulk(request).with_actor(actor)
    }

    fn if_holder(&self, source: &mut Source<'_>) -> Envelope {
        let job = source.known_or(&self.jobs, JobId::from_u64);
        let holder = match source.byte() % 4 {
            0 => TaskHolder::None,
            1 => TaskHolder::Ended(job),
            2 => TaskHolder::Other(job),
            _ => TaskHolder::Schedule { job, is_executing: source.byte() < 128 },
        };
        let cancel = Command::Cancel(Cancel {
            request: self.request(source),
            job: JobRef::Id(job),
            reason: String::new(),
            rejects_approval: false,
        });
        Envelope::from(cancel).with_precondition(Precondition::TaskHolder(
            group(source),
            task(source),
            holder,
        ))
    }
}

fn outbox_command(source: &mut Source<'_>, at: u64) -> Command {
    let rows =
        source.up_to(3, |source| OutboxRowId { sequence: u64::from(source.byte() % 4), random: [0; 16] });
    if source.flag() {
        return Command::ConfirmOutbox(ConfirmOutbox { rows });
    }
    let jobs = rows.iter().map(|_| job(source, at).into()).collect();
    let outbox = source.pick(&["shop", "bank"]).parse().expect("the name is valid");
    let outbox = Some(Box::new(OutboxRows { outbox, rows }));
    Command::Submit(Submit { outbox, ..Submit::new(RequestKey::None, jobs) })
}
