//! The properties of every command, in one table. A command without a line does not compile.
//!
//! Four columns decide which matches need an arm for a command. Those matches cover all other commands with the pattern
//! `commands_with!(column, value)`, so they stay exhaustive without listing them.
//!
//! | Column | Value | Meaning | Needs an arm in |
//! |---|---|---|---|
//! | `field_levels` | `Yes` | Some contents need a later feature level than the command itself | [`Command::level`] |
//! | `encoding` | `Custom` | The frame is more than the command's struct | `codec/commands.rs` |
//! | `audit` | `Yes` | The command gets an audit record | `audit_records.rs` |
//! | `scope` | `Target` | The command acts on one job, which must be in the token's scope | `Command::target_job`, `approver_guard.rs` and `detours.rs` |
//! | `scope` | `Custom` | The command has its own scope check | The same, and `scope_guard.rs` |

use raftsman_domain::extension::Extension as _;
use raftsman_domain::{AlarmRule, AlarmSubject};

use super::command::{JobRef, RequestKey, RetryFrom, RetryTarget, RunRef, SetAlarms, Update};
use super::job_set::JobDefinition;
use super::level::{
    AUDIT, BACKUPS, CHECKPOINTS, COMPOSITION, EXTENSIONS, FIRST, GATES, HEALTH, JOB_SETS, PURGE,
    SCHEDULE_SETS, TOKENS, URL_JOBS, V0_1_3, V0_2_0, V0_3_0, WORKFLOWS,
};
use super::token::SetToken;
use crate::Command;

macro_rules! command_table {
    ($(
        $name:ident $tag:literal $level:ident $field_levels:ident $encoding:ident $queue:ident
        $deduplication:ident $audit:ident $scope:ident;
    )*) => {
        /// A pattern that matches the commands that have this value in this column of the table. With the name of a macro as
        /// the third argument, it passes their names to that macro instead.
        macro_rules! commands_with {
            (encoding, Plain, $receiver:ident) => {
                $crate::schema::command_table::select_commands!(Plain [$receiver:] $($name $encoding)*);
            };
            (encoding, Plain) => {
                $crate::schema::command_table::select_commands!(Plain [] $($name $encoding)*)
            };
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
/// commands that have the wanted value, or to a call of the macro that precedes the selected commands.
macro_rules! select_commands {
    ($wanted:ident [$receiver:ident: $($selected:ident)*]) => { $receiver!($($selected)*); };
    ($wanted:ident [$($selected:ident)*]) => { $($crate::Command::$selected { .. })|* };
    (No [$($selected:tt)*] $name:ident No $($rest:ident)*) => {
        $crate::schema::command_table::select_commands! { No [$($selected)* $name] $($rest)* }
    };
    (Target [$($selected:tt)*] $name:ident Target $($rest:ident)*) => {
        $crate::schema::command_table::select_commands! { Target [$($selected)* $name] $($rest)* }
    };
    (Plain [$($selected:tt)*] $name:ident Plain $($rest:ident)*) => {
        $crate::schema::command_table::select_commands! { Plain [$($selected)* $name] $($rest)* }
    };
    ($wanted:ident $selected:tt $name:ident $other:ident $($rest:ident)*) => {
        $crate::schema::command_table::select_commands! { $wanted $selected $($rest)* }
    };
}
pub(crate) use select_commands;

command_table! {
    // command         tag  level          field_levels  encoding  queue       deduplication  audit  scope
    ClientOpen         1    FIRST          No            Plain     Request     Unneeded       No     No;
    // There are too many submits to audit each one; a job records its submitter.
    Submit             2    FIRST          Yes           Custom    Request     OwnKey         No     Custom;
    Cancel             3    FIRST          Yes           Custom    Request     OwnKey         Yes    Target;
    Terminate          4    FIRST          Yes           Custom    Request     OwnKey         Yes    Target;
    Retry              5    FIRST          Yes           Custom    Request     OwnKey         Yes    Target;
    TrackerOnline      6    FIRST          Yes           Custom    Completion  Unneeded       No     No;
    TrackerOffline     7    FIRST          No            Plain     Completion  Unneeded       No     No;
    Dispatch           8    FIRST          Yes           Custom    Completion  Unneeded       No     No;
    Return             9    FIRST          No            Plain     Completion  Unneeded       No     No;
    Complete           10   FIRST          Yes           Custom    Completion  Unneeded       No     No;
    Reclaim            11   FIRST          No            Plain     Completion  Unneeded       No     No;
    Plan               12   FIRST          Yes           Custom    Completion  Unneeded       No     No;
    Tick               13   FIRST          No            Custom    Completion  Unneeded       No     No;
    BizLog             14   FIRST          No            Plain     Log         Unneeded       No     No;
    Expire             15   FIRST          No            Custom    Completion  Unneeded       No     No;
    SetLimits          16   FIRST          Yes           Custom    Request     Envelope       Yes    No;
    Suspend            20   FIRST          Yes           Custom    Request     OwnKey         Yes    Target;
    Resume             21   FIRST          No            Plain     Request     OwnKey         Yes    Target;
    Trigger            22   FIRST          Yes           Custom    Request     OwnKey         Yes    Custom;
    Delete             23   FIRST          No            Plain     Request     OwnKey         Yes    Target;
    AckFeedback        26   FIRST          No            Plain     Completion  Unneeded       No     No;
    FeedbackFailed     27   FIRST          No            Plain     Completion  Unneeded       No     No;
    FeedbackRetry      28   FIRST          No            Plain     Request     Envelope       Yes    No;
    FeedbackDrop       29   FIRST          No            Plain     Request     Envelope       Yes    No;
    DeleteGroup        30   FIRST          No            Plain     Request     Envelope       Yes    No;
    Stats              32   FIRST          No            Plain     Log         Unneeded       No     No;
    Update             34   FIRST          Yes           Custom    Request     OwnKey         Yes    Custom;
    PauseQueue         35   FIRST          Yes           Custom    Request     Envelope       Yes    No;
    ResumeQueue        36   FIRST          No            Plain     Request     Envelope       Yes    No;
    Drain              37   FIRST          No            Plain     Request     Envelope       Yes    No;
    Undrain            38   FIRST          No            Plain     Request     Envelope       Yes    No;
    SetSlots           39   FIRST          No            Plain     Request     Envelope       Yes    No;
    SetAlarms          40   FIRST          Yes           Plain     Completion  Unneeded       No     No;
    AlarmsNotified     41   FIRST          Yes           Custom    Completion  Unneeded       No     No;
    SilenceAlarm       42   FIRST          Yes           Plain     Request     Envelope       Yes    No;
    // Nodes look for this command before they apply an entry, so it has no envelope. A node that cannot read it must stop.
    RaiseLevel         43   FIRST          No            Plain     Request     Unneeded       No     No;
    SetToken           45   TOKENS         Yes           Custom    Request     Envelope       Yes    No;
    Note               47   AUDIT          No            Plain     Request     Unneeded       Yes    No;
    Purge              48   PURGE          No            Plain     Completion  Unneeded       No     No;
    Dismiss            49   EXTENSIONS     No            Plain     Request     OwnKey         Yes    Target;
    ApplyJobs          61   JOB_SETS       Yes           Custom    Request     OwnKey         Yes    Custom;
    PruneJobs          62   JOB_SETS       No            Plain     Request     OwnKey         Yes    Custom;
    SetTarget          64   JOB_SETS       Yes           Custom    Request     Envelope       Yes    No;
    SetJobAlarms       65   JOB_SETS       Yes           Plain     Completion  Unneeded       No     No;
    Emit               66   WORKFLOWS      Yes           Plain     Request     Unneeded       No     No;
    ChangeGate         69   GATES          Yes           Plain     Request     Envelope       Yes    No;
    SetCalendar        70   GATES          Yes           Custom    Request     Envelope       Yes    No;
    TrackerStopping    80   COMPOSITION    No            Plain     Completion  Unneeded       No     No;
    ChangeScheduleSet  81   SCHEDULE_SETS  No            Plain     Request     Unneeded       Yes    Custom;
    Checkpoint         82   CHECKPOINTS    Yes           Plain     Request     Unneeded       No     No;
    Signal             83   CHECKPOINTS    No            Plain     Request     OwnKey         No     Custom;
    Overtake           91   URL_JOBS       No            Plain     Completion  Unneeded       No     No;
    // The API checks the node group that it names, and denies it to a token that is limited to some kinds.
    CancelWaiting      130  V0_1_3         No            Plain     Request     Envelope       Yes    No;
    // The API denies these two to a scoped token.
    PauseCluster       152  V0_1_3         No            Plain     Request     Envelope       Yes    No;
    ResumeCluster      153  V0_1_3         No            Plain     Request     Envelope       Yes    No;
    // It carries the scope of its caller, and leaves the other jobs alone.
    CancelJobs         181  V0_1_3         No            Plain     Request     OwnKey         Yes    No;
    ConfirmOutbox      211  V0_2_0         No            Plain     Completion  Unneeded       No     No;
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
    /// The envelope carries the key.
    Envelope,
    /// The command is idempotent, or no client retries it.
    Unneeded,
}

/// Whether the envelope names the caller, for an audit record.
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
        let level_if = |is_used: bool, level: u32| if is_used { level } else { FIRST };
        let of_fields = match self {
            Command::Submit(submit) => {
                let levels =
                    submit.jobs.iter().map(|job| level_if(job.uses_level_4_fields(), AUDIT).max(job.level()));
                levels.fold(level_if(submit.outbox.is_some(), V0_2_0), u32::max)
            }
            Command::Cancel(cancel) => level_if(cancel.rejects_approval, V0_2_0),
            Command::Terminate(terminate) => level_if(terminate.cleanup, COMPOSITION),
            Command::Suspend(suspend) => level_if(suspend.has_details(), V0_1_3),
            Command::Trigger(trigger) => level_if(trigger.overrides.is_some(), JOB_SETS),
            Command::PauseQueue(pause) => level_if(pause.until.is_some(), V0_1_3),
            Command::Dispatch(dispatch) => level_if(dispatch.only.is_some(), EXTENSIONS),
            Command::Update(Update { patch: Some(patch), .. }) => {
                level_if(patch.secret_params.is_some(), AUDIT).max(patch.level())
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
            Command::Retry(retry) => match retry.from {
                RetryFrom::Failure => {
                    level_if(matches!(retry.target, RetryTarget::Unresolved(_)), EXTENSIONS)
                }
                RetryFrom::Steps(_) => WORKFLOWS,
                RetryFrom::Start => CHECKPOINTS,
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
            Command::TrackerOnline(online) => {
                level_if(online.labels.is_some(), WORKFLOWS).max(online.extension.level())
            }
            Command::Emit(emit) => emit.steps.as_ref().map_or(FIRST, |steps| steps.level()),
            Command::SetToken(SetToken::Create(_, token)) => token.extension.level(),
            Command::SetToken(SetToken::Revoke(_) | SetToken::Used(_))
            | Command::Update(Update { patch: None, .. })
            | commands_with!(field_levels, No) => FIRST,
        };
        let of_key = self.request_key().map_or(FIRST, RequestKey::level);
        self.kind().properties().level.max(of_fields).max(of_key)
    }

    /// The command's own key, by which a retry is recognised.
    pub fn request_key(&self) -> Option<&RequestKey> {
        Some(match self {
            Command::Submit(it) if it.outbox.is_some() => return None,
            Command::Submit(it) => &it.request,
            Command::Cancel(it) => &it.request,
            Command::CancelJobs(it) => &it.request,
            Command::Terminate(it) => &it.request,
            Command::Retry(it) => &it.request,
            Command::Signal(it) => &it.request,
            Command::Dismiss(it) => &it.request,
            Command::Update(it) => &it.request,
            Command::ApplyJobs(it) => &it.request,
            Command::PruneJobs(it) => &it.request,
            Command::Trigger(it) => &it.operation.request,
            Command::Suspend(it) => &it.operation.request,
            Command::Resume(it) | Command::Delete(it) => &it.request,
            _ => {
                let deduplication = self.kind().properties().deduplication;
                debug_assert!(!matches!(deduplication, Deduplication::OwnKey), "{:?} has a key", self.kind());
                return None;
            }
        })
    }

    /// The job on which the command acts, if it acts on exactly one existing job.
    pub(crate) fn target_job(&self) -> Option<JobRef> {
        Some(match self {
            Command::Cancel(cancel) => cancel.job.clone(),
            Command::Terminate(terminate) => JobRef::Id(terminate.run.job),
            Command::Dismiss(dismiss) => match &dismiss.run {
                RunRef::Id(run) => JobRef::Id(run.job),
                RunRef::LastDead(job) => job.clone(),
            },
            Command::Signal(signal) => signal.job.clone(),
            Command::Retry(retry) => match &retry.target {
                RetryTarget::Run(run) | RetryTarget::Unresolved(run) => JobRef::Id(run.job),
                RetryTarget::LastDead(job) => job.clone(),
            },
            Command::Resume(on) | Command::Delete(on) => on.job.clone(),
            Command::Trigger(it) => it.operation.job.clone(),
            Command::Suspend(it) => it.operation.job.clone(),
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

    /// Whether the command's envelope may carry a request id.
    pub const fn is_deduplicated_by_envelope(&self) -> bool {
        matches!(self.kind().properties().deduplication, Deduplication::Envelope)
    }

    /// Whether the command's envelope may name the caller.
    pub fn is_auditable(&self) -> bool {
        match self {
            // The JobTracker records a token's last use by itself.
            Command::SetToken(SetToken::Used(_)) => false,
            _ => matches!(self.kind().properties().audit, Audit::Yes),
        }
    }
}

/// The feature level from which every node knows the alarm rule.
fn level_of_rule(rule: AlarmRule) -> u32 {
    if rule >= AlarmRule::SplitBrain {
        V0_3_0
    } else if rule >= AlarmRule::OutboxUnreachable {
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
