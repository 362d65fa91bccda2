//! The stable names of problems.

use std::fmt;

use raftsman_state_machine::GateCause;

macro_rules! problem_codes {
    ($($variant:ident $name:literal)*) => {
        /// What a problem is about. A released code keeps its name, which is also part of the subject of its alarm.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ProblemCode {
            $($variant,)*
        }

        impl ProblemCode {
            /// The name in the API. The name of a wait is that of its cause in `Explain`.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(ProblemCode::$variant => $name,)*
                }
            }
        }
    };
}

problem_codes! {
    StepFailed "step_failed"
    GateMissing "gate_missing"
    GateHalted "gate_halted"
    GateTripped "gate_tripped"
    GateOrder "gate_order"
    GateConcurrency "gate_concurrency"
    GateTotalConcurrency "gate_total_concurrency"
    GateRate "gate_rate"
    GateTotalRate "gate_total_rate"
    LabelsNotOffered "labels_not_offered"
    PinnedTaskTrackerOffline "pinned_tasktracker_offline"
    KindNotAccepted "kind_not_accepted"
    NoTaskTracker "no_tasktracker"
    HeldByRestore "held_by_restore"
    NoWorkingDay "no_working_day"
    AwaitingApproval "awaiting_approval"
    EditNeedsChoice "edit_needs_choice"
    Failed "failed"
    FailedEarlier "failed_earlier"
    DeadlineMissed "deadline_missed"
    SkippedMisfire "skipped_misfire"
    SkippedStartDeadline "skipped_start_deadline"
    SkippedByRestore "skipped_by_restore"
    Stale "stale"
    RunningTooLong "running_too_long"
    BlocksSchedule "blocks_schedule"
    NoSuccess "no_success"
    Late "late"
    NotPlanned "not_planned"
}

impl ProblemCode {
    pub(super) fn of_gate(cause: &GateCause) -> ProblemCode {
        match cause {
            GateCause::Missing => ProblemCode::GateMissing,
            GateCause::Halted => ProblemCode::GateHalted,
            GateCause::Tripped => ProblemCode::GateTripped,
            GateCause::Order => ProblemCode::GateOrder,
            GateCause::Concurrency(_) => ProblemCode::GateConcurrency,
            GateCause::TotalConcurrency(_) => ProblemCode::GateTotalConcurrency,
            GateCause::Rate(_) => ProblemCode::GateRate,
            GateCause::TotalRate(_) => ProblemCode::GateTotalRate,
        }
    }
}

impl fmt::Display for ProblemCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
