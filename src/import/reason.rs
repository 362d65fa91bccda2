//! The reasons why a row is skipped or imported with differences. The codes appear in the import report, so
//! their meanings must never change.

use std::fmt;

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $name:ident = $code:literal,)+) => {
        /// A code in the import report. `docs/reference/imports.md` lists them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Reason {
            pub const ALL: &[Reason] = &[$(Reason::$name,)+];

            pub fn as_str(self) -> &'static str {
                match self {
                    $(Reason::$name => $code,)+
                }
            }

            /// Returns the description for the report and the documentation.
            pub fn description(self) -> &'static str {
                match self {
                    $(Reason::$name => concat!($($doc),+).trim_ascii(),)+
                }
            }
        }
    };
}

reasons! {
    /// The row is invalid: a column is missing or has a value that LTS would not write.
    RowUnreadable = "ROW_UNREADABLE",
    /// The parameters are not a JSON object, so the job would run without them.
    ParamsUnreadable = "PARAMS_UNREADABLE",
    /// A value exceeds a Raftsman limit, such as 64 characters for a name; the message names the field.
    FieldInvalid = "FIELD_INVALID",
    /// The expression does not have the 6 or 7 fields that Quartz requires, so it never fired.
    CronNotQuartz = "CRON_NOT_QUARTZ",
    /// The expression is invalid; the message explains why.
    CronInvalid = "CRON_INVALID",
    /// The expression never fires again.
    CronNoFuture = "CRON_NO_FUTURE",
    /// All cycles have finished, or the last one is executing.
    RepeatFinished = "REPEAT_FINISHED",
    /// An earlier row, or a table that takes precedence, has a job with this task id and node group.
    DuplicateKey = "DUPLICATE_KEY",
    /// The job was executing during the export. Let LTS finish it, then export again.
    Executing = "EXECUTING",
    /// The row is a cycle of a periodic job whose template is missing from the files or was skipped.
    TemplateNotCarried = "TEMPLATE_NOT_CARRIED",
    /// The cluster rejected the job; the message has the reason.
    ClusterRefused = "CLUSTER_REFUSED",
    /// The job was not submitted because the import stopped. Fix its error, and run it again.
    NotTried = "NOT_TRIED",
    /// The job runs once and is already due, so it is left out of the job file.
    NotForJobFile = "NOT_FOR_JOB_FILE",

    /// The job was due before the import and runs immediately.
    OverdueRunsNow = "OVERDUE_RUNS_NOW",
    /// The waiting cycle was due before the import and is skipped; the schedule continues at its next
    /// occurrence.
    OverdueCycleSkipped = "OVERDUE_CYCLE_SKIPPED",
    /// The waiting cycle was a retry and is dropped; the schedule continues with a new run at its next
    /// occurrence.
    RetryOfCycleDropped = "RETRY_OF_CYCLE_DROPPED",
    /// The job used some of its retries in LTS and keeps the rest.
    RetriesUsed = "RETRIES_USED",
    /// LTS's cluster-wide retry limit becomes this job's own limit.
    RetriesCapped = "RETRIES_CAPPED",
    /// Cycles that ran in LTS are subtracted from the repeat count.
    CountContinues = "COUNT_CONTINUES",
    /// The first fire time is unknown, so intervals are counted from the trigger time.
    GridGuessed = "GRID_GUESSED",
    /// The job did not wait for its previous cycle. LTS ran all missed cycles; Raftsman catches up at most
    /// 1,000.
    CatchUpBounded = "CATCH_UP_BOUNDED",
    /// A JobTracker had locked the row during the export. Check that no TaskTracker ran the job.
    Locked = "LOCKED",
    /// A parameter was not a string and is imported as JSON text.
    ParamsConverted = "PARAMS_CONVERTED",
    /// The job requests feedback but names no JobClient group to receive it.
    FeedbackNotCarried = "FEEDBACK_NOT_CARRIED",
    /// LTS interpreted the cron expression differently from how it is written; the effective schedule is
    /// imported.
    CronAsLtsRan = "CRON_AS_LTS_RAN",
    /// The job has a repeat count but no interval, so it runs once, as in LTS.
    RunsOnce = "RUNS_ONCE",
    /// The job was already imported with other options, or is a repeat job imported at another time; it is
    /// not changed.
    ImportedOtherwise = "IMPORTED_OTHERWISE",

    /// The job depends on a feature that Raftsman does not have; the message names it.
    NoCounterpart = "NO_COUNTERPART",
    /// A setting has no equivalent in Raftsman and is dropped; the message names it.
    NotCarried = "NOT_CARRIED",
    /// The old scheduler interpreted the schedule differently from how it is written; the effective schedule
    /// is imported.
    CronAsItRan = "CRON_AS_IT_RAN",

    /// The job or one of its steps has retries and keeps them, so --at-most-once does not apply to it.
    NotAtMostOnce = "NOT_AT_MOST_ONCE",
    /// The existing job has the same work and schedule, but other settings, such as at most once; it is not
    /// changed.
    SettingsKept = "SETTINGS_KEPT",
    /// An active job runs the line's command at another time, or its program at the same time, and the files no longer have that job's line.
    LineEdited = "LINE_EDITED",
}

/// The reasons that never occur in an import from LTS.
pub const NON_LTS_REASONS: [Reason; 4] =
    [Reason::LineEdited, Reason::NoCounterpart, Reason::NotCarried, Reason::CronAsItRan];

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A reason with the details for one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub reason: Reason,
    pub message: String,
    pub topic: Option<Topic>,
}

/// Identifies a note that affects how other rows or notes are reported. Unlike the reason, it is not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The existing job does not start all children.
    MissingSteps,
    /// The existing job does not send the reports that the import asks for.
    MissingReports,
    /// The imported job reports its output.
    ReportedOutput,
}

impl Note {
    pub fn new(reason: Reason, message: impl Into<String>) -> Note {
        Note { reason, message: message.into(), topic: None }
    }

    #[must_use]
    pub fn about(self, topic: Topic) -> Note {
        Note { topic: Some(topic), ..self }
    }
}
