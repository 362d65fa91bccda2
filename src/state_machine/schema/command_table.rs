//! The properties of every command, in one table. A command without a line does not compile.

use super::command::{RequestKey, RetryTarget, SetAlarms, Update};
use super::level::{AUDIT, DEDUP, EXTENSIONS, FIRST, GATES, JOB_SETS, PURGE, TOKENS, WORKFLOWS};
use super::token::SetToken;
use crate::domain::AlarmRule;
use crate::domain::extension::Extension as _;
use crate::state_machine::Command;

macro_rules! command_table {
    ($($name:ident $tag:literal $level:ident $queue:ident $deduplication:ident $audit:ident;)*) => {
        /// A [`Command`] without its fields. The discriminant is the stored tag, which never changes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum CommandKind {
            $($name = $tag,)*
        }

        impl CommandKind {
            pub const fn from_tag(tag: u8) -> Option<CommandKind> {
                match tag {
                    $($tag => Some(CommandKind::$name),)*
                    _ => None,
                }
            }

            const fn properties(self) -> Properties {
                match self {
                    $(CommandKind::$name => Properties {
                        level: $level,
                        admission_queue: AdmissionQueue::$queue,
                        deduplication: Deduplication::$deduplication,
                        audit: Audit::$audit,
                    },)*
                }
            }
        }

        impl Command {
            pub const fn kind(&self) -> CommandKind {
                match self {
                    $(Command::$name { .. } => CommandKind::$name,)*
                }
            }
        }
    };
}

command_table! {
    // command      tag  level       queue       deduplication  audit
    ClientOpen      1    FIRST       Request     Unneeded       No;
    // There are too many submits to audit each one; a job records its submitter.
    Submit          2    FIRST       Request     OwnKey         No;
    Cancel          3    FIRST       Request     OwnKey         Yes;
    Terminate       4    FIRST       Request     OwnKey         Yes;
    Retry           5    FIRST       Request     OwnKey         Yes;
    TrackerOnline   6    FIRST       Completion  Unneeded       No;
    TrackerOffline  7    FIRST       Completion  Unneeded       No;
    Dispatch        8    FIRST       Completion  Unneeded       No;
    Return          9    FIRST       Completion  Unneeded       No;
    Complete        10   FIRST       Completion  Unneeded       No;
    Reclaim         11   FIRST       Completion  Unneeded       No;
    Plan            12   FIRST       Completion  Unneeded       No;
    Tick            13   FIRST       Completion  Unneeded       No;
    BizLog          14   FIRST       Log         Unneeded       No;
    Expire          15   FIRST       Completion  Unneeded       No;
    SetLimits       16   FIRST       Request     Wrapped        Yes;
    Suspend         20   FIRST       Request     OwnKey         Yes;
    Resume          21   FIRST       Request     OwnKey         Yes;
    Trigger         22   FIRST       Request     OwnKey         Yes;
    Delete          23   FIRST       Request     OwnKey         Yes;
    AckFeedback     26   FIRST       Completion  Unneeded       No;
    FeedbackFailed  27   FIRST       Completion  Unneeded       No;
    FeedbackRetry   28   FIRST       Request     Wrapped        Yes;
    FeedbackDrop    29   FIRST       Request     Wrapped        Yes;
    DeleteGroup     30   FIRST       Request     Wrapped        Yes;
    Stats           32   FIRST       Log         Unneeded       No;
    Update          34   FIRST       Request     OwnKey         Yes;
    PauseQueue      35   FIRST       Request     Wrapped        Yes;
    ResumeQueue     36   FIRST       Request     Wrapped        Yes;
    Drain           37   FIRST       Request     Wrapped        Yes;
    Undrain         38   FIRST       Request     Wrapped        Yes;
    SetSlots        39   FIRST       Request     Wrapped        Yes;
    SetAlarms       40   FIRST       Completion  Unneeded       No;
    AlarmsNotified  41   FIRST       Completion  Unneeded       No;
    SilenceAlarm    42   FIRST       Request     Wrapped        Yes;
    // Nodes look for this command before they apply an entry, so it is never wrapped. A node that cannot read it must stop.
    RaiseLevel      43   FIRST       Request     Unneeded       No;
    // `Deduplicated` is audited if the command that it wraps is.
    Deduplicated    44   DEDUP       Request     OwnKey         No;
    SetToken        45   TOKENS      Request     Wrapped        Yes;
    Audited         46   AUDIT       Request     Unneeded       No;
    Note            47   AUDIT       Request     Unneeded       Yes;
    Purge           48   PURGE       Completion  Unneeded       No;
    Dismiss         49   EXTENSIONS  Request     OwnKey         Yes;
    // `Guarded` is audited if the command that it wraps is.
    Guarded         55   EXTENSIONS  Request     OwnKey         No;
    DispatchOnly    60   EXTENSIONS  Completion  Unneeded       No;
    ApplyJobs       61   JOB_SETS    Request     OwnKey         Yes;
    PruneJobs       62   JOB_SETS    Request     OwnKey         Yes;
    TriggerWith     63   JOB_SETS    Request     OwnKey         Yes;
    SetTarget       64   JOB_SETS    Request     Wrapped        Yes;
    SetJobAlarms    65   JOB_SETS    Completion  Unneeded       No;
    Emit            66   WORKFLOWS   Request     Unneeded       No;
    RetrySteps      67   WORKFLOWS   Request     OwnKey         Yes;
    TrackerOnlineWith 68 WORKFLOWS   Completion  Unneeded       No;
    ChangeGate      69   GATES       Request     Wrapped        Yes;
    SetCalendar     70   GATES       Request     Wrapped        Yes;
}

/// The leader's admission queues, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdmissionQueue {
    /// Results, sessions, plans and reclaims: commands that free resources or advance time.
    Completion,
    /// Requests from clients.
    Request,
    /// Log lines and statistics, which may wait and are dropped first.
    Log,
}

struct Properties {
    /// The feature level that introduced the command.
    level: u32,
    admission_queue: AdmissionQueue,
    deduplication: Deduplication,
    audit: Audit,
}

/// How the retry of a request is recognised.
enum Deduplication {
    /// The command carries a request key.
    OwnKey,
    /// [`Command::Deduplicated`] wraps the command and carries the key.
    Wrapped,
    /// The command is idempotent, or no client retries it.
    Unneeded,
}

/// Whether [`Command::Audited`] wraps the command to write an audit record.
enum Audit {
    Yes,
    No,
}

impl Command {
    /// The lowest feature level at which this command, with the fields that it uses, may be in the log.
    pub fn level(&self) -> u32 {
        let audit_if = |is_used: bool| if is_used { AUDIT } else { FIRST };
        let of_fields = match self {
            Command::Submit(submit) => {
                let levels =
                    submit.jobs.iter().map(|job| audit_if(job.uses_level_4_fields()).max(job.level()));
                levels.max().unwrap_or(FIRST)
            }
            Command::Update(Update { patch: Some(patch), .. }) => {
                audit_if(patch.secret_params.is_some()).max(patch.level())
            }
            Command::SetLimits(set) => {
                set.limits.level().max(set.expected.as_ref().map_or(FIRST, |limits| limits.level()))
            }
            Command::SilenceAlarm(silence) => level_of_rule(silence.rule),
            Command::SetAlarms(SetAlarms { changes }) => {
                changes.iter().map(|change| level_of_rule(change.rule)).max().unwrap_or(FIRST)
            }
            Command::AlarmsNotified(notified) => {
                notified.deliveries.iter().map(|notified| level_of_rule(notified.rule)).max().unwrap_or(FIRST)
            }
            Command::Guarded(guarded) => guarded.inner.level(),
            Command::Retry(retry) => match retry.target {
                RetryTarget::Unresolved(_) => EXTENSIONS,
                RetryTarget::Run(_) | RetryTarget::LastDead(_) => FIRST,
            },
            Command::ApplyJobs(apply) => apply.jobs.iter().map(|job| job.spec.level()).max().unwrap_or(FIRST),
            Command::SetJobAlarms(set) => {
                set.changes.iter().map(|(change, _)| level_of_rule(change.rule)).max().unwrap_or(FIRST)
            }
            Command::SetTarget(set) => {
                let rules = set.target.iter().flat_map(|target| &target.route.rules);
                rules.copied().map(level_of_rule).max().unwrap_or(FIRST)
            }
            Command::Plan(plan) => plan.jobs.iter().map(|job| job.extension.level()).max().unwrap_or(FIRST),
            Command::Emit(emit) => emit.steps.as_ref().map_or(FIRST, |steps| steps.level()),
            Command::Deduplicated(deduplicated) => deduplicated.inner.level(),
            Command::Audited(audited) => audited.inner.level(),
            Command::Update(Update { patch: None, .. })
            | Command::Tick
            | Command::Expire
            | Command::ClientOpen(_)
            | Command::Cancel(_)
            | Command::Terminate(_)
            | Command::Suspend(_)
            | Command::Resume(_)
            | Command::Trigger(_)
            | Command::Delete(_)
            | Command::TrackerOnline(_)
            | Command::TrackerOffline(_)
            | Command::Dispatch(_)
            | Command::DispatchOnly(_)
            | Command::Return(_)
            | Command::Complete(_)
            | Command::Reclaim(_)
            | Command::BizLog(_)
            | Command::AckFeedback(_)
            | Command::FeedbackFailed(_)
            | Command::FeedbackRetry(_)
            | Command::FeedbackDrop(_)
            | Command::DeleteGroup(_)
            | Command::PauseQueue(_)
            | Command::ResumeQueue(_)
            | Command::Drain(_)
            | Command::Undrain(_)
            | Command::SetSlots(_)
            | Command::Stats(_)
            | Command::RaiseLevel(_)
            | Command::SetToken(_)
            | Command::Note(_)
            | Command::Purge(_)
            | Command::Dismiss(_)
            | Command::PruneJobs(_)
            | Command::ChangeGate(_)
            | Command::SetCalendar(_)
            | Command::RetrySteps(_)
            | Command::TrackerOnlineWith(_)
            | Command::TriggerWith(_) => FIRST,
        };
        self.kind().properties().level.max(of_fields)
    }

    /// The key by which a retry of the command is recognised, if it has one.
    pub fn request_key(&self) -> Option<RequestKey> {
        let key = match self {
            Command::Submit(it) => &it.request,
            Command::Cancel(it) => &it.request,
            Command::Terminate(it) => &it.request,
            Command::Retry(it) => &it.request,
            Command::RetrySteps(it) => &it.retry.request,
            Command::Dismiss(it) => &it.request,
            Command::Update(it) => &it.request,
            Command::ApplyJobs(it) => &it.request,
            Command::PruneJobs(it) => &it.request,
            Command::TriggerWith(it) => &it.operation.request,
            Command::Suspend(it) | Command::Resume(it) | Command::Trigger(it) | Command::Delete(it) => {
                &it.request
            }
            Command::Deduplicated(deduplicated) => {
                return Some(RequestKey::Id {
                    id: deduplicated.id.clone(),
                    fingerprint: deduplicated.fingerprint,
                });
            }
            Command::Audited(audited) => return audited.inner.request_key(),
            Command::Guarded(guarded) => return guarded.inner.request_key(),
            _ => {
                let deduplication = self.kind().properties().deduplication;
                debug_assert!(!matches!(deduplication, Deduplication::OwnKey), "{:?} has a key", self.kind());
                return None;
            }
        };
        Some(key.clone())
    }

    /// The admission queue in which the command waits at the leader.
    pub const fn admission_queue(&self) -> AdmissionQueue {
        self.kind().properties().admission_queue
    }

    /// Whether [`Command::Deduplicated`] may wrap the command.
    pub const fn is_deduplicated_by_wrapper(&self) -> bool {
        matches!(self.kind().properties().deduplication, Deduplication::Wrapped)
    }

    /// Whether [`Command::Audited`] may wrap the command.
    pub fn is_auditable(&self) -> bool {
        match self {
            Command::Deduplicated(deduplicated) => deduplicated.inner.is_auditable(),
            Command::Guarded(guarded) => guarded.inner.is_auditable(),
            // The JobTracker records a token's last use by itself.
            Command::SetToken(SetToken::Used(_)) => false,
            _ => matches!(self.kind().properties().audit, Audit::Yes),
        }
    }
}

/// The feature level from which every node knows the alarm rule.
fn level_of_rule(rule: AlarmRule) -> u32 {
    if rule >= AlarmRule::CalendarExpiry {
        GATES
    } else if rule >= AlarmRule::JobFailed {
        JOB_SETS
    } else if rule >= AlarmRule::TokenExpiry {
        EXTENSIONS
    } else if rule >= AlarmRule::OpenPorts {
        AUDIT
    } else {
        FIRST
    }
}
