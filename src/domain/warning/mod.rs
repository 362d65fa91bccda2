//! Warnings: consequences of an accepted request that its caller may not expect.

mod definition;

use std::fmt;

use crate::FieldError;

/// A warning with a stable code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub code: WarningCode,
    pub message: String,
    /// The path of the job's field that causes the warning, or empty.
    pub field: String,
    /// Whether the consequence is usual for such a request, so that only a plan needs to show it.
    pub is_expected: bool,
    /// Whether the request is refused unless it allows repeats.
    pub needs_confirmation: bool,
}

macro_rules! codes {
    ($($variant:ident $name:literal $meaning:literal)*) => {
        /// What a warning is about. A released code keeps its name and meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum WarningCode {
            $(#[doc = $meaning] $variant,)*
        }

        impl WarningCode {
            /// The name and meaning of every code.
            pub const ALL: &[(&str, &str)] = &[$(($name, $meaning)),*];

            const CODES: &[WarningCode] = &[$(WarningCode::$variant),*];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(WarningCode::$variant => $name,)*
                }
            }
        }
    };
}

codes! {
    RepeatsSuccess "REPEATS_SUCCESS" "Work that succeeded runs again."
    RepeatsUnknownOutcome "REPEATS_UNKNOWN_OUTCOME" "At-most-once work with an unknown outcome runs again."
    RepeatsStartedWork "REPEATS_STARTED_WORK" "Another run has done part of the work, or is doing it."
    StillExecuting "STILL_EXECUTING" "A TaskTracker is still doing the at-most-once work. No flag confirms this."
    RepeatsTrigger "REPEATS_TRIGGER" "A trigger and a failed run may stand for the same work."
    RepeatsNewerJob "REPEATS_NEWER_JOB" "A newer job with the same task id may do the work."
    RepeatsSettledRun "REPEATS_SETTLED_RUN" "The run was already retried or dismissed."
    RepeatsFinishedSchedule "REPEATS_FINISHED_SCHEDULE" "An unchanged schedule that has finished starts again."
    CheckpointsOfOtherInput "CHECKPOINTS_OF_OTHER_INPUT" "A retry applies old checkpoints to new input."
    OtherRunsMatch "OTHER_RUNS_MATCH" "The job has several runs that the request could mean."
    RunKeepsOldDefinition "RUN_KEEPS_OLD_DEFINITION" "A change does not reach a run that has started."
    RunDropped "RUN_DROPPED" "A change ends an unfinished run."
    ScheduleRemoved "SCHEDULE_REMOVED" "A periodic job becomes a one-shot job."
    StateNotMoved "STATE_NOT_MOVED" "A job is new in its node group, but suspended or ended in another."
    DeclarationIgnored "DECLARATION_IGNORED" "A part of a definition has no effect."
    HistoryIncomplete "HISTORY_INCOMPLETE" "No record shows whether some of the work has succeeded."
    StepExecutesNothing "STEP_EXECUTES_NOTHING" "A step has input but no kind."
    StepWillFail "STEP_WILL_FAIL" "A step or a request uses a secret or a param that it cannot use."
    PayloadIgnored "PAYLOAD_IGNORED" "Items replace a step's payload."
    CleanupRunsFirst "CLEANUP_RUNS_FIRST" "An `always` step has no predecessor."
    GateKeyIsText "GATE_KEY_IS_TEXT" "A gate key such as `param:env` is not resolved."
    NestedStepsContinue "NESTED_STEPS_CONTINUE" "A group of steps continues after a failure, although its workflow stops."
    GateLimitsSteps "GATE_LIMITS_STEPS" "A gate limits a workflow's steps instead of its runs."
}

impl WarningCode {
    /// Returns the code with this name, unless a later release has added it.
    pub fn from_name(name: &str) -> Option<WarningCode> {
        WarningCode::CODES.iter().copied().find(|code| code.as_str() == name)
    }

    /// Whether a field with this warning cannot do what it says.
    const fn is_mistake(self) -> bool {
        use WarningCode as C;
        matches!(
            self,
            C::StepExecutesNothing
                | C::StepWillFail
                | C::PayloadIgnored
                | C::CleanupRunsFirst
                | C::GateKeyIsText
                | C::DeclarationIgnored
        )
    }

    /// Whether the warning says that a success may be repeated, or that work starts which a schedule or a suspension held back.
    const fn needs_confirmation(self) -> bool {
        use WarningCode as C;
        matches!(
            self,
            C::RepeatsSuccess
                | C::RepeatsUnknownOutcome
                | C::RepeatsStartedWork
                | C::StillExecuting
                | C::RepeatsFinishedSchedule
                | C::HistoryIncomplete
                | C::ScheduleRemoved
                | C::StateNotMoved
        )
    }

    /// Whether the warning says that work may be repeated or dropped. `--if-safe` refuses such a request.
    pub const fn risks_work(self) -> bool {
        use WarningCode as C;
        match self {
            C::RepeatsSuccess
            | C::RepeatsUnknownOutcome
            | C::RepeatsStartedWork
            | C::StillExecuting
            | C::RepeatsTrigger
            | C::RepeatsNewerJob
            | C::RepeatsSettledRun
            | C::RepeatsFinishedSchedule
            | C::CheckpointsOfOtherInput
            | C::RunDropped
            | C::ScheduleRemoved
            | C::HistoryIncomplete => true,
            C::OtherRunsMatch
            | C::RunKeepsOldDefinition
            | C::StateNotMoved
            | C::DeclarationIgnored
            | C::StepExecutesNothing
            | C::StepWillFail
            | C::PayloadIgnored
            | C::CleanupRunsFirst
            | C::GateKeyIsText
            | C::NestedStepsContinue
            | C::GateLimitsSteps => false,
        }
    }
}

impl Warning {
    pub fn new(code: WarningCode, message: impl Into<String>) -> Warning {
        let needs_confirmation = code.needs_confirmation();
        Warning {
            code,
            message: message.into(),
            field: String::new(),
            is_expected: false,
            needs_confirmation,
        }
    }

    /// Marks the consequence as one that the request has asked for, if `is_expected`.
    #[must_use]
    pub fn expected_if(self, is_expected: bool) -> Warning {
        Warning { is_expected, needs_confirmation: self.needs_confirmation && !is_expected, ..self }
    }

    /// Returns the error that rejects new work with this warning, if the work cannot run as it is written.
    pub fn mistake(&self) -> Option<FieldError> {
        let problem = self.message.strip_prefix(&self.field)?.strip_prefix(": ")?;
        self.code.is_mistake().then(|| FieldError::new(self.field.clone(), problem))
    }

    /// Says which run a job stood for, if there were `others`.
    pub fn of_choice(chosen: &str, others: &[String]) -> Option<Warning> {
        let message = format!(
            "run {chosen} was chosen, but the request also fits {}; give a run id to choose",
            others.join(", ")
        );
        (!others.is_empty()).then(|| Warning::new(WarningCode::OtherRunsMatch, message))
    }

    fn of_field(code: WarningCode, field: String, problem: &str) -> Warning {
        let warning = Warning::new(code, format!("{field}: {problem}"));
        Warning { field, ..warning }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} [{}]", self.message, self.code.as_str())
    }
}
