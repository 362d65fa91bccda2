//! Explains why an active run or a job is waiting. The facts come from `health::wait_reasons` and the remedies from
//! `health::advice`. This file adds the stable names.

use raftsman_domain::{Debounce, Identity, JobId, Millis, Principal, RunId, Schedule, Timestamp};
use raftsman_jobtracker::health::wait_reasons::{WaitDetail, WaitExplanation};
use raftsman_jobtracker::health::{Advice, Health, IndexReader, read_indexes};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{ActiveRun, LoggedOperation};
use raftsman_state_machine::{
    AuditFilter, BaseError, JobView, LoadSnapshot, Order, ReadRows, Rows, RunState, TimeRange,
};

pub(super) const AWAITING_APPROVAL: &str = "awaiting_approval";
pub(super) const GROUP_PAUSED: &str = "group_paused";

/// Builds explanations from the rows of one moment.
pub(super) struct Explainer<'a> {
    pub(super) rows: &'a Rows<'a>,
    load: &'a LoadSnapshot,
    indexes: IndexReader<'a>,
    pub(super) health: Health<'a>,
    /// Only the audit log has the names of operators, and not every caller may read it.
    may_read_audit: bool,
}

/// Returns a cause without advice. `hint` must name no command that starts or stops work.
pub(super) fn cause(code: &str, description: impl Into<String>, hint: impl Into<String>) -> pb::Cause {
    pb::Cause {
        code: code.to_owned(),
        description: description.into(),
        remedy: hint.into(),
        ..pb::Cause::default()
    }
}

pub(super) fn related_to(run: Option<RunId>, cause: pb::Cause) -> pb::Cause {
    pb::Cause { related_run_id: run.map(|run| run.to_string()).unwrap_or_default(), ..cause }
}

pub(super) fn advised(code: &str, description: impl Into<String>, advice: Option<&Advice>) -> pb::Cause {
    with_advice(cause(code, description, ""), advice)
}

pub(super) fn with_advice(cause: pb::Cause, advice: Option<&Advice>) -> pb::Cause {
    pb::Cause {
        remedy: advice.map(Advice::remedy).unwrap_or_default(),
        advice: advice.map(pb::Advice::from),
        ..cause
    }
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
        let Some(why) = self.health.waits().explain_run(job, run, active)? else { return Ok(None) };
        let advice = self.health.advice_for_wait((run, active), &why)?;
        let WaitExplanation { details, sentence, detail } = why;
        let cause = match detail {
            Some(detail) => self.detailed_cause(active, detail, sentence)?,
            None => self.general_cause(job, (run, active), details.reason(), sentence)?,
        };
        Ok(Some(with_advice(cause, advice.as_ref())))
    }

    fn general_cause(
        &self,
        job: &JobView,
        (run, active): (RunId, &ActiveRun),
        reason: pb::WaitReason,
        sentence: String,
    ) -> Result<pb::Cause, BaseError> {
        if let Some(Debounce { delay, max_wait }) = job.row.spec.extension.debounce
            && reason == pb::WaitReason::NotDue
        {
            let latest = active.created + max_wait;
            let description =
                format!("{sentence}; each submit postpones it to {delay} later, but not beyond {latest}");
            return Ok(cause("debounced", description, ""));
        }
        Ok(match reason {
            pb::WaitReason::Retry if active.is_queued() => {
                related_to(self.earlier_active_run(run)?, cause("earlier_run_active", sentence, ""))
            }
            pb::WaitReason::Retry => {
                let error = active.attempts.last().map_or("", |attempt| attempt.error.as_str());
                let description =
                    format!("{sentence}, because execution {} did not succeed", active.executions);
                cause("retry_wait", with_detail(description, error), "")
            }
            pb::WaitReason::Suspended => {
                self.suspension_cause(job.id, job.row.suspended.unwrap_or(active.created))?
            }
            pb::WaitReason::GroupPaused => cause(GROUP_PAUSED, sentence, ""),
            pb::WaitReason::NoTasktracker => cause("no_tasktracker", sentence, ""),
            pb::WaitReason::KindNotTaken => cause("kind_not_accepted", sentence, ""),
            pb::WaitReason::Drained => {
                let pinned = |pin| format!("it can run only on TaskTracker {pin}, which is drained");
                cause("drained", pin_of(job).map_or(sentence, pinned), "")
            }
            pb::WaitReason::SlotsBusy => cause("slots_busy", sentence, ""),
            pb::WaitReason::NotDue
            | pb::WaitReason::NextInstant
            | pb::WaitReason::Planning
            | pb::WaitReason::Unspecified => cause("not_due", sentence, ""),
        })
    }

    fn detailed_cause(
        &self,
        active: &ActiveRun,
        detail: WaitDetail,
        sentence: String,
    ) -> Result<pb::Cause, BaseError> {
        Ok(match detail {
            WaitDetail::Approval => {
                let until = active.approval_deadline().map(|at| format!(" until {at}")).unwrap_or_default();
                cause(AWAITING_APPROVAL, sentence + &until, "")
            }
            WaitDetail::HeldBy(ancestor) => {
                related_to(Some(ancestor), cause("ancestor_suspended", sentence, ""))
            }
            WaitDetail::LabelsNotOffered(_) => cause("labels_not_offered", sentence, ""),
            WaitDetail::PinnedUnavailable(_) => cause("pinned_tasktracker_offline", sentence, ""),
            WaitDetail::CancelledRun(cancelled) => {
                related_to(Some(cancelled), cause("cancelled_run_active", sentence, ""))
            }
            WaitDetail::OtherRun(other) => related_to(Some(other), cause("earlier_run_active", sentence, "")),
            WaitDetail::Parked => cause("parked", sentence, ""),
            WaitDetail::Signal(_) => cause("awaiting_signal", sentence, ""),
            WaitDetail::ShuttingDown => cause("no_tasktracker", sentence, ""),
            WaitDetail::Gate(wait) => {
                related_to(wait.runs.first().copied(), cause(wait.cause.code(), sentence, ""))
            }
            WaitDetail::PinnedBusy => cause("pinned_tasktracker_busy", sentence, ""),
            WaitDetail::Quarantine(suspect) => related_to(Some(suspect), cause("quarantine", sentence, "")),
            WaitDetail::ProcessQuarantine(suspect) => {
                related_to(Some(suspect), cause("process_quarantine", sentence, ""))
            }
            WaitDetail::Sticky => {
                let identity = read_indexes(self.indexes, |indexes| indexes.sticky_owner(active).cloned());
                let trackers = self.rows.trackers_of(&active.node_group, self.load)?;
                let owner = trackers.iter().find(|tracker| Some(&tracker.identity) == identity.as_ref());
                let description = owner.map_or(sentence, |owner| {
                    let (identity, used, slots) = (&owner.identity, owner.executing, owner.row.slots());
                    format!(
                        "TaskTracker {identity} owns its sticky key, and {used} of its {slots} slots are busy"
                    )
                });
                cause("sticky_owner_busy", description, "")
            }
        })
    }

    /// Returns what the next scheduled run of a periodic job waits for.
    pub(super) fn schedule_cause(&self, job: &JobView) -> Result<Option<pb::Cause>, BaseError> {
        let Some(periodic) = &job.periodic else {
            return job.row.spec.is_periodic().then(|| self.schedule_end_cause(job.id)).transpose();
        };
        if let Some(since) = job.row.suspended {
            return self.suspension_cause(job.id, since).map(Some);
        }
        if job.row.spec.is_on_demand() && !periodic.is_exhausted() {
            // After the first run, a trigger could repeat its work.
            let first = (periodic.next_number == 0)
                .then(|| self.health.advice_to_trigger(job.id, "start a run with"));
            let advice = first.transpose()?.flatten();
            return Ok(Some(advised(
                "on_demand",
                "the job has no schedule and runs on demand",
                advice.as_ref(),
            )));
        }
        let options = &job.row.spec.extension;
        let Some(at) = periodic.next_scheduled_time() else {
            let idle = options.calendar.as_ref().filter(|_| periodic.extension.idle_until.is_some());
            return Ok(idle.map(|calendar| {
                let description =
                    format!("its calendar {calendar} has no working day that fits its schedule");
                advised("no_working_day", description, Some(&Advice::for_calendar(calendar.as_str())))
            }));
        };
        let next = format!("the job's next scheduled time is {at}");
        Ok(Some(match periodic.next_delayed_time().filter(|delayed| *delayed > at) {
            Some(delayed) => {
                cause("spread_delay", format!("{next}, and its spread delays the start until {delayed}"), "")
            }
            None => cause("not_due", next, ""),
        }))
    }

    fn schedule_end_cause(&self, job: JobId) -> Result<pb::Cause, BaseError> {
        let mut description = "the job has ended, so no further run is scheduled".to_owned();
        if let Some((at, _)) = self.rows.last_operation(RunId::of_whole(job), LoggedOperation::Cancelled)? {
            let (by, reason) = self.requester(job, LoggedOperation::Cancelled, "cancel")?;
            description = with_detail(format!("{description}; it was cancelled at {at}{by}"), &reason);
        }
        Ok(cause("schedule_ended", description, ""))
    }

    fn suspension_cause(&self, job: JobId, since: Timestamp) -> Result<pb::Cause, BaseError> {
        let advice = self.health.advice_for_suspension(job)?;
        if self.rows.job(job)?.is_some_and(|row| row.is_held()) {
            let description = format!(
                "a restore holds job {job} for review, because the old cluster may already have run it"
            );
            return Ok(advised("held_by_restore", description, Some(&advice)));
        }
        let (by, reason) = self.requester(job, LoggedOperation::Suspended, "suspend")?;
        let details = self.rows.suspension(job)?;
        let until = details
            .as_ref()
            .and_then(|it| it.until())
            .map(|until| format!(" until {until}"))
            .unwrap_or_default();
        // The audit log names the token, whereas the details have the name that its holder gave.
        let by = match &details {
            Some(details) if by.is_empty() && !details.by.is_empty() => format!(" by {}", details.by),
            Some(_) | None => by,
        };
        let reason = details.map_or(reason, |details| details.reason);
        let description = with_detail(format!("job {job} was suspended at {since}{by}{until}"), &reason);
        Ok(advised("suspended", description, Some(&advice)))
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
