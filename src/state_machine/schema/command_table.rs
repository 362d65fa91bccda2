//! The properties of every command, in one table. A command without a line does not compile.
//!
//! Three columns decide which matches need an arm for a command. Those matches cover all other commands with the pattern
//! `commands_with!(column, value)`, so they stay exhaustive without listing them.
//!
//! | Column | Value | Meaning | Needs an arm in |
//! |---|---|---|---|
//! | `field_levels` | `Yes` | Some contents need a later feature level than the command itself | [`Command::level`] |
//! | `audit` | `Yes` | The command gets an audit record | `audit_records.rs` |
//! | `scope` | `Target` | The command acts on one job, which must be in the token's scope | `Command::target_job` |
//! | `scope` | `Custom` | The command has its own scope check | `Command::target_job` and `scope_guard.rs` |

use raftsman_domain::extension::Extension as _;
use raftsman_domain::{AlarmRule, AlarmSubject};

use super::command::{JobRef, RequestKey, RetryTarget, RunRef, SetAlarms, Update};
use super::job_set::JobDefinition;
use super::level::{
    AUDIT, BACKUPS, CHECKPOINTS, COMPOSITION, DEDUP, EXTENSIONS, FIRST, GATES, HEALTH, JOB_SETS, PURGE,
    SCHEDULE_SETS, TOKENS, URL_JOBS, V0_1_3, V0_2_0, WORKFLOWS,
};
use super::token::SetToken;
use super::workflow::RetrySteps;
use crate::Command;

macro_rules! command_table {
    ($(
        $name:ident $tag:literal $level:ident $field_levels:ident $queue:ident $deduplication:ident $audit:ident
        $scope:ident;
    )*) => {
        /// A pattern that matches the commands that have this value in this column of the table.
        macro_rules! commands_with {
            (field_levels, No) => {
                $crate::schema::command_table::select_commands!(No [] $($name $field_levels)*)
            };
            (audit, No) => {
                $crate::schema::command_table::select_commands!(No [] $($name $audit)*)
            };
            (scope, No) => {
                $crate::schema::command_table::select_commands!(No [] $($name $scope)*)
            };
            (scope, Target) => {
                $crate::schema::command_table::select_commands!(Target [] $($name $scope)*)
            };
        }
        pub(crate) use commands_with;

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

/// Takes a wanted value, the commands selected so far, and pairs of a command and its value. Expands to a pattern of the
/// commands that have the wanted value.
macro_rules! select_commands {
    ($wanted:ident [$($selected:ident)*]) => { $($crate::Command::$selected { .. })|* };
    (No [$($selected:ident)*] $name:ident No $($rest:ident)*) => {
        $crate::schema::command_table::select_commands!(No [$($selected)* $name] $($rest)*)
    };
    (Target [$($selected:ident)*] $name:ident Target $($rest:ident)*) => {
        $crate::schema::command_table::select_commands!(Target [$($selected)* $name] $($rest)*)
    };
    ($wanted:ident $selected:tt $name:ident $other:ident $($rest:ident)*) => {
        $crate::schema::command_table::select_commands!($wanted $selected $($rest)*)
    };
}
pub(crate) use select_commands;

command_table! {
    // command         tag  level       field_levels  queue       deduplication  audit  scope
    ClientOpen         1    FIRST       No            Request     Unneeded       No     No;
    // There are too many submits to audit each one; a job records its submitter.
    Submit             2    FIRST       Yes           Request     OwnKey         No     Custom;
    Cancel             3    FIRST       No            Request     OwnKey         Yes    Target;
    Terminate          4    FIRST       No            Request     OwnKey         Yes    Target;
    Retry              5    FIRST       Yes           Request     OwnKey         Yes    Target;
    TrackerOnline      6    FIRST       Yes           Completion  Unneeded       No     No;
    TrackerOffline     7    FIRST       No            Completion  Unneeded       No     No;
    Dispatch           8    FIRST       No            Completion  Unneeded       No     No;
    Return             9    FIRST       No            Completion  Unneeded       No     No;
    Complete           10   FIRST       Yes           Completion  Unneeded       No     No;
    Reclaim            11   FIRST       No            Completion  Unneeded       No     No;
    Plan               12   FIRST       Yes           Completion  Unneeded       No     No;
    Tick               13   FIRST       No            Completion  Unneeded       No     No;
    BizLog             14   FIRST       No            Log         Unneeded       No     No;
    Expire             15   FIRST       No            Completion  Unneeded       No     No;
    SetLimits          16   FIRST       Yes           Request     Wrapped        Yes    No;
    Suspend            20   FIRST       No            Request     OwnKey         Yes    Target;
    Resume             21   FIRST       No            Request     OwnKey         Yes    Target;
    Trigger            22   FIRST       No            Request     OwnKey         Yes    Target;
    Delete             23   FIRST       No            Request     OwnKey         Yes    Target;
    AckFeedback        26   FIRST       No            Completion  Unneeded       No     No;
    FeedbackFailed     27   FIRST       No            Completion  Unneeded       No     No;
    FeedbackRetry      28   FIRST       No            Request     Wrapped        Yes    No;
    FeedbackDrop       29   FIRST       No            Request     Wrapped        Yes    No;
    DeleteGroup        30   FIRST       No            Request     Wrapped        Yes    No;
    Stats              32   FIRST       No            Log         Unneeded       No     No;
    Update             34   FIRST       Yes           Request     OwnKey         Yes    Custom;
    PauseQueue         35   FIRST       No            Request     Wrapped        Yes    No;
    ResumeQueue        36   FIRST       No            Request     Wrapped        Yes    No;
    Drain              37   FIRST       No            Request     Wrapped        Yes    No;
    Undrain            38   FIRST       No            Request     Wrapped        Yes    No;
    SetSlots           39   FIRST       No            Request     Wrapped        Yes    No;
    SetAlarms          40   FIRST       Yes           Completion  Unneeded       No     No;
    AlarmsNotified     41   FIRST       Yes           Completion  Unneeded       No     No;
    SilenceAlarm       42   FIRST       Yes           Request     Wrapped        Yes    No;
    // Nodes look for this command before they apply an entry, so it is never wrapped. A node that cannot read it must stop.
    RaiseLevel         43   FIRST       No            Request     Unneeded       No     No;
    // `Deduplicated` is audited if the command that it wraps is.
    Deduplicated       44   DEDUP       Yes           Request     OwnKey         No     No;
    SetToken           45   TOKENS      Yes           Request     Wrapped        Yes    No;
    Audited            46   AUDIT       Yes           Request     Unneeded       No     No;
    Note               47   AUDIT       No            Request     Unneeded       Yes    No;
    Purge              48   PURGE       No            Completion  Unneeded       No     No;
    Dismiss            49   EXTENSIONS  No            Request     OwnKey         Yes    Target;
    // `Guarded` is audited if the command that it wraps is.
    Guarded            55   EXTENSIONS  Yes           Request     OwnKey         No     No;
    DispatchOnly       60   EXTENSIONS  No            Completion  Unneeded       No     No;
    ApplyJobs          61   JOB_SETS    Yes           Request     OwnKey         Yes    Custom;
    PruneJobs          62   JOB_SETS    No            Request     OwnKey         Yes    Custom;
    TriggerWith        63   JOB_SETS    No            Request     OwnKey         Yes    Custom;
    SetTarget          64   JOB_SETS    Yes           Request     Wrapped        Yes    No;
    SetJobAlarms       65   JOB_SETS    Yes           Completion  Unneeded       No     No;
    Emit               66   WORKFLOWS   Yes           Request     Unneeded       No     No;
    RetrySteps         67   WORKFLOWS   No            Request     OwnKey         Yes    Target;
    TrackerOnlineWith  68   WORKFLOWS   Yes           Completion  Unneeded       No     No;
    ChangeGate         69   GATES       Yes           Request     Wrapped        Yes    No;
    SetCalendar        70   GATES       Yes           Request     Wrapped        Yes    No;
    StopWorkflow       75   COMPOSITION No            Request     OwnKey         Yes    Target;
    TrackerStopping    80   COMPOSITION No            Completion  Unneeded       No     No;
    ChangeScheduleSet  81   SCHEDULE_SETS No          Request     Unneeded       Yes    Custom;
    Checkpoint         82   CHECKPOINTS Yes           Request     Unneeded       No     No;
    Signal             83   CHECKPOINTS No            Request     OwnKey         No     Custom;
    RetryFromStart     84   CHECKPOINTS No            Request     OwnKey         Yes    Target;
    // `Conditional` is audited if the command that it wraps is.
    Conditional        90   URL_JOBS    No            Request     OwnKey         No     No;
    Overtake           91   URL_JOBS    No            Completion  Unneeded       No     No;
    // The API checks the node group that it names, and denies it to a token that is limited to some kinds.
    CancelWaiting      130  V0_1_3      No            Request     Wrapped        Yes    No;
    PauseQueueUntil    150  V0_1_3      No            Request     Wrapped        Yes    No;
    SuspendWith        151  V0_1_3      No            Request     OwnKey         Yes    Target;
    // The API denies these two to a scoped token.
    PauseCluster       152  V0_1_3      No            Request     Wrapped        Yes    No;
    ResumeCluster      153  V0_1_3      No            Request     Wrapped        Yes    No;
    // `InBulk` is audited if the command that it wraps is.
    InBulk             180  V0_1_3      Yes           Request     OwnKey         No     No;
    // It carries the scope of its caller, and leaves the other jobs alone.
    CancelJobs         181  V0_1_3      No            Request     OwnKey         Yes    No;
    // `IfHolder` is audited if the command that it wraps is.
    IfHolder           200  V0_2_0      Yes           Request     OwnKey         No     No;
    Reject             201  V0_2_0      No            Request     OwnKey         Yes    Target;
    // The ids of its rows deduplicate it, and the scope of the `Submit` in it is checked.
    FromOutbox         210  V0_2_0      Yes           Request     Unneeded       No     No;
    ConfirmOutbox      211  V0_2_0      No            Completion  Unneeded       No     No;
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

impl RequestKey {
    /// The feature level that the length of the request id needs; 0 if every release accepts it.
    pub fn level(&self) -> u32 {
        match self {
            RequestKey::Id { id, .. } => id.level(),
            RequestKey::None | RequestKey::Session { .. } => 0,
        }
    }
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
            Command::SilenceAlarm(silence) => {
                level_of_rule(silence.rule).max(silence.subject.as_ref().map_or(FIRST, AlarmSubject::level))
            }
            Command::SetAlarms(SetAlarms { changes }) => {
                changes.iter().map(|change| level_of_rule(change.rule)).max().unwrap_or(FIRST)
            }
            Command::AlarmsNotified(notified) => {
                let rules = notified.deliveries.iter().map(|notified| level_of_rule(notified.rule));
                rules.max().unwrap_or(FIRST).max(notified.extension.level())
            }
            Command::Guarded(guarded) => guarded.inner.level(),
            Command::InBulk(part) => part.inner.level(),
            Command::IfHolder(it) => it.inner.level(),
            Command::FromOutbox(it) => it.inner.level(),
            Command::Retry(retry) => match retry.target {
                RetryTarget::Unresolved(_) => EXTENSIONS,
                RetryTarget::Run(_) | RetryTarget::LastDead(_) => FIRST,
            },
            Command::ApplyJobs(apply) => apply.jobs.iter().map(JobDefinition::level).max().unwrap_or(FIRST),
            Command::ChangeGate(it) => it.change.level(),
            Command::Checkpoint(write) => write.operation.level(),
            Command::SetCalendar(set) => set.extension.level(),
            Command::SetJobAlarms(set) => {
                set.changes.iter().map(|(change, _)| level_of_rule(change.rule)).max().unwrap_or(FIRST)
            }
            Command::SetTarget(set) => {
                let rules = set.target.iter().flat_map(|target| &target.route.rules);
                let of_settings =
                    set.target.iter().map(|it| it.format.level().max(it.route.extension.level()));
                rules.copied().map(level_of_rule).chain(of_settings).max().unwrap_or(FIRST)
            }
            Command::Plan(plan) => plan.jobs.iter().map(|job| job.extension.level()).max().unwrap_or(FIRST),
            Command::Complete(complete) => {
                complete.results.iter().map(|result| result.extension.level()).max().unwrap_or(FIRST)
            }
            Command::TrackerOnline(online) => online.extension.level(),
            Command::TrackerOnlineWith(it) => it.online.extension.level(),
            Command::Emit(emit) => emit.steps.as_ref().map_or(FIRST, |steps| steps.level()),
            Command::Deduplicated(deduplicated) => deduplicated.inner.level(),
            Command::Audited(audited) => audited.inner.level(),
            Command::SetToken(SetToken::Create(_, token)) => token.extension.level(),
            Command::SetToken(SetToken::Revoke(_) | SetToken::Used(_))
            | Command::Update(Update { patch: None, .. })
            | commands_with!(field_levels, No) => FIRST,
        };
        let of_key = self.request_key().map_or(FIRST, |key| key.level());
        self.kind().properties().level.max(of_fields).max(of_key)
    }

    /// The key by which a retry of the command is recognised, if it has one.
    pub fn request_key(&self) -> Option<RequestKey> {
        let key = match self {
            Command::Submit(it) => &it.request,
            Command::Cancel(it) | Command::Reject(it) => &it.request,
            Command::CancelJobs(it) => &it.request,
            Command::Terminate(it) | Command::StopWorkflow(it) => &it.request,
            Command::Retry(it) | Command::RetryFromStart(it) => &it.request,
            Command::Signal(it) => &it.request,
            Command::RetrySteps(it) => &it.retry.request,
            Command::Dismiss(it) => &it.request,
            Command::Update(it) => &it.request,
            Command::ApplyJobs(it) => &it.request,
            Command::PruneJobs(it) => &it.request,
            Command::TriggerWith(it) => &it.operation.request,
            Command::SuspendWith(it) => &it.operation.request,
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
            Command::InBulk(part) => return part.inner.request_key(),
            Command::IfHolder(it) => return it.inner.request_key(),
            Command::Conditional(conditional) => return conditional.inner.request_key(),
            _ => {
                let deduplication = self.kind().properties().deduplication;
                debug_assert!(!matches!(deduplication, Deduplication::OwnKey), "{:?} has a key", self.kind());
                return None;
            }
        };
        Some(key.clone())
    }

    /// The job on which the command acts, if it acts on exactly one existing job. Wrappers have none.
    pub(crate) fn target_job(&self) -> Option<JobRef> {
        Some(match self {
            Command::Cancel(cancel) | Command::Reject(cancel) => cancel.job.clone(),
            Command::Terminate(terminate) | Command::StopWorkflow(terminate) => JobRef::Id(terminate.run.job),
            Command::Dismiss(dismiss) => match &dismiss.run {
                RunRef::Id(run) => JobRef::Id(run.job),
                RunRef::LastDead(job) => job.clone(),
            },
            Command::Signal(signal) => signal.job.clone(),
            Command::Retry(retry)
            | Command::RetryFromStart(retry)
            | Command::RetrySteps(RetrySteps { retry, .. }) => match &retry.target {
                RetryTarget::Run(run) | RetryTarget::Unresolved(run) => JobRef::Id(run.job),
                RetryTarget::LastDead(job) => job.clone(),
            },
            Command::Suspend(on) | Command::Resume(on) | Command::Trigger(on) | Command::Delete(on) => {
                on.job.clone()
            }
            Command::TriggerWith(it) => it.operation.job.clone(),
            Command::SuspendWith(it) => it.operation.job.clone(),
            Command::Update(update) => update.job.clone(),
            Command::Submit(_)
            | Command::ApplyJobs(_)
            | Command::PruneJobs(_)
            | Command::ChangeScheduleSet(_)
            | commands_with!(scope, No) => return None,
        })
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
            Command::InBulk(part) => part.inner.is_auditable(),
            Command::IfHolder(it) => it.inner.is_auditable(),
            Command::Conditional(conditional) => conditional.inner.is_auditable(),
            // The JobTracker records a token's last use by itself.
            Command::SetToken(SetToken::Used(_)) => false,
            _ => matches!(self.kind().properties().audit, Audit::Yes),
        }
    }
}

/// The feature level from which every node knows the alarm rule.
fn level_of_rule(rule: AlarmRule) -> u32 {
    if rule >= AlarmRule::OutboxUnreachable {
        V0_2_0
    } else if rule >= AlarmRule::SignalUnread {
        super::level::Rule::SignalsAreReported.level()
    } else if rule >= AlarmRule::JobBlocked {
        HEALTH
    } else if rule >= AlarmRule::SlowDisk {
        BACKUPS
    } else if rule >= AlarmRule::CalendarExpiry {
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
