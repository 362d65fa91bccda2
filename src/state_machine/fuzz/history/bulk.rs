//! Generates the commands that act on many jobs, and the wrappers that the API adds.

use raftsman_domain::{Actor, JobId, Principal, RequestId, Scope, Timestamp};

use super::{KnownIds, group, job, task};
use crate::Command;
use crate::fuzz::Source;
use crate::schema::command::bulk::{CancelJobs, InBulk};
use crate::schema::command::task_holder::{IfHolder, TaskHolder};
use crate::schema::command::{Audited, Cancel, CancelWaiting, JobRef, RequestKey, Submit};
use crate::schema::outbox::{ConfirmOutbox, FromOutbox, OutboxRowId};

impl KnownIds {
    pub(super) fn bulk_command(&self, source: &mut Source<'_>, at: u64) -> Command {
        let reason = String::new();
        let inner = match source.byte() % 8 {
            6 | 7 => return outbox_command(source, at),
            5 => {
                return Command::Reject(Cancel {
                    request: self.request(source),
                    job: self.job_ref(source),
                    reason,
                });
            }
            4 => return self.if_holder(source),
            0 => {
                let (node_group, runs) = (group(source), self.some_runs(source));
                let began = Timestamp::from_millis(at.saturating_sub(source.number()));
                return Command::CancelWaiting(CancelWaiting { node_group, runs, began, next: None, reason });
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
        let inner = Box::new(Command::InBulk(InBulk { request, inner: Box::new(inner) }));
        Command::Audited(Audited { actor, inner })
    }

    fn if_holder(&self, source: &mut Source<'_>) -> Command {
        let job = source.known_or(&self.jobs, JobId::from_u64);
        let holder = match source.byte() % 4 {
            0 => TaskHolder::None,
            1 => TaskHolder::Ended(job),
            2 => TaskHolder::Other(job),
            _ => TaskHolder::Schedule { job, is_executing: source.byte() < 128 },
        };
        let inner = Box::new(Command::Cancel(Cancel {
            request: self.request(source),
            job: JobRef::Id(job),
            reason: String::new(),
        }));
        Command::IfHolder(IfHolder { node_group: group(source), task_id: task(source), holder, inner })
    }
}

fn outbox_command(source: &mut Source<'_>, at: u64) -> Command {
    let rows =
        source.up_to(3, |source| OutboxRowId { sequence: u64::from(source.byte() % 4), random: [0; 16] });
    if source.flag() {
        return Command::ConfirmOutbox(ConfirmOutbox { rows });
    }
    let jobs = rows.iter().map(|_| job(source, at).into()).collect();
    let inner = Box::new(Command::Submit(Submit { request: RequestKey::None, jobs, rejected: Vec::new() }));
    let outbox = source.pick(&["shop", "bank"]).parse().expect("the name is valid");
    Command::FromOutbox(FromOutbox { outbox, rows, inner })
}
