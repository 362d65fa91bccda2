//! A command together with its caller and the conditions under which it is applied.
//!
//! The methods that set a field leave it out where the command has no use for it, because the codec rejects such an entry.

use std::fmt;
use std::sync::Arc;

use raftsman_domain::{Actor, JobId, NodeGroup, RequestId, RunId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Command, Fingerprint, RequestKey};
use crate::schema::guard::Guard;
use crate::schema::level::{AUDIT, DEDUP, EXTENSIONS, URL_JOBS, V0_1_3, V0_2_0};

/// A command as the log holds it. `apply::envelope` handles the fields in the order in which they are listed here.
#[derive(Clone, PartialEq, Eq)]
pub struct Envelope {
    /// The caller, whom the audit log records.
    pub actor: Option<Box<Actor>>,
    /// The key of a command that has none of its own. The command is applied once, and a retry gets the first reply.
    pub request_id: Option<(RequestId, Fingerprint)>,
    /// The scope of the caller's token.
    pub guard: Option<Arc<Guard>>,
    /// The large bulk request of which the command is a part. The parts share one summary in the audit log, whose number is stored
    /// under this id like a response. Their own records are the first to go when the log is full.
    pub bulk_request: Option<RequestId>,
    pub precondition: Option<Box<Precondition>>,
    pub command: Command,
}

/// Makes a command atomic with the read on which its proposer has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// For a retry or a trigger: the run that its dry run predicted. The plan has seen no run from that number on.
    PlannedRun(RunId),
    /// For a submit, an update, a cancel or a delete: the task key still has this holder.
    TaskHolder(NodeGroup, TaskId, TaskHolder),
}

/// The last job with a task key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskHolder {
    None,
    /// A job that has ended, or that was cancelled and only waits for its runs to stop.
    Ended(JobId),
    /// An active cron or repeat job.
    Schedule {
        job: JobId,
        is_executing: bool,
    },
    /// An active one-shot or on-demand job.
    Other(JobId),
}

impl From<Command> for Envelope {
    fn from(command: Command) -> Envelope {
        Envelope {
            actor: None,
            request_id: None,
            guard: None,
            bulk_request: None,
            precondition: None,
            command,
        }
    }
}

impl Envelope {
    /// Adds the caller, if the command is audited.
    #[must_use]
    pub fn with_actor(mut self, actor: Actor) -> Envelope {
        if self.command.is_auditable() {
            self.actor = Some(Box::new(actor));
        }
        self
    }

    /// Adds the id of the request, if the command is deduplicated by its envelope.
    #[must_use]
    pub fn with_request(mut self, request: RequestKey) -> Envelope {
        if let RequestKey::Id { id, fingerprint } = request
            && self.command.is_deduplicated_by_envelope()
        {
            self.request_id = Some((id, fingerprint));
        }
        self
    }

    #[must_use]
    pub fn with_guard(self, guard: impl Into<Arc<Guard>>) -> Envelope {
        Envelope { guard: Some(guard.into()), ..self }
    }

    #[must_use]
    pub fn in_bulk(self, request: RequestId) -> Envelope {
        Envelope { bulk_request: Some(request), ..self }
    }

    /// # Panics
    /// Panics if the command cannot have this precondition.
    #[must_use]
    pub fn with_precondition(self, precondition: Precondition) -> Envelope {
        assert!(precondition.fits(&self.command), "{:?} cannot have {precondition:?}", self.command.kind());
        Envelope { precondition: Some(Box::new(precondition)), ..self }
    }

    /// Whether the envelope holds nothing but its command.
    pub fn is_bare(&self) -> bool {
        matches!(
            self,
            Envelope {
                actor: None,
                request_id: None,
                guard: None,
                bulk_request: None,
                precondition: None,
                command: _
            }
        )
    }

    /// The key by which a retry is recognised, if there is one.
    pub fn request_key(&self) -> Option<RequestKey> {
        match self.request_id.clone() {
            Some((id, fingerprint)) => Some(RequestKey::Id { id, fingerprint }),
            None => self.command.request_key().cloned(),
        }
    }

    /// The lowest feature level at which the envelope and its command may be in the log.
    pub fn level(&self) -> u32 {
        let Envelope { actor, request_id, guard, bulk_request, precondition, command } = self;
        let of_fields = [
            actor.as_ref().map(|_| AUDIT),
            request_id.as_ref().map(|(id, _)| DEDUP.max(id.level())),
            guard.as_ref().map(|_| EXTENSIONS),
            bulk_request.as_ref().map(|_| V0_1_3),
            precondition.as_deref().map(Precondition::level),
        ];
        of_fields.into_iter().flatten().fold(command.level(), u32::max)
    }
}

/// Shows the command, followed by the fields that are set.
impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn field(f: &mut fmt::Formatter<'_>, name: &str, value: Option<impl fmt::Debug>) -> fmt::Result {
            value.map_or(Ok(()), |value| write!(f, " {name}: {value:?}"))
        }
        let Envelope { actor, request_id, guard, bulk_request, precondition, command } = self;
        command.fmt(f)?;
        field(f, "actor", actor.as_ref())?;
        field(f, "request_id", request_id.as_ref())?;
        field(f, "guard", guard.as_ref())?;
        field(f, "bulk_request", bulk_request.as_ref())?;
        field(f, "precondition", precondition.as_ref())
    }
}

impl Precondition {
    pub(crate) fn fits(&self, command: &Command) -> bool {
        match (self, command) {
            (Precondition::PlannedRun(_), Command::Retry(_) | Command::Trigger(_))
            | (Precondition::TaskHolder(..), Command::Update(_) | Command::Delete(_)) => true,
            (Precondition::TaskHolder(..), Command::Submit(submit)) => submit.outbox.is_none(),
            (Precondition::TaskHolder(..), Command::Cancel(cancel)) => !cancel.rejects_approval,
            _ => false,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Precondition::PlannedRun(_) => URL_JOBS,
            Precondition::TaskHolder(..) => V0_2_0,
        }
    }
}

impl TaskHolder {
    pub fn job(self) -> Option<JobId> {
        match self {
            TaskHolder::None => None,
            TaskHolder::Ended(job) | TaskHolder::Schedule { job, .. } | TaskHolder::Other(job) => Some(job),
        }
    }
}
