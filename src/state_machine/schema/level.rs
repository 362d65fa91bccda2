//! The rules by which feature levels differ from level 17 on. The levels' numbers are in [`raftsman_domain::level`].

pub use raftsman_domain::level::*;

/// A change to the result of `apply` or to the order of dispatch.
///
/// From level 17 on, the state machine compares no level numbers. It asks whether a named rule applies, so this list is the
/// complete difference between two levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Deleting a child succeeds if it was deleted with its workflow within the request window.
    DeletedChildrenAreRemembered,
    /// A retry keeps a successful step although an edit has put new work before it, and asks about a step that may be renamed.
    GraphEditsRepeatNoStep,
    /// Work that a job set applies during the run of a one-shot job gets a run of its own afterwards.
    AppliedWorkFollowsActiveRun,
    /// A first time in the past determines the times of a repeat job, instead of counting as now.
    PastFirstTimeAnchorsSchedule,
    /// A retry is rejected if it would run a scheduled time both in a backfill and outside it.
    RetriesYieldToBackfills,
    /// The summary of a periodic job records its successful times.
    SuccessfulTimesAreRecorded,
    /// A backfill of missing times is rejected if another run or backfill has taken one of them since it was planned.
    MissingTimesAreCheckedAgain,
    /// Only a retry that names its run continues checkpoints whose input has changed.
    CheckpointsBelongToInput,
    /// A trigger is rejected if it spells the param of a condition, gate key or secret differently.
    TriggersCannotImitateParams,
    /// A replacement that leaves the work of a schedule unchanged keeps its active run and its fixed delay.
    TuningKeepsActiveRun,
    /// A step or backfilled run that starts after only the secrets of its job have changed gets the new secrets.
    StepsGetRotatedSecrets,
    /// A step that runs after a blocked step gets the state of that step.
    BlockedStepsAreInputs,
    /// Shards and broadcasts are skipped if none of them has started by the start deadline of their job.
    ShardsObeyStartDeadline,
    /// A job file does not undo a suspension that an operator made after the file's own.
    ManualSuspensionOutlastsFile,
    /// Raising the count of a finished repeat job adds only the missing runs.
    RaisedCountContinues,
    /// Removing or moving the bounds of a repeat job does not start a run within the interval of the last one.
    NewBoundsKeepInterval,
    /// A job file corrects the settings of a dead one-shot job, and suspends and resumes its retry.
    FilesReachRetries,
    /// Pruning a job that its file has suspended ends its held runs, and stops a workflow with cleanup.
    PruneStopsHeldWorkflows,
    /// Reordering the keys of a JSON payload does not create an ended job again.
    KeyOrderIsNoNewWork,
    /// A replacement that keeps an `@every` expression does not restart its interval.
    ReplacementsKeepCronAnchor,
    /// A step stays skipped in the next retry if the retry that skipped it ended before reaching it.
    UnreachedSkipsAreKept,
    /// A step keeps its successful children if a param disables it for one retry and enables it for a later one.
    EnabledStepsKeepProgress,
    /// A broadcast of nested steps leaves out the TaskTrackers that lack a kind that those steps need.
    NestedBroadcastsMatchKinds,
    /// A cancel or a termination does not hide an unknown outcome, and the ancestors of such a run have one too.
    UnknownOutcomesAreKept,
    /// A run that wakes from a wait queues by its waking time instead of its due time.
    WokenRunsTakeTheirTurn,
    /// The rejection of a signal with a request id is not stored, so a redelivery can succeed.
    RejectedSignalsCanBeRedelivered,
    /// The job log records signals, and a run that ends with unread signals raises `signal_unread`.
    SignalsAreReported,
    /// A follower forwards a poll that is only a heartbeat. An older leader would dispatch jobs to it.
    HeartbeatPollsAreForwarded,
    /// Alarms record their incident, webhooks can opt in to incidents, and the log may name `target_failing`.
    AlarmsFormIncidents,
    /// The retry of a step that ended on the timeout of a signal waits again.
    RetriedStepsWaitAgain,
    /// After a restore, the timeout of a signal holds its job for review, and a hold stops the deadlines of signals.
    RestoredTimeoutsNeedReview,
    /// A run can wait for the first of several waits, and records the order in which they end.
    WaitsCanBeConcurrent,
    /// Any failure can be dismissed. Its job stops failing when the failure is closed, and an on-demand job only then.
    FailuresStayOpen,
    /// A run that an operator has terminated, rejected or suspended raises no alarm, unless its outcome is unknown.
    DeliberateEndsAreQuiet,
    /// Errors that differ in a short number, such as an exit code, have separate alarms.
    CodesTellErrorsApart,
    /// Routed tags separate the alarms of dropped one-shot jobs, and failures that share only a vague error notify again.
    /// The dropped last occurrence of a schedule is reported like a dropped one-shot job.
    SharedAlarmsHideNoJob,
    /// A one-shot job that a restore skips raises `job_skipped`.
    RestoresReportSkips,
    /// A node group with few alarms gets another one even if other groups have filled the rule.
    GroupsHaveReservedAlarms,
    /// The runs of an on-demand job are reported like one-shot jobs: a dropped one is an open failure and raises
    /// `job_skipped`, and a failure after a quiet period notifies again.
    EachTriggerIsReported,
    /// A retry or a trigger whose request id names its predicted run is rejected if another run has come in between.
    OutdatedPlansAreRejected,
    /// A disconnected TaskTracker with executions gets time to reconnect before another process can take its identity.
    IdentitiesSurviveReconnects,

    // The rules from here on belong to level 18.
    /// A result can name the type and place of its exception, which then decide which failures have the same cause.
    FailuresGroupByOrigin,
    /// Retention keeps the latest runs of each active schedule, and the end of their logs and of the logs of open failures.
    SchedulesKeepLatestRuns,
    /// A new cluster stores 1 MiB of log output for each execution.
    NewClustersKeepLongerLogs,
    /// The `job_failed` alarm of an on-demand job lasts until none of its failures is open, not until any run succeeds.
    OpenTriggersKeepTheirAlarm,
    /// A quarantined TaskTracker can take the ordinary runs that have no other worker. A new cluster allows that after a minute.
    QuarantinesLeaveAWorker,
    /// A job that calls a URL goes only to a TaskTracker that names its kind.
    RequestsNeedTheirOwnWorker,
    /// Jobs can send reports of their runs, and targets can be Teams, Discord or Telegram.
    RunsCanBeReported,
    /// Alarms about failures record their causes, a settled one makes room for another, and scripts differ by their programs.
    NewFailuresAreAnnounced,
    /// A repeat job stores its position, from which an update, a job file and a declared schedule continue.
    PositionsAreStored,
    /// A backfill has its job and mode as fields, so an edit of its description keeps the connection.
    BackfillsHaveAnOrigin,
    /// A submitted job inherits the successful times of the ended job with the same task key and work.
    SubmitsInheritSuccessfulTimes,
    /// A dead backfill is dismissed once retries and other backfills have completed its remaining times.
    RepairedBackfillsAreClosed,
    /// The order of the keys in the JSON payload of a job or step counts in no comparison of work.
    PayloadsAreNormalized,
    /// A job file's edit of the steps of a one-shot workflow becomes a retry, also during a run, or waits for a person's choice.
    EditedStepsAreRetried,
    /// The retry of a successful run also runs the tolerated failures in its groups.
    RetriesReachNestedFailures,
    /// A bulk retry omits the failures of a one-shot job that a job file has replaced.
    BulkRetriesOmitCorrectedJobs,
    /// A step fails if its condition reads a param that only its children have.
    ConditionsCannotReadChildParams,
    /// Pruning a job that an operator has suspended stops its started workflows with cleanup.
    PruneStopsSuspendedWorkflows,

    // The rules from here on belong to level 19.
    /// A submit whose task key belongs to a cancelled job that is still executing creates a job that waits for that execution.
    SubmitsFollowCancelledJobs,
    /// A gate can have a circuit breaker, for which a gated run records whether it has retries left.
    GatesHaveBreakers,
    /// A run whose request has `retry_statuses`, `expect_body` or `log_response` goes only to a TaskTracker that knows them.
    RequestsNeedAWorkerOfTheirVersion,
    /// A result can dismiss its failure, which then raises no alarm and halts no key.
    ResultsCanBeDismissed,
    /// A TaskTracker registers its process, and a quarantine holds back the other node groups of that process.
    QuarantinesCoverTheProcess,
    /// The error of a run that is reclaimed too often says whether it was running alone.
    ReclaimErrorsMentionNeighbours,
    /// A submit that continues a schedule acts as an update also if the old or the new schedule is a cron expression.
    ContinuedSchedulesKeepTheirRuns,
    /// A pause can have an end or cover the whole cluster, and a suspension records its author and reason.
    PausesCanEnd,
    /// A large bulk request has a summary in the audit log, and cancels its plain waiting jobs in batches.
    BulkRequestsAreSummarized,
    /// Deleting a job removes the quotes of its errors from alarms, incidents and breakers.
    DeletionErasesQuotes,
    /// The `job_failed` alarm of a schedule records when the cause of its failures changes.
    SchedulesReportNewCauses,
    /// Each gap in a run's output has its own marker, at the place of the missing lines.
    LogGapsAreMarkedInPlace,

    // The rules from here on belong to level 20.
    /// A TaskTracker's traits are stored. They keep commands away from it, keep it in broadcasts after a crash, and let its late
    /// success dismiss an at-most-once run.
    TrackersDeclareTraits,
    /// The payloads of the kinds that TaskTrackers declare secret are hidden, whoever submits them.
    SecretKindsHidePayloads,
    /// Secrets are masked in the result of a success, and a step that needs such a result fails.
    SuccessfulResultsAreMasked,
    /// If a schedule forbids overlap, its triggers, occurrences and backfilled times wait for the run that is executing.
    RunsOfAScheduleTakeTurns,
    /// A cancel, a deletion and a suspension of a job reach its backfills, whose times send the job's feedback.
    BackfillsFollowTheirJob,
    /// A replacement that keeps the times of a repeat job does not start an additional run.
    ReplacementsKeepTheNextTime,
    /// A skipped occurrence does not use up the count of a repeat job, unless the job asks for that.
    SkippedOccurrencesDoNotCount,
    /// Every open failure is retained like a dead run.
    OpenFailuresAreProtected,
    /// The history of a run keeps the outcomes of the steps that its retry starts again.
    RetriedRunsKeepTheirSteps,
    /// The end of a failed run creates the failure handler that its job names.
    FailuresHaveHandlers,
    /// A breaker counts failed jobs instead of runs, probes early with runs that have not failed, and frees the permits of the
    /// runs that it holds back.
    BadJobsDoNotBlockKeys,
    /// The row of a TaskTracker keeps the time at which its identity first came online.
    TrackersRecordTheirArrival,
    /// An ended schedule has the state of its last run, although overlap or a suspension has skipped later occurrences.
    EndedSchedulesShowTheirLastRun,
    /// The start deadline of a waiting occurrence ends when the next one is due, if that one makes up for it.
    WaitingOccurrencesYield,
    /// The retry of a successful backfill runs the tolerated failures inside its times.
    RetriesReachBackfilledTimes,
    /// A schedule that returns after it was pruned is suspended only until the end of its suspension.
    PrunedSuspensionsKeepTheirEnd,
    /// Retention keeps a run whose edit waits for a choice.
    OpenEditsAreKept,
    /// An update of the steps of a running one-shot workflow becomes a retry, like the edit of a job file.
    UpdatedStepsAreRetried,
    /// A kept run of a scheduled workflow keeps the logs of all its children while there is room.
    KeptRunsHaveAllChildren,
    /// A trigger is rejected if the default of a step would replace one of its params.
    TriggerParamsReachSteps,
    /// An at-most-once run stays executing when its TaskTracker goes silent. If it is reclaimed later, the tables show whether its
    /// execution still runs or has succeeded.
    AtMostOnceOutlastsSilence,
}

impl Rule {
    /// Whether a cluster at this feature level follows the rule.
    pub const fn applies_at(self, level: u32) -> bool {
        level >= self.level()
    }

    /// The feature level that introduces the rule.
    pub const fn level(self) -> u32 {
        // The variants are in the order of their levels.
        if self as u32 >= Rule::AtMostOnceOutlastsSilence as u32 {
            V0_3_0
        } else if self as u32 >= Rule::TrackersDeclareTraits as u32 {
            V0_2_0
        } else if self as u32 >= Rule::SubmitsFollowCancelledJobs as u32 {
            V0_1_3
        } else if self as u32 >= Rule::FailuresGroupByOrigin as u32 {
            URL_JOBS
        } else {
            PLANS
        }
    }
}
