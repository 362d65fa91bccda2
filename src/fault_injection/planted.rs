//! Planted bugs, which prove that the tests detect real faults. Each bug violates one guarantee and names the
//! checker that must detect it.
//!
//! They exist only with the `planted-bugs` feature, and a process enables only the bug that
//! `RAFTSMAN_PLANTED_BUG` names. Release builds contain none: without the feature, [`is`] is `false` at
//! compile time. A bug that no checker detects is a gap in the tests.
//!
//! `cargo test --no-default-features --features machine,planted-bugs --lib simulation::planted` searches for the
//! bugs that the state machine simulation must detect, and `raftsman planted-bugs` lists all bugs. Search for
//! `fault_injection::planted::is` to find their implementations.

#[cfg(feature = "planted-bugs")]
use std::cell::Cell;
#[cfg(feature = "planted-bugs")]
use std::sync::LazyLock;

/// The environment variable that selects the planted bug of a process.
#[cfg(feature = "planted-bugs")]
pub const VARIABLE: &str = "RAFTSMAN_PLANTED_BUG";

/// The test suite that must detect a bug.
#[cfg(any(test, feature = "planted-bugs"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suite {
    /// The seeded simulation of the state machine, dispatcher and planner (`src/simulation`).
    World,
    /// Real processes (`jst run`), for bugs in the SDK, the disk or the quorum, which the `World` suite does
    /// not include.
    Process,
    /// The simulation of a whole cluster in one process, on disks that can lose unsynced writes.
    Simulation,
    /// The SDK against fake JobTrackers (`src/client/fail_store/planted.rs`).
    Sdk,
}

#[cfg(any(test, feature = "planted-bugs"))]
impl Suite {
    pub const fn as_str(self) -> &'static str {
        match self {
            Suite::World => "world",
            Suite::Process => "process",
            Suite::Simulation => "simulation",
            Suite::Sdk => "sdk",
        }
    }
}

/// The description of a planted bug.
#[cfg(any(test, feature = "planted-bugs"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BugInfo {
    pub bug: Bug,
    pub name: &'static str,
    /// The number of the violated guarantee in docs/reference/guarantees.md.
    pub guarantee: u8,
    /// The LTS defects that the bug reproduces, as numbered in docs/internals/lts-parity.md, or empty.
    pub lts: &'static str,
    pub suite: Suite,
    /// The checker that must detect the bug.
    pub checker: &'static str,
    pub description: &'static str,
}

macro_rules! bugs {
    ($($bug:ident $name:literal guarantee $guarantee:literal lts $lts:literal $suite:ident $checker:literal: $description:literal;)*) => {
        /// A bug that may be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $(#[doc = $description] $bug,)*
        }

        /// All planted bugs, ordered by guarantee.
        #[cfg(any(test, feature = "planted-bugs"))]
        pub const ALL: &[BugInfo] = &[$(BugInfo {
            bug: Bug::$bug,
            name: $name,
            guarantee: $guarantee,
            lts: $lts,
            suite: Suite::$suite,
            checker: $checker,
            description: $description,
        }),*];
    };
}

bugs! {
    LogNotSynced "log_not_synced" guarantee 1 lts "" Process "B1":
        "The Raft log acknowledges entries before it syncs them.";
    VoteNotSynced "vote_not_synced" guarantee 1 lts "" Simulation "M1":
        "A vote is granted before it is on disk, so a power failure can erase it.";
    HalfABatch "half_a_batch" guarantee 1 lts "W9" World "B1":
        "The last job of a batch is accepted but not stored.";
    FlushOmitsExecuting "flush_omits_executing" guarantee 1 lts "" World "B1":
        "Write buffers are flushed without the executing runs.";
    ReplaceStartsNothing "replace_starts_nothing" guarantee 1 lts "W13" World "B1":
        "Replacing a job removes its old runs and creates no new ones.";
    ApplySeesLocalState "apply_sees_local_state" guarantee 1 lts "" World "A1":
        "The rows written by `apply` depend on how much this node has flushed to its own disk.";
    RipensEarly "ripens_early" guarantee 2 lts "" World "K2":
        "A run becomes ready one second before it is due.";
    MisfiresAllRun "misfires_all_run" guarantee 2 lts "" World "K4":
        "After an outage, every missed occurrence runs regardless of the misfire policy.";
    PlanFromTheClock "plan_from_the_clock" guarantee 2 lts "W11" World "K1":
        "Planning continues from the leader's current time instead of the last planned occurrence.";
    NewCronNotPlanned "new_cron_not_planned" guarantee 2 lts "W12" World "K1":
        "A new cron job is stored, but the planner is not notified.";
    PlanOfAnOldRevision "plan_of_an_old_revision" guarantee 2 lts "W14" World "K1":
        "A plan is accepted although the job has changed since the plan was computed.";
    HopelessCronAccepted "hopeless_cron_accepted" guarantee 2 lts "W19" Process "K1":
        "A cron expression with no future occurrence is accepted.";
    EndlessRepeatEnds "endless_repeat_ends" guarantee 2 lts "W23" World "K5":
        "An unlimited repeat job ends after its first run.";
    CompletionWithoutNextCycle "completion_without_next_cycle" guarantee 2 lts "W10" World "K1":
        "A run of a periodic job ends, but the job's recurrence is not updated.";
    RunsNamedByTheSecond "runs_named_by_the_second" guarantee 2 lts "W24" World "K1":
        "Two occurrences within one second get the same run id.";
    CompleteByRun "complete_by_run" guarantee 3 lts "W1" World "B3":
        "The result of an earlier execution completes the run's current execution.";
    StaleExecutionIndex "stale_execution_index" guarantee 3 lts "W2" World "L1":
        "A finished execution stays in the execution index, so reclaiming it affects the run's \
         next execution.";
    BrokenStreamIsDeath "broken_stream_is_death" guarantee 3 lts "W4" World "L5":
        "A TaskTracker is declared offline as soon as its connection breaks.";
    NewLeaderGivesNoGrace "new_leader_gives_no_grace" guarantee 3 lts "W5" World "L5":
        "A new leader declares TaskTrackers offline without giving them time to reconnect.";
    OldPushesAreUndone "old_pushes_are_undone" guarantee 3 lts "W6" World "L1":
        "A timer makes runs ready again while a TaskTracker is still executing them.";
    ReadyEntryStays "ready_entry_stays" guarantee 3 lts "W9" World "L1":
        "A dispatched run also stays in the ready queue.";
    IdsRestart "ids_restart" guarantee 3 lts "" World "L1":
        "Ids, and therefore fencing tokens, periodically restart from a lower value.";
    PreviousCycleIgnored "previous_cycle_ignored" guarantee 3 lts "" World "L1":
        "An occurrence starts while the job's previous run is still executing.";
    HeartbeatWithoutQuorum "heartbeat_without_quorum" guarantee 3 lts "" Process "L4":
        "A leader acknowledges heartbeats without confirming that it is still the leader.";
    StopWorkingNever "stop_working_never" guarantee 3 lts "" Process "L4":
        "A partitioned TaskTracker keeps running its jobs (LTS's StopWorkingMonitor had an \
         inverted condition).";
    OwedResultsReclaimed "owed_results_reclaimed" guarantee 4 lts "W3" World "B3":
        "The unacknowledged results that a restarted TaskTracker lists in its hello are ignored.";
    FirstResultForAll "first_result_for_all" guarantee 4 lts "" World "B3":
        "The first result in a message is applied to all executions in that message.";
    ReclaimsNotCounted "reclaims_not_counted" guarantee 4 lts "" World "B4":
        "Reclaims are not counted, so a job that crashes its TaskTrackers is dispatched \
         indefinitely.";
    TimeoutFromCreation "timeout_from_creation" guarantee 4 lts "W22" World "L5":
        "The run timeout expires as soon as the execution starts, as if it were measured from \
         the job's creation.";
    LostPushStaysLost "lost_push_stays_lost" guarantee 4 lts "W7 W8" Process "B4":
        "A lost push is neither resent nor detected.";
    OwedNotReadAtStart "owed_not_read_at_start" guarantee 4 lts "W17" Process "F1":
        "A restarted TaskTracker does not read its FailStore.";
    LaterTermsKeepNoTime "later_terms_keep_no_time" guarantee 4 lts "W20" Process "L5":
        "Only the first leader checks for silent TaskTrackers; later leaders never do.";
    RetryAfterCancel "retry_after_cancel" guarantee 5 lts "" World "C1":
        "A cancelled run that fails is retried (LTS requeued it).";
    RetryOfSuspended "retry_of_suspended" guarantee 5 lts "" World "C5":
        "A run of a suspended job is retried immediately after it fails or is reclaimed.";
    SuspendLeavesReady "suspend_leaves_ready" guarantee 5 lts "W14" World "C5":
        "A job is marked as suspended, but its ready run stays in the queue.";
    ReplaceRevives "replace_revives" guarantee 5 lts "" World "C5":
        "A submit that replaces a suspended job also resumes it (as in LTS).";
    CancelledWhileExecuting "cancelled_while_executing" guarantee 5 lts "" World "C3":
        "A cancel returns CANCELLED although the run is still executing.";
    CancelledRunStays "cancelled_run_stays" guarantee 5 lts "" World "C1":
        "A ready run survives the cancellation of its job.";
    ExecutingIsNotFound "executing_is_not_found" guarantee 5 lts "" World "C3":
        "A cancel returns NOT_FOUND for a job that is executing.";
    TerminateIsSentOnce "terminate_is_sent_once" guarantee 5 lts "" Process "C4":
        "A stop order is not resent to a TaskTracker that reconnects.";
    AnswersNotFlushed "answers_not_flushed" guarantee 6 lts "W15" World "B2":
        "Stored responses for request deduplication are not flushed to disk, so snapshots lack \
         them.";
    FailStoreByTaskId "fail_store_by_task_id" guarantee 6 lts "W16" Sdk "F2":
        "A JobClient's FailStore uses the task id as its key, so submissions to two node \
         groups overwrite each other.";
    FailStoreOfEachStart "fail_store_of_each_start" guarantee 6 lts "W17" Sdk "F2":
        "A restarted JobClient gets a new identity and does not read its previous FailStore.";
    ReplayUnderANewKey "replay_under_a_new_key" guarantee 6 lts "W15" Sdk "F2":
        "A submission that may already have been applied is resent from the FailStore with a \
         new request id.";
    UnknownReportedAsNotApplied "unknown_told_as_not_applied" guarantee 6 lts "" Simulation "A2":
        "A command whose leader was deposed is reported as never proposed, although its \
         outcome is unknown.";
    ReadWithoutQuorum "read_without_quorum" guarantee 7 lts "" Process "A2":
        "A linearizable read does not confirm with a quorum that this node's tables are current.";
    ListMissesWaiting "list_misses_waiting" guarantee 7 lts "" Process "Q1":
        "A listing that filters by state omits jobs that are waiting for a retry.";
    ReplacedSessionHasNoEnd "replaced_session_has_no_end" guarantee 7 lts "" World "N1":
        "A restarted TaskTracker replaces its old session, but the node history does not \
         record that session's end.";
    ListPagesByOffset "list_pages_by_offset" guarantee 7 lts "" World "Q2":
        "A listing is paginated by offset instead of by the last key.";
    NewLeaderDawdles "new_leader_dawdles" guarantee 8 lts "" Process "V1":
        "A new leader starts working fifteen seconds after its election.";
    FeedbackNotFlushed "feedback_not_flushed" guarantee 9 lts "W10" World "B5":
        "Feedback is not flushed to disk together with the final state that it reports.";
    FeedbackOfSuccessOnly "feedback_of_success_only" guarantee 9 lts "W10" World "B5":
        "Feedback is written when a result arrives instead of when a run ends, so runs that \
         die without a result get none.";
    FailedHandlerIsAcknowledged "failed_handler_is_acknowledged" guarantee 9 lts "W18" Sdk "B5":
        "A JobClient acknowledges feedback although its handler failed.";
    FailedFeedbackRestsForEver "failed_feedback_rests_for_ever" guarantee 9 lts "W21" World "B5":
        "Feedback whose handler failed is not redelivered for weeks.";
}

/// Returns whether `bug` is enabled, which it never is without the `planted-bugs` feature.
#[cfg(not(feature = "planted-bugs"))]
#[inline(always)]
pub const fn is(_bug: Bug) -> bool {
    false
}

/// Returns whether `bug` is enabled. A bug that a test planted in this thread takes precedence over the
/// environment variable.
#[cfg(feature = "planted-bugs")]
pub fn is(bug: Bug) -> bool {
    THREAD_BUG.get().or(*PROCESS_BUG) == Some(bug)
}

#[cfg(feature = "planted-bugs")]
thread_local! {
    static THREAD_BUG: Cell<Option<Bug>> = const { Cell::new(None) };
}

#[cfg(feature = "planted-bugs")]
static PROCESS_BUG: LazyLock<Option<Bug>> = LazyLock::new(|| {
    let name = std::env::var(VARIABLE).ok().filter(|name| !name.is_empty())?;
    Some(
        find(&name)
            .unwrap_or_else(|| {
                panic!("{VARIABLE}={name} is not a planted bug; `raftsman planted-bugs` lists them")
            })
            .bug,
    )
});

/// Returns the bug that the environment variable selects for this process.
///
/// # Panics
/// Panics if the variable names an unknown bug, so that a test cannot silently run without its bug.
#[cfg(feature = "planted-bugs")]
pub fn chosen() -> Option<&'static BugInfo> {
    let chosen = (*PROCESS_BUG)?;
    ALL.iter().find(|info| info.bug == chosen)
}

/// Returns the bug with this name.
#[cfg(feature = "planted-bugs")]
pub fn find(name: &str) -> Option<&'static BugInfo> {
    ALL.iter().find(|info| info.name == name)
}

/// Plants a bug in the current thread only. `None` removes it.
#[cfg(feature = "planted-bugs")]
pub fn plant_in_thread(bug: Option<Bug>) {
    THREAD_BUG.set(bug);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn every_guarantee_has_a_bug_and_names_are_unique() {
        let names: BTreeSet<_> = ALL.iter().map(|info| info.name).collect();
        assert_eq!(names.len(), ALL.len());
        let promises: BTreeSet<_> = ALL.iter().map(|info| info.guarantee).collect();
        assert_eq!(promises, (1..=9).collect());
        assert!(ALL.len() >= 24, "only {} bugs", ALL.len());
    }

    #[test]
    fn the_page_lists_every_bug() {
        const GENERATED_MARKER: &str =
            "<!-- made from src/fault_injection/planted.rs: UPDATE_EXPECT=1 cargo test --lib planted -->\n";
        let page = include_str!("../../docs/internals/planted-bugs.md");
        let introduction = page.split(GENERATED_MARKER).next().expect("split gives at least one part");
        let mut page = format!(
            "{introduction}{GENERATED_MARKER}\n| bug | guarantee | LTS | found in | checker | description \
             |\n|---|---|---|---|---|---|\n"
        );
        for info in ALL {
            let BugInfo { name, guarantee, lts, suite, checker, description, .. } = info;
            let suite = suite.as_str();
            writeln!(page, "| `{name}` | {guarantee} | {lts} | {suite} | {checker} | {description} |")
                .expect("writing to a String cannot fail");
        }
        expect_test::expect_file!["../../docs/internals/planted-bugs.md"].assert_eq(&page);
    }

    #[cfg(feature = "planted-bugs")]
    #[test]
    fn thread_local_bug_does_not_affect_other_threads() {
        plant_in_thread(Some(Bug::RipensEarly));
        let elsewhere =
            std::thread::spawn(|| is(Bug::RipensEarly)).join().expect("the thread does not panic");
        assert!(is(Bug::RipensEarly) && !is(Bug::HalfABatch) && !elsewhere);
        plant_in_thread(None);
        assert!(!is(Bug::RipensEarly));
    }
}
