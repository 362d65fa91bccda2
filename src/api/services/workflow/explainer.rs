//! Explains why an active run or a job is waiting. The facts come from `health::wait_reasons`, and this file adds the
//! stable names and the remedies.

use raftsman_domain::{Debounce, Identity, JobId, Millis, NodeGroup, Principal, RunId, Schedule, Timestamp};
use raftsman_jobtracker::health::wait_reasons::{WaitDetail, WaitExplanation, label_list};
use raftsman_jobtracker::health::{Health, IndexReader, read_indexes, shell_word, signal_command};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{ActiveRun, LoggedOperation};
use raftsman_state_machine::{
    AuditFilter, BaseError, JobView, LoadSnapshot, Order, Rows, RunState, TimeRange,
};

use super::gate_causes::gate_cause;

pub(super) const AWAITING_APPROVAL: &str = "awaiting_approval";

/// Builds explanations from the rows of one moment.
pub(super) struct Explainer<'a> {
    pub(super) rows: &'a Rows<'a>,
    load: &'a LoadSnapshot,
    indexes: IndexReader<'a>,
    pub(super) health: Health<'a>,
    /// Only the audit log has the names of operators, and not every caller may read it.
    may_read_audit: bool,
}

pub(super) fn cause(code: &str, description: impl Into<String>, remedy: impl Into<String>) -> pb::Cause {
    pb::Cause {
        code: code.to_owned(),
        description: description.into(),
        remedy: remedy.into(),
        ..pb::Cause::default()
    }
}

pub(super) fn related_to(run: Option<RunId>, cause: pb::Cause) -> pb::Cause {
    pb::Cause { related_run_id: run.map(|run| run.to_string()).unwrap_or_default(), ..cause }
}

fn no_tasktracker(group: &NodeGroup, sentence: String) -> pb::Cause {
    let group = shell_word(group.as_str());
    cause("no_tasktracker", sentence, format!("start one with `raftsman tasktracker run -g {group}`"))
}

/// Appends a detail to a text, unless the detail is empty.
pub(super) fn with_detail(text: String, detail: &str) -> String {
    if detail.is_empty() { text } else { format!("{text}: {detail}") }
}

/// Returns the only TaskTracker that may execute a child of a broadcast.
pub(super) fn pin_of(job: &JobView) -> Option<&Identity> {
    job.row.spec.extension.route.as_ref()?.pin.as_ref()
}

/// Explains how the next scheduled time of a job with a fixed delay comes about.
pub(super) fn fixed_delay_cause(job: &JobView) -> Option<pb::Cause> {
    let periodic = job.periodic.as_ref().filter(|row| row.extension.fixed_delay && !row.is_exhausted())?;
    let Schedule::Repeat(repeat) = &job.row.spec.schedule else { return None };
    let start =
        if periodic.waits_for_run_end() { "once it has no active run" } else { "at the end of each run" };
    Some(cause(
        "fixed_delay",
        format!("the job has a fixed delay of {}, which begins {start}", repeat.interval),
        "",
    ))
}

impl<'a> Explainer<'a> {
    pub(super) fn new(
        rows: &'a Rows<'a>,
        load: &'a LoadSnapshot,
        indexes: IndexReader<'a>,
        (now, late_after): (Timestamp, Millis),
        may_read_audit: bool,
    ) -> Explainer<'a> {
        Explainer {
            rows,
            load,
            indexes,
            health: Health::new(rows, load, indexes, now, late_after),
            may_read_audit,
        }
    }

    /// Returns what holds back an active run, or `None` if nothing does.
    pub(super) fn wait_cause(
        &self,
        job: &JobView,
        (run, active): (RunId, &ActiveRun),
    ) -> Result<Option<pb::Cause>, BaseError> {
        let Some(WaitExplanation { details, sentence, detail }) =
            self.health.waits().explain_run(job, run, active)?
        else {
            return Ok(None);
        };
        if let Some(detail) = detail {
            return self.detailed_cause((run, active), detail, sentence).map(Some);
        }
        let (id, group, kind) = (job.id, shell_word(active.node_group.as_str()), &active.kind);
        let trigger = format!("wait, or start it now with `raftsman job trigger {id}`");
        if let Some(Debounce { delay, max_wait }) = job.row.spec.extension.debounce
            && details.reason() == pb::WaitReason::NotDue
        {
            let latest = active.created + max_wait;
            let description =
                format!("{sentence}; each submit postpones it to {delay} later, but not beyond {latest}");
            return Ok(Some(cause("debounced", description, trigger)));
        }
        Ok(Some(match details.reason() {
            pb::WaitReason::Retry if active.is_queued() => {
                let earlier = self.earlier_active_run(run)?;
                let remedy =
                    format!("wait, or find the earlier runs with `raftsman job runs {id}` and stop them");
                related_to(earlier, cause("earlier_run_active", sentence, remedy))
            }
            pb::WaitReason::Retry => {
                let error = active.attempts.last().map_or("", |attempt| attempt.error.as_str());
                let description =
                    format!("{sentence}, because execution {} did not succeed", active.executions);
                // The trigger of a periodic job adds a run instead of ending the wait.
                let remedy = if active.periodic {
                    format!("wait; `raftsman job logs {run}` shows the log")
                } else {
                    trigger
                };
                cause("retry_wait", with_detail(description, error), remedy)
            }
            pb::WaitReason::Suspended => {
                self.suspension_cause(id, job.row.suspended.unwrap_or(active.created))?
            }
            pb::WaitReason::GroupPaused => {
                cause("group_paused", sentence, format!("resume it with `raftsman group resume {group}`"))
            }
            pb::WaitReason::NoTasktracker => no_tasktracker(&active.node_group, sentence),
            pb::WaitReason::KindNotTaken => {
                let remedy = format!(
                    "start one that accepts kind {kind}; `raftsman tasktracker list -g {group}` shows the accepted kinds"
                );
                cause("kind_not_accepted", sentence, remedy)
            }
            pb::WaitReason::Drained => match pin_of(job) {
                Some(pin) => cause(
                    "drained",
                    format!("it can run only on TaskTracker {pin}, which is drained"),
                    format!("undrain it with `raftsman tasktracker undrain {pin} -g {group}`"),
                ),
                None => cause(
                    "drained",
                    sentence,
                    format!("undrain one with `raftsman tasktracker undrain IDENTITY -g {group}`"),
                ),
            },
            pb::WaitReason::SlotsBusy => {
                let remedy =
                    "wait, start more TaskTrackers, or add slots with `raftsman tasktracker concurrency`";
                cause("slots_busy", sentence, remedy)
            }
            pb::WaitReason::NotDue
            | pb::WaitReason::NextInstant
            | pb::WaitReason::Planning
            | pb::WaitReason::Unspecified => cause("not_due", sentence, trigger),
        }))
    }

    fn detailed_cause(
        &self,
        (run, active): (RunId, &ActiveRun),
        detail: WaitDetail,
        sentence: String,
    ) -> Result<pb::Cause, BaseError> {
        let (id, group) = (run.job, &active.node_group);
        let add_slots = "wait, or give that TaskTracker more slots with `raftsman tasktracker concurrency`";
        Ok(match detail {
            WaitDetail::Approval => {
                let remedy = format!(
                    "approve it with `raftsman job resume {id}`, or reject it with `raftsman job cancel {id}`"
                );
                let until = active.approval_deadline().map(|at| format!(" until {at}")).unwrap_or_default();
                cause(AWAITING_APPROVAL, sentence + &until, remedy)
            }
            WaitDetail::HeldBy(ancestor) => {
                let remedy = format!("resume the workflow with `raftsman job resume {}`", ancestor.job);
                related_to(Some(ancestor), cause("ancestor_suspended", sentence, remedy))
            }
            WaitDetail::LabelsNotOffered(labels) => {
                let flags = label_list(&labels, " --label ");
                let remedy = format!("start one with `raftsman tasktracker run -g {group} --label {flags}`");
                cause("labels_not_offered", sentence, remedy)
            }
            WaitDetail::PinnedUnavailable(identity) => {
                let remedy =
                    format!("start {identity} again, or give up this child with `raftsman job cancel {id}`");
                cause("pinned_tasktracker_offline", sentence, remedy)
            }
            // The trigger of a periodic job adds a run instead of ending the wait.
            WaitDetail::Parked if active.periodic => cause(
                "parked",
                sentence,
                format!("wait, or give up the run with `raftsman job terminate {run}`"),
            ),
            WaitDetail::Parked => cause(
                "parked",
                sentence,
                format!("wait, or continue it now with `raftsman job trigger {id}`"),
            ),
            WaitDetail::Signal(signal) => {
                cause("awaiting_signal", sentence, format!("send it with `{}`", signal_command(run, &signal)))
            }
            WaitDetail::ShuttingDown => no_tasktracker(group, sentence),
            WaitDetail::Gate(wait) => gate_cause(group, &wait, sentence),
            WaitDetail::PinnedBusy => cause("pinned_tasktracker_busy", sentence, add_slots),
            WaitDetail::Sticky => {
                let identity = read_indexes(self.indexes, |indexes| indexes.sticky_owner(active).cloned());
                let trackers = self.rows.trackers_of(group, self.load)?;
                let owner = trackers.iter().find(|tracker| Some(&tracker.identity) == identity.as_ref());
                let description = owner.map_or(sentence, |owner| {
                    let (identity, used, slots) = (&owner.identity, owner.executing, owner.row.slots());
                    format!(
                        "TaskTracker {identity} owns its sticky key, and {used} of its {slots} slots are busy"
                    )
                });
                cause("sticky_owner_busy", description, add_slots)
            }
        })
    }

    /// Returns what the next scheduled run of a periodic job waits for.
    pub(super) fn schedule_cause(&self, job: &JobView) -> Result<Option<pb::Cause>, BaseError> {
        let Some(periodic) = &job.periodic else { return Ok(None) };
        if let Some(since) = job.row.suspended {
            return self.suspension_cause(job.id, since).map(Some);
        }
        if job.row.spec.is_on_demand() && !periodic.is_exhausted() {
            let remedy = format!("start a run with `raftsman job trigger {}`", job.id);
            return Ok(Some(cause("on_demand", "the job has no schedule and runs on demand", remedy)));
        }
        let remedy = format!("wait, or start a run now with `raftsman job trigger {}`", job.id);
        let options = &job.row.spec.extension;
        let Some(at) = periodic.next_scheduled_time() else {
            let idle = options.calendar.as_ref().filter(|_| periodic.extension.idle_until.is_some());
            return Ok(idle.map(|calendar| {
                let description =
                    format!("its calendar {calendar} has no working day that fits its schedule");
                cause(
                    "no_working_day",
                    description,
                    format!("check it with `raftsman calendar show {calendar}`"),
                )
            }));
        };
        let next = format!("the job's next scheduled time is {at}");
        Ok(Some(match periodic.next_delayed_time().filter(|delayed| *delayed > at) {
            Some(delayed) => cause(
                "spread_delay",
                format!("{next}, and its spread delays the start until {delayed}"),
                remedy,
            ),
            None => cause("not_due", next, remedy),
        }))
    }

    fn suspension_cause(&self, job: JobId, since: Timestamp) -> Result<pb::Cause, BaseError> {
        if self.rows.job_row(job)?.is_some_and(|row| row.is_held()) {
            return Ok(cause(
                "held_by_restore",
                format!(
                    "a restore holds job {job} for review, because the old cluster may already have run it"
                ),
                format!(
                    "send any lost signals again and release it with `raftsman job resume {job}`, or drop it with `raftsman job cancel {job}`"
                ),
            ));
        }
        let (by, reason) = self.requester(job, LoggedOperation::Suspended, "suspend")?;
        let description = with_detail(format!("job {job} was suspended at {since}{by}"), &reason);
        Ok(cause("suspended", description, format!("resume it with `raftsman job resume {job}`")))
    }

    /// Returns who last performed an operation on a job, as a phrase such as " by alice", and the reason that they
    /// gave. Each is empty if it is not recorded. `subcommand` is the operation's name in the audit log.
    pub(super) fn requester(
        &self,
        job: JobId,
        operation: LoggedOperation,
        subcommand: &str,
    ) -> Result<(String, String), BaseError> {
        let Some((at, requester)) = self.rows.last_operation(RunId::of_whole(job), operation)? else {
            return Ok(Default::default());
        };
        let mut by = requester.by.map(|client| format!(" by client session {client}"));
        if self.may_read_audit {
            let filter = AuditFilter {
                operation: Some(subcommand.to_owned()),
                target: Some(job.to_string()),
                at: TimeRange { from: Some(at), to: Some(at + Millis::new(1)) },
                ..AuditFilter::default()
            };
            if let Some(record) = self.rows.audit(&filter, None, 1)?.rows.pop() {
                by = match (&record.row.actor.who, record.row.signed_by.as_str()) {
                    (Principal::Anybody, "") => by,
                    (Principal::Anybody, name) => Some(format!(" by {name}")),
                    (who, _) => Some(format!(" by {who}")),
                };
            }
        }
        Ok((by.unwrap_or_default(), requester.reason))
    }

    /// Returns an active run among those just before `run`.
    pub(super) fn earlier_active_run(&self, run: RunId) -> Result<Option<RunId>, BaseError> {
        const RUNS_MAX: usize = 16;
        let earlier = self.rows.runs(run.job, Order::Newest, Some(run.number), RUNS_MAX)?.rows;
        Ok(earlier.into_iter().find(|run| matches!(run.state, RunState::Active(_))).map(|run| run.id))
    }
}
