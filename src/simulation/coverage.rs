//! Coverage counters for rare events. A passing run proves little if it never reached cases such as a stale
//! completion.

use std::fmt::Write as _;

macro_rules! rare {
    ($($name:ident: $least:literal per mille, $what:literal;)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum RareEvent { $($name),+ }

        /// The description of each event and its minimum count per thousand seeds.
        const EVENTS: &[(&str, u64)] = &[$(($what, $least)),+];
    };
}

rare! {
    Entries: 300_000 per mille, "entries committed";
    IdleDispatches: 0 per mille, "dispatches that started nothing";
    Executions: 100_000 per mille, "executions started";
    Completions: 100_000 per mille, "results accepted";
    StaleCompletions: 1_000 per mille, "stale results that were ignored";
    DuplicateResults: 1_000 per mille, "duplicates of accepted results";
    ReclaimsSilent: 4_000 per mille, "reclaims from a silent TaskTracker";
    ReclaimsRestarted: 7_000 per mille, "reclaims from a restarted TaskTracker";
    ReclaimsUnknown: 200 per mille, "reclaims of executions unknown to their TaskTracker";
    ReclaimsTimedOut: 30 per mille, "reclaims of executions that did not stop in time";
    ReclaimsLeft: 90 per mille, "reclaims from a TaskTracker that left";
    DeadByReclaims: 700 per mille, "runs that exhausted their reclaims";
    DeadByRetries: 10_000 per mille, "runs that exhausted their retries";
    LostPushesResent: 3_000 per mille, "lost pushes that were resent";
    DuplicatePushes: 1_000 per mille, "duplicate pushes";
    PushesDropped: 800 per mille, "dropped pushes";
    LatePushes: 1_000 per mille, "pushes delayed by more than half a second";
    Returns: 5_000 per mille, "returned pushes";
    Interrupts: 500 per mille, "executions returned after they started";
    SelfFenced: 2_000 per mille, "executions interrupted because the cluster was silent";
    Zombies: 1_000 per mille, "TaskTrackers that returned after they were declared offline";
    UnackedAfterRestart: 600 per mille, "restarts with unacknowledged results";
    UnackedLost: 100 per mille, "restarts that lost unacknowledged results";
    TakenOver: 300 per mille, "executions taken over by a restarted TaskTracker";
    Drains: 700 per mille, "TaskTrackers that drained and left";
    IdentityInUse: 600 per mille, "hellos rejected because the identity was in use";
    PlansTwice: 100 per mille, "duplicate plans";
    LeaderChanges: 4_000 per mille, "leader changes";
    LeaderChangesMidFlight: 400 per mille, "leader changes with proposals in flight";
    ProposalsLost: 200 per mille, "proposals that were lost";
    ProposalsCommittedLater: 200 per mille, "proposals that were committed without their proposer";
    UnknownOutcomes: 3_000 per mille, "requests whose outcome was unknown";
    DuplicateRequests: 5_000 per mille, "duplicate requests that got the original reply";
    Crashes: 3_000 per mille, "JobTrackers that crashed and replayed";
    Snapshots: 100 per mille, "snapshots installed";
    PowerCuts: 200 per mille, "power cuts of all JobTrackers";
    ClockJumps: 3_000 per mille, "clocks that jumped";
    Outages: 100 per mille, "long outages";
    Cancelled: 10_000 per mille, "cancels that returned CANCELLED";
    CancelRequested: 5_000 per mille, "cancels that returned CANCEL_REQUESTED";
    CancelWhileExecuting: 5_000 per mille, "cancels while executing";
    SubmittedWhileCancelling: 10 per mille, "submits that took the task id of a cancelled execution";
    CancelBetweenAttempts: 500 per mille, "cancels between attempts";
    AlreadyFinished: 10_000 per mille, "cancels that returned ALREADY_FINISHED";
    NotFound: 2_000 per mille, "cancels that returned NOT_FOUND";
    Terminated: 5_000 per mille, "executions terminated";
    ManualRetries: 1_000 per mille, "manual retries";
    Suspended: 1_500 per mille, "suspends that returned SUSPENDED";
    SuspendedWhileExecuting: 300 per mille, "suspends while executing";
    Resumed: 500 per mille, "suspended jobs that were resumed";
    SkippedSuspended: 1_000 per mille, "occurrences skipped because the job was suspended";
    Triggered: 1_000 per mille, "manual triggers";
    Deleted: 300 per mille, "jobs that were deleted";
    Exists: 7_000 per mille, "submits that returned EXISTS";
    Replaced: 3_000 per mille, "submits that replaced a job";
    ReplacedWhileExecuting: 500 per mille, "replacements while executing";
    Superseded: 3_000 per mille, "runs that a newer revision superseded";
    RetriesSuperseded: 700 per mille, "retries that the next cycle superseded";
    SkippedPreviousActive: 30_000 per mille, "occurrences skipped because the previous cycle was active";
    SkippedMisfired: 4_000 per mille, "occurrences skipped as misfires";
    SkippedDeadline: 5_000 per mille, "occurrences skipped after their start deadline";
    Occurrences: 90_000 per mille, "occurrences of periodic jobs";
    CronOccurrences: 40_000 per mille, "occurrences of cron jobs";
    EndedByThemselves: 1_000 per mille, "periodic jobs that reached the end of their schedule";
    FeedbackAckedTwice: 1_000 per mille, "feedback that was acknowledged twice";
    FeedbackFailed: 1_000 per mille, "feedback whose handler failed";
    FeedbackAcked: 10_000 per mille, "acknowledged feedback";
    BizLines: 5_000 per mille, "entries with business log lines";
    Checks: 5_000 per mille, "checks of all tables";
    // Only the full cluster has bulk cancels.
    CancelledInBulk: 0 per mille, "jobs that a bulk cancel stopped";
    // Only the seeds of workflows reach the following events. Their test requires each of them.
    ChildExecutions: 0 per mille, "executions of children";
    NestedChildren: 0 per mille, "executions of children of nested workflows";
    ChildrenOfLaterRuns: 0 per mille, "executions of children of retried or triggered workflows";
    ItemChildren: 0 per mille, "executions of children for the items of an earlier step";
    ReturnedChildren: 0 per mille, "executions of children of returned steps";
    ResumedChildren: 0 per mille, "executions of children of retries that kept earlier successes";
    WorkflowsSucceeded: 0 per mille, "workflows that succeeded";
    WorkflowsDead: 0 per mille, "workflows that are dead";
    WorkflowsCancelled: 0 per mille, "workflows that were cancelled";
    // Likewise for the seeds of gates.
    GatedStarts: 0 per mille, "starts of gated runs";
    KeysFilled: 0 per mille, "starts that took the last permit of a key";
    GatesFilled: 0 per mille, "starts that took the last permit of a gate";
    LastTokens: 0 per mille, "starts that took the last token of a rate";
    StartsWithHeldPermit: 0 per mille, "further attempts of runs that held their permit";
    OrderedStarts: 0 per mille, "starts in ordered keys that had other runs";
    KeysHalted: 0 per mille, "failures in gates that halt";
    KeysReleased: 0 per mille, "halted keys that were released";
    HaltsRetried: 0 per mille, "halted keys that a retry reopened";
    GateLimitChanges: 0 per mille, "changes of a gate's limits";
    KeyOverrides: 0 per mille, "changes of a key's override";
    BreakersTripped: 0 per mille, "keys whose breaker tripped";
    Probes: 0 per mille, "starts in tripped keys";
    UntriedProbes: 0 per mille, "probes by runs that had retries and had not failed";
    FreeRetries: 0 per mille, "failures in tripped keys that used no retry";
    BreakersReset: 0 per mille, "tripped keys that a success or an operator reset";
    BreakersGaveUp: 0 per mille, "tripped keys whose breaker gave up";
    DebounceMerges: 0 per mille, "submits that merged into a debounced run";
    DebounceMaxWaits: 0 per mille, "merges that reached the maximum wait";
    CalendarEdits: 0 per mille, "changes of a calendar";
    CalendarOccurrences: 0 per mille, "occurrences of calendar jobs";
    CalendarExclusions: 0 per mille, "occurrences that a calendar left out";
    // Likewise for the seeds of checkpoints.
    ResumedAfterLoss: 0 per mille, "executions with checkpoints of runs that had been reclaimed";
    InheritedCheckpoints: 0 per mille, "manual retries that kept checkpoints or signals";
    FencedCheckpoints: 0 per mille, "checkpoint calls of executions that had ended";
    DelayedSaves: 0 per mille, "saves that arrived after a newer one";
    Parks: 0 per mille, "executions that ended in a wait";
    EarlySignals: 0 per mille, "signals that were received from the inbox";
    AwaitedSignals: 0 per mille, "signals that ended a wait";
    DuplicateSignals: 0 per mille, "signals that were sent again";
    SignalTimeouts: 0 per mille, "waits for a signal that timed out";
    LostWithOption: 0 per mille, "lost executions of jobs with the at-most-once option";
    LostAfterMark: 0 per mille, "executions that were lost after the at-most-once mark";
    OutOfContact: 0 per mille, "at-most-once executions that were out of contact";
    // Likewise for the seeds of shared processes.
    ProcessQuarantines: 0 per mille, "suspects that started in a process with a number";
    DispatchesHeldBack: 0 per mille, "dispatches that were in flight when a hold began";
    StartsAfterHold: 0 per mille, "ordinary runs that started beside a suspect whose hold had ended";
    SuspectsAfterHold: 0 per mille, "suspects that started beside a suspect whose hold had ended";
    // Likewise for the seeds of failure handlers.
    FailureHandlers: 0 per mille, "failure handlers created";
}

const COUNT: usize = EVENTS.len();

#[derive(Clone, Debug)]
pub(super) struct EventCounts([u64; COUNT]);

impl Default for EventCounts {
    fn default() -> EventCounts {
        EventCounts([0; COUNT])
    }
}

impl EventCounts {
    pub(super) fn count_event(&mut self, event: RareEvent) {
        self.add(event, 1);
    }

    pub(super) fn add(&mut self, event: RareEvent, count: u64) {
        self.0[event as usize] += count;
    }

    pub(super) fn of(&self, event: RareEvent) -> u64 {
        self.0[event as usize]
    }

    pub(super) fn merge(&mut self, other: &EventCounts) {
        self.0.iter_mut().zip(other.0).for_each(|(mine, theirs)| *mine += theirs);
    }

    /// Describes the events that were too rare for this number of seeds.
    pub(super) fn missing(&self, seeds: u64) -> Vec<String> {
        let too_few = |((event, minimum), count): (&(&str, u64), u64)| {
            let minimum = minimum * seeds / 1000;
            (count < minimum).then(|| format!("{event}: {count}, expected at least {minimum}"))
        };
        EVENTS.iter().zip(self.0).filter_map(too_few).collect()
    }

    pub(super) fn report(&self) -> String {
        let mut report = String::new();
        for ((event, _), count) in EVENTS.iter().zip(self.0) {
            writeln!(report, "{count:>9} {event}").expect("writing to a String cannot fail");
        }
        report
    }
}
