//! Advice for work that waits.

use raftsman_domain::http_request::{HttpRequest, V2_LABEL};
use raftsman_domain::shell_command::{SHELL_KIND, ScriptForm, recover_script};
use raftsman_domain::{JobId, Kind, NodeGroup, RunId};
use raftsman_protocol::pb::WaitReason;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState};
use raftsman_state_machine::{BaseError, GateCause, GateWait, ReadRows};

use super::{Action, Advice};
use crate::health::wait_reasons::{WaitDetail, WaitExplanation};
use crate::health::{Health, read_indexes};

impl Advice {
    pub(super) fn for_trip(group: &NodeGroup, gate: &str, key: &str) -> Advice {
        let action =
            Action::ResetBreaker { group: group.clone(), gate: gate.to_owned(), key: key.to_owned() };
        Advice::new(
            "a successful run resets the breaker; if the cause is repaired, reset it now with",
            action,
        )
    }

    /// Returns the advice for a calendar that leaves a job no working day.
    pub fn for_calendar(name: &str) -> Advice {
        Advice::new(
            "change the schedule, or the calendar that is shown by",
            Action::ShowCalendar(name.to_owned()),
        )
    }
}

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl Health<'_> {
    /// Returns the advice that ends this wait, or `None` if only time does.
    pub fn advice_for_wait(
        &self,
        (run, live): (RunId, &ActiveRun),
        why: &WaitExplanation,
    ) -> Result<Option<Advice>, BaseError> {
        let (job, group, spec) = (run.job, live.node_group.clone(), self.rows.spec_of(run, live)?);
        let route = spec.as_ref().and_then(|spec| spec.extension.route.as_deref());
        let pin = route.and_then(|route| route.pin.clone());
        let is_script = || is_script(&live.kind, spec.as_ref().map_or(&[], |spec| &spec.payload));
        let start_worker = || {
            let labels = route.map(|route| route.labels.clone()).unwrap_or_default();
            if is_script() {
                return Action::StartScriptWorker(live.node_group.clone(), live.kind.clone(), labels);
            }
            if !live.kind.is_http() {
                return Action::StartTaskTracker(live.node_group.clone(), live.kind.clone(), labels);
            }
            // Notifications repeat the advice, and a path can be a credential, so the prefix ends with the host.
            let is_secret = live.extension.secret_input
                || self.rows.job(job).ok().flatten().is_none_or(|row| row.spec.extension.secret_payload);
            let public = spec.as_ref().filter(|spec| !is_secret && !spec.extension.secret_payload);
            let request = public.and_then(|spec| HttpRequest::parse(&spec.payload).ok());
            let prefix = request.map(|request| format!("{}/", request.origin()));
            Action::StartHttpWorker(live.node_group.clone(), prefix, labels)
        };
        let add_slots = "wait, or give that TaskTracker more slots with";
        Ok(Some(match (&why.detail, why.details.reason()) {
            (Some(WaitDetail::Approval), _) => self.approval_advice(run, live)?,
            (Some(WaitDetail::HeldBy(ancestor)), _) => self.advice_for_suspension(ancestor.job)?,
            (Some(WaitDetail::CancelledRun(cancelled)), _) => {
                Advice::new("wait for the cancelled run to stop; see", Action::Explain(*cancelled))
            }
            (Some(WaitDetail::OtherRun(other)), _) => {
                Advice::new("wait for the other run of its job; see", Action::Explain(*other))
            }
            (Some(WaitDetail::Gate(wait)), _) => self.gate_advice(&group, wait)?,
            (Some(WaitDetail::Signal(name)), _) => {
                Advice::new("send the signal with", Action::Signal(run, name.clone()))
            }
            (Some(WaitDetail::PinnedUnavailable(identity)), _) => Advice::new(
                format!("start {identity} again, or give up this child, which then counts as failed, with"),
                Action::Cancel(job),
            ),
            (Some(WaitDetail::PinnedBusy), _) => Advice::new(add_slots, Action::AddSlots(group, pin)),
            (Some(WaitDetail::Sticky), _) => {
                let owner = read_indexes(self.indexes, |indexes| indexes.sticky_owner(live).cloned());
                Advice::new(add_slots, Action::AddSlots(group, owner))
            }
            (Some(WaitDetail::ProcessQuarantine(_)), _) => {
                Advice::new("wait, start an SDK worker in another process, or", start_worker())
            }
            (Some(WaitDetail::Quarantine(_)), _) if live.kind.is_http() || is_script() => {
                Advice::new("wait, or start another worker with", start_worker())
            }
            (Some(WaitDetail::Quarantine(_)), _) => {
                Advice::new("wait, start another SDK worker, or", start_worker())
            }
            (Some(WaitDetail::LabelsNotOffered(labels)), _) if labels.contains_key(V2_LABEL.0) => {
                Advice::new("start a worker of version 0.1.3 or later with", start_worker())
            }
            (_, WaitReason::SlotsBusy) => Advice::new(
                "wait, start more TaskTrackers, or give one more slots with",
                Action::AddSlots(group, None),
            ),
            (_, WaitReason::NoTasktracker | WaitReason::KindNotTaken) if live.kind.is_http() => {
                Advice::new("start a worker that may call the URL with", start_worker())
            }
            (_, WaitReason::NoTasktracker | WaitReason::KindNotTaken) if is_script() => {
                Advice::new("start a worker that runs commands with", start_worker())
            }
            (_, WaitReason::NoTasktracker | WaitReason::KindNotTaken) => {
                Advice::new("start your SDK worker, or", start_worker())
            }
            (_, WaitReason::Drained) => {
                Advice::new("undrain a TaskTracker with", Action::Undrain(group, pin))
            }
            (_, WaitReason::GroupPaused) => self.advice_for_pause(group)?,
            (_, WaitReason::Suspended) => self.advice_for_suspension(job)?,
            (_, WaitReason::Retry) if live.is_queued() => {
                Advice::new("wait for the earlier runs, which are listed by", Action::Runs(job))
            }
            // The trigger of a periodic job adds a run instead of ending the wait.
            (Some(WaitDetail::Parked), _) if live.periodic => {
                Advice::new("wait, or give up the run with", Action::Terminate(run))
            }
            (_, WaitReason::Retry) if live.periodic => {
                Advice::new("wait, and read its log with", Action::Logs(run))
            }
            (_, WaitReason::Retry | WaitReason::NotDue) if !live.periodic => {
                return self.advice_to_trigger(job, "wait, or end the wait now with");
            }
            (
                _,
                WaitReason::Retry
                | WaitReason::NotDue
                | WaitReason::NextInstant
                | WaitReason::Planning
                | WaitReason::Unspecified,
            ) => return Ok(None),
        }))
    }

    pub fn advice_for_suspension(&self, job: JobId) -> Result<Advice, BaseError> {
        Ok(if self.rows.job(job)?.is_some_and(|row| row.is_held()) {
            Advice::new(
                "cancel the job if its work was done; if it was not, send any lost signals again and release it with",
                Action::ResumeHeld(job),
            )
        } else {
            Advice::new("resume the job with", Action::Resume(job))
        })
    }

    /// Resuming one group would take it out of a maintenance window, so the advice names the pause that holds it.
    fn advice_for_pause(&self, group: NodeGroup) -> Result<Advice, BaseError> {
        let pause = self.rows.group_pause(&group)?;
        let has_end = pause.as_ref().is_some_and(|pause| pause.hold.until().is_some());
        let wait = if has_end { "wait until the pause ends, or " } else { "" };
        Ok(if pause.is_some_and(|pause| pause.is_of_all_groups) {
            Advice::new(format!("{wait}resume all node groups with"), Action::ResumeAllGroups)
        } else {
            Advice::new(format!("{wait}resume the node group with"), Action::ResumeGroup(group))
        })
    }

    pub(super) fn waiting_run_advice(&self, run: RunId) -> Result<Option<Advice>, BaseError> {
        let (Some(live), Some(job)) = (self.rows.active_run(run)?, self.rows.job_view(run.job)?) else {
            return Ok(None);
        };
        let Some(mut why) = self.waits.explain_run(&job, run, &live)? else { return Ok(None) };
        if !matches!(live.state, ActiveState::Waiting { .. }) {
            why = self.waits.prefer_closed_gate(why, run, &live);
        }
        self.advice_for_wait((run, &live), &why)
    }

    fn approval_advice(&self, child: RunId, live: &ActiveRun) -> Result<Advice, BaseError> {
        if let Some(link) = live.extension.child.as_deref()
            && let Some((steps, position)) = self.rows.step_of_child(link)?
            && steps.progress.as_ref().is_some_and(|(_, row)| row.steps[position].total == Some(1))
        {
            let step = Some((link.parent, steps.definition.steps[position].name.clone()));
            return Ok(Advice::new(
                "reject it by adding --reject, or grant it with",
                Action::Approve { child, step },
            ));
        }
        Ok(Advice::new(
            "reject it by cancelling this child, or grant it with",
            Action::Approve { child, step: None },
        ))
    }

    /// Only a person knows what a gate protects, so the advice never chooses a limit.
    fn gate_advice(&self, group: &NodeGroup, wait: &GateWait) -> Result<Advice, BaseError> {
        let (gate, key) = (wait.name.to_string(), Some(wait.key.to_string()));
        let raise = "wait or, if it is safe, raise the limit with";
        let (introduction, key, limit) = match wait.cause {
            GateCause::Missing => {
                let introduction = "create it again, with the limits and the order that it had:";
                return Ok(Advice::new(introduction, Action::CreateGate(group.clone(), gate)));
            }
            GateCause::Halted => {
                return Ok(self.release_key(group, (&gate, wait.key.as_str()), wait.runs.first().copied()));
            }
            GateCause::Tripped => return Ok(Advice::for_trip(group, &gate, wait.key.as_str())),
            GateCause::Order => {
                return self.advice_for_run_ahead(wait.runs.first().copied().unwrap_or_default());
            }
            GateCause::Concurrency(0) => ("resume the key with", key, "concurrency"),
            GateCause::Concurrency(_) => (raise, key, "concurrency"),
            GateCause::TotalConcurrency(0) => ("resume the gate with", None, "total-concurrency"),
            GateCause::TotalConcurrency(_) => (raise, None, "total-concurrency"),
            GateCause::Rate(_) => (raise, key, "rate"),
            GateCause::TotalRate(_) => (raise, None, "total-rate"),
        };
        Ok(Advice::new(introduction, Action::SetGate { group: group.clone(), gate, key, limit }))
    }

    /// Whether the failed run can be retried is left to the advice for that run.
    pub(super) fn release_key(
        &self,
        group: &NodeGroup,
        (gate, key): (&str, &str),
        halted_by: Option<RunId>,
    ) -> Advice {
        let action = Action::ReleaseKey {
            group: group.clone(),
            gate: gate.to_owned(),
            key: key.to_owned(),
            halted_by,
        };
        Advice::new("follow the advice for the failed run, or continue without it with", action)
    }

    fn advice_for_run_ahead(&self, run: RunId) -> Result<Advice, BaseError> {
        Ok(match self.rows.active_run(run)? {
            Some(live) if live.is_in_flight() => {
                Advice::new("wait for that run, or stop it with", Action::Terminate(run))
            }
            Some(live) if matches!(live.state, ActiveState::Suspended { .. }) => {
                self.advice_for_suspension(run.job)?
            }
            Some(live) if !live.periodic => {
                Advice::new("wait for that job, or cancel it with", Action::Cancel(run.job))
            }
            // Cancelling a periodic job would also end its schedule.
            Some(_) | None => Advice::new("see what that run waits for with", Action::Explain(run)),
        })
    }
}

/// An import can give its scripts another kind, so a compiled payload counts too.
fn is_script(kind: &Kind, payload: &[u8]) -> bool {
    kind.as_str() == SHELL_KIND
        || recover_script(payload).is_some_and(|found| found.form != ScriptForm::Plain)
}
