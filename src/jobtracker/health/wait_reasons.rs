//! Explains why a job is waiting, both as structured data and as a human-readable sentence.
//!
//! Releases returned these sentences in JSON, and tests/released/ compares some of them exactly.
//! `protocol/display_texts.rs` rewords those for display.

use std::cell::RefCell;
use std::collections::BTreeMap;

use raftsman_domain::http_request::{V2_FIELD_NAMES, V2_LABEL};
use raftsman_domain::presentation::error_line;
use raftsman_domain::{
    GateKey, GateName, Identity, JobSpec, Kind, Labels, NodeGroup, Route, RunId, Timestamp,
};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::schema::checkpoint::RunWait;
use raftsman_state_machine::schema::job_alarm::LAST_ERROR;
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, Hold};
use raftsman_state_machine::{
    BaseError, GateCause, GateWait, GroupPause, JobView, LoadSnapshot, ProcessHold, ReadRows, Rows, RunState,
    RunView, TrackerView,
};

use super::{IndexReader, read_indexes};

/// One reason for waiting, in both forms.
#[derive(Clone, Debug)]
pub struct WaitExplanation {
    pub details: pb::Waiting,
    pub sentence: String,
    pub detail: Option<WaitDetail>,
}

/// The reasons that share a `WaitReason` with others, because that enum was released without them.
#[derive(Clone, Debug)]
pub enum WaitDetail {
    Approval,
    /// The job of this ancestor is suspended.
    HeldBy(RunId),
    LabelsNotOffered(Labels),
    PinnedUnavailable(Identity),
    PinnedBusy,
    /// Every TaskTracker that could take the run is quarantined. One of them executes this suspected poison job.
    Quarantine(RunId),
    /// The free slots for the run are in a process that executes this suspected poison job for another node group.
    ProcessQuarantine(RunId),
    /// Every TaskTracker that could take the run is shutting down.
    ShuttingDown,
    Sticky,
    Gate(GateWait),
    /// This cancelled run of an earlier job with the same task id has not stopped yet.
    CancelledRun(RunId),
    /// The schedule forbids overlap, and this other run has its turn.
    OtherRun(RunId),
    /// The run snoozes, or waits for a time.
    Parked,
    /// The run waits for the signal with this name.
    Signal(String),
}

/// What a ready run requires of a TaskTracker.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Demand {
    group: NodeGroup,
    kind: Kind,
    labels: Labels,
    pin: Option<Identity>,
    is_sticky: bool,
    /// Whether a TaskTracker must name the kind.
    is_handler: bool,
}

impl Demand {
    fn new(group: &NodeGroup, kind: &Kind, route: Option<&Route>) -> Demand {
        Demand {
            group: group.clone(),
            kind: kind.clone(),
            labels: route.map(|route| route.labels.clone()).unwrap_or_default(),
            pin: route.and_then(|route| route.pin.clone()),
            is_sticky: route.is_some_and(|route| route.sticky_key.is_some()),
            is_handler: false,
        }
    }
}

impl WaitExplanation {
    pub(super) fn new(reason: pb::WaitReason, sentence: String) -> WaitExplanation {
        WaitExplanation {
            details: pb::Waiting { reason: reason.into(), ..pb::Waiting::default() },
            sentence,
            detail: None,
        }
    }

    pub(super) fn of_gate(wait: GateWait) -> WaitExplanation {
        at_gate(WaitExplanation::new(pb::WaitReason::SlotsBusy, String::new()), wait)
    }

    fn because(self, detail: WaitDetail) -> WaitExplanation {
        WaitExplanation { detail: Some(detail), ..self }
    }

    fn since(mut self, at: Timestamp) -> WaitExplanation {
        self.details.since_time = Some(timestamp(at));
        self
    }

    fn until(mut self, at: Timestamp) -> WaitExplanation {
        self.details.until_time = Some(timestamp(at));
        self
    }
}

/// Computes why jobs wait. Many rows of a page share a reason, so the reason for ready runs is cached by their
/// demand.
#[expect(missing_debug_implementations, reason = "it borrows a closure")]
pub struct WaitExplainer<'a> {
    rows: &'a Rows<'a>,
    busy: &'a LoadSnapshot,
    indexes: IndexReader<'a>,
    ready: RefCell<BTreeMap<Demand, WaitExplanation>>,
}

impl<'a> WaitExplainer<'a> {
    /// `busy` must hold the index counts from the moment at which `rows` was taken.
    pub fn new(rows: &'a Rows<'a>, busy: &'a LoadSnapshot, indexes: IndexReader<'a>) -> WaitExplainer<'a> {
        WaitExplainer { rows, busy, indexes, ready: RefCell::default() }
    }

    /// Returns the reason that blocks the job's next execution, or `None` if the job is running or has ended.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn explain(&self, view: &JobView) -> Result<Option<WaitExplanation>, BaseError> {
        match (&view.run, view.row.suspended_since()) {
            (Some(RunView { state: RunState::Active(active), .. }), Some(since)) => {
                self.suspended_run(view, active, since).map(Some)
            }
            (Some(RunView { id, state: RunState::Active(active) }), None) => {
                self.explain_run(view, *id, active)
            }
            (_, Some(since)) => suspended(self.rows, view, None, since).map(Some),
            (_, None) => Ok(between_runs(view)),
        }
    }

    /// Returns the reason that blocks one active run of the job, or `None` if nothing does.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn explain_run(
        &self,
        view: &JobView,
        run: RunId,
        active: &ActiveRun,
    ) -> Result<Option<WaitExplanation>, BaseError> {
        if let Some(other) = active.extension.awaited_run
            && self.rows.active_run(other)?.is_some_and(|other| other.extension.yielded_key.is_none())
        {
            let sentence = format!("its job forbids overlap, so it starts after run {other}");
            return Ok(Some(
                WaitExplanation::new(pb::WaitReason::NotDue, sentence).because(WaitDetail::OtherRun(other)),
            ));
        }
        if let Some(cancelled) = active.extension.awaited_run {
            let sentence =
                format!("it starts when the cancelled run {cancelled} with the same task id has stopped");
            let waiting = WaitExplanation::new(pb::WaitReason::NotDue, sentence);
            return Ok(Some(waiting.because(WaitDetail::CancelledRun(cancelled))));
        }
        let suspended_since = view.row.suspended_since().filter(|_| !active.despite_suspend);
        Ok(match (&active.state, suspended_since) {
            (ActiveState::Executing { .. }, _) => None,
            (ActiveState::Waiting { .. }, _) if active.parked().is_some() => active.parked().map(parked),
            (ActiveState::Waiting { .. }, _) if active.is_queued() => {
                let sentence = "this retry starts when the earlier runs of its job have ended".to_owned();
                Some(WaitExplanation::new(pb::WaitReason::Retry, sentence))
            }
            (ActiveState::Waiting { until }, _) if active.executions > 0 => {
                let sentence =
                    format!("its next retry is at {until}{}", self.trip_after_backoff(active, *until));
                Some(WaitExplanation::new(pb::WaitReason::Retry, sentence).until(*until))
            }
            (ActiveState::Waiting { until }, _) => Some(
                WaitExplanation::new(pb::WaitReason::NotDue, format!("it is due at {until}")).until(*until),
            ),
            // A workflow needs no TaskTracker.
            (ActiveState::Ready { .. }, _) if active.extension.is_workflow => {
                paused(self.rows, &active.node_group)?
                    .or_else(|| self.gate_wait(run, active).map(WaitExplanation::of_gate))
            }
            (ActiveState::Ready { .. }, _) => {
                let demand = Demand::new(&active.node_group, &active.kind, active.extension.route.as_deref());
                let reason =
                    self.explain_demand(Demand { is_handler: active.extension.is_handler, ..demand })?;
                let reason = self.held_sticky_owner(active)?.unwrap_or(reason);
                // A gate does not matter while no TaskTracker could take the run.
                let has_tasktracker = reason.details.reason() == pb::WaitReason::SlotsBusy;
                Some(match has_tasktracker.then(|| self.gate_wait(run, active)).flatten() {
                    Some(wait) => at_gate(reason, wait),
                    None => reason,
                })
            }
            (ActiveState::Suspended { .. } | ActiveState::Parent(_), Some(since)) => {
                Some(self.suspended_run(view, active, since)?)
            }
            (ActiveState::Parent(_), None) => self.held(active)?,
            (ActiveState::Suspended { .. }, None) => Some(self.held(active)?.unwrap_or_else(|| {
                WaitExplanation::new(
                    pb::WaitReason::Suspended,
                    "it is held while its job is suspended".to_owned(),
                )
            })),
        })
    }

    /// The rows that it reads.
    pub fn rows(&self) -> &Rows<'_> {
        self.rows
    }

    /// Whether a run waits because an operator has paused its node group, or drained every TaskTracker that could take it.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn is_deliberate(&self, run: RunId, active: &ActiveRun) -> Result<bool, BaseError> {
        let Some(view) = self.rows.job_view(run.job)? else { return Ok(false) };
        let reason = self.explain_run(&view, run, active)?.map(|why| why.details.reason());
        Ok(matches!(reason, Some(pb::WaitReason::GroupPaused | pb::WaitReason::Drained)))
    }

    /// Whether a new run of the job would wait for drained TaskTrackers.
    pub(super) fn is_drained(&self, spec: &JobSpec) -> Result<bool, BaseError> {
        Ok(self.of_new_run(spec)?.details.reason() == pb::WaitReason::Drained)
    }

    /// Whether a new run of the job, or one of its top-level steps, would find no TaskTracker that can take it.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn lacks_tasktracker(&self, spec: &JobSpec) -> Result<bool, BaseError> {
        let is_lacking = |why: WaitExplanation| {
            matches!(why.details.reason(), pb::WaitReason::NoTasktracker | pb::WaitReason::KindNotTaken)
        };
        let Some(workflow) = &spec.extension.workflow else {
            return self.of_new_run(spec).map(is_lacking);
        };
        for step in &workflow.steps {
            let Some(kind) = &step.kind else { continue };
            let demand = Demand::new(step.node_group.as_ref().unwrap_or(&spec.node_group), kind, None);
            if is_lacking(self.explain_demand(demand)?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn held_sticky_owner(&self, active: &ActiveRun) -> Result<Option<WaitExplanation>, BaseError> {
        if !self.busy.has_holds() || active.extension.route.is_none() {
            return Ok(None);
        }
        let owner = read_indexes(self.indexes, |indexes| indexes.sticky_owner(active).cloned());
        if owner.is_none() || self.rows.paused(&active.node_group)?.is_some() {
            return Ok(None);
        }
        let mut trackers = self.rows.trackers_of(&active.node_group, self.busy)?;
        trackers.retain(|t| Some(&t.identity) == owner.as_ref());
        Ok(process_quarantine(self.busy, &trackers))
    }

    fn gate_wait(&self, run: RunId, active: &ActiveRun) -> Option<GateWait> {
        active.extension.gate.as_ref()?;
        read_indexes(self.indexes, |indexes| indexes.gates().wait_of(run, active))
    }

    /// Replaces the lack of a TaskTracker with a gate that would not open for one either.
    pub(super) fn prefer_closed_gate(
        &self,
        why: WaitExplanation,
        run: RunId,
        active: &ActiveRun,
    ) -> WaitExplanation {
        use GateCause::{Concurrency, Halted, Missing, TotalConcurrency};
        if matches!(why.details.reason(), pb::WaitReason::GroupPaused | pb::WaitReason::SlotsBusy) {
            return why;
        }
        let is_closed =
            |wait: &GateWait| matches!(wait.cause, Missing | Halted | Concurrency(0) | TotalConcurrency(0));
        self.gate_wait(run, active).filter(is_closed).map_or(why, WaitExplanation::of_gate)
    }

    /// Returns the end of the sentence about a run's retry, which is empty unless a breaker holds its key.
    fn trip_after_backoff(&self, active: &ActiveRun, retry_at: Timestamp) -> String {
        let Some(gate) = active.extension.gate.as_deref() else { return String::new() };
        let next_probe = read_indexes(self.indexes, |indexes| {
            indexes.gates().get(&active.node_group, &gate.name)?.key_status(&gate.key).trip?.next_probe
        });
        let Some(at) = next_probe else { return String::new() };
        let next = if at > retry_at { format!("; the next probe is due at {at}") } else { String::new() };
        format!(" or later (the breaker of {} has tripped{next})", key_of_gate(&gate.key, &gate.name))
    }

    fn suspended_run(
        &self,
        view: &JobView,
        active: &ActiveRun,
        since: Timestamp,
    ) -> Result<WaitExplanation, BaseError> {
        // An approval is a child that has been suspended since its creation.
        if let Some(link) = active.extension.child.as_deref().filter(|_| since == view.row.created)
            && let Some((steps, position)) = self.rows.step_of_child(link)?
            && steps.definition.steps[position].approval
        {
            let mut waiting =
                WaitExplanation::new(pb::WaitReason::Suspended, "it waits for an approval".to_owned());
            waiting.details.until_time = active.approval_deadline().map(timestamp);
            return Ok(waiting.since(since).because(WaitDetail::Approval));
        }
        suspended(self.rows, view, Some(&active.state), since)
    }

    /// Returns the reason for a child that has a suspended ancestor.
    fn held(&self, active: &ActiveRun) -> Result<Option<WaitExplanation>, BaseError> {
        Ok(self.rows.suspended_ancestor(active)?.map(|ancestor| {
            let sentence = format!("it is held while its workflow {ancestor} is suspended");
            WaitExplanation::new(pb::WaitReason::Suspended, sentence).because(WaitDetail::HeldBy(ancestor))
        }))
    }

    fn of_new_run(&self, spec: &JobSpec) -> Result<WaitExplanation, BaseError> {
        let demand = Demand::new(&spec.node_group, &spec.kind, spec.route_for(&spec.payload).as_deref());
        self.explain_demand(Demand { is_handler: spec.extension.failure.is_some(), ..demand })
    }

    fn explain_demand(&self, demand: Demand) -> Result<WaitExplanation, BaseError> {
        if let Some(reason) = self.ready.borrow().get(&demand) {
            return Ok(reason.clone());
        }
        let reason = why_ready(self.rows, self.busy, &demand)?;
        self.ready.borrow_mut().insert(demand, reason.clone());
        Ok(reason)
    }
}

pub(super) fn parked(wait: &RunWait) -> WaitExplanation {
    let RunWait { name, signal, since, until } = wait;
    let sentence = match signal {
        Some(signal) => format!("it waits for signal {signal:?} until {until}"),
        None if name.is_empty() => format!("it snoozes until {until}"),
        None => format!("it waits at checkpoint {name:?} until {until}"),
    };
    let detail = signal.clone().map_or(WaitDetail::Parked, WaitDetail::Signal);
    WaitExplanation::new(pb::WaitReason::NotDue, sentence).since(*since).until(*until).because(detail)
}

/// Names the gate in a reason whose counts of slots stay valid.
fn at_gate(mut busy: WaitExplanation, wait: GateWait) -> WaitExplanation {
    let run_ids: Vec<String> = wait.runs.iter().map(RunId::to_string).collect();
    let (gate, runs) = (&wait.name, run_ids.join(", "));
    let key = key_of_gate(&wait.key, gate);
    let holders = |limit: u32| {
        let among = if limit as usize > run_ids.len() { "runs such as " } else { "" };
        format!("; its permits are held by {among}{runs}")
    };
    let next = wait.until.map(|at| format!("; the next start is at {at}")).unwrap_or_default();
    busy.sentence = match wait.cause {
        GateCause::Missing => format!("its gate {gate} does not exist"),
        GateCause::Halted => format!("{key} is halted, because run {runs} failed"),
        GateCause::Tripped => {
            let probe =
                wait.runs.first().map(|run| format!("; run {run} executes as a probe")).unwrap_or_default();
            let next = wait.until.map(|at| format!("; the next probe is due at {at}")).unwrap_or_default();
            format!("the breaker of {key} has tripped{probe}{next}{}", last_error(&wait.error))
        }
        GateCause::Order => format!("{key} runs its jobs in order, and run {runs} is ahead"),
        GateCause::Concurrency(0) => format!("{key} is paused, because its concurrency limit is 0"),
        GateCause::Concurrency(limit) => {
            format!("{key} is at its concurrency limit of {limit}{}", holders(limit))
        }
        GateCause::TotalConcurrency(0) => {
            format!("gate {gate} is paused, because its total concurrency limit is 0")
        }
        GateCause::TotalConcurrency(limit) => {
            format!("gate {gate} is at its total concurrency limit of {limit}{}", holders(limit))
        }
        GateCause::Rate(rate) => format!("{key} is at its rate limit of {rate}{next}"),
        GateCause::TotalRate(rate) => format!("gate {gate} is at its total rate limit of {rate}{next}"),
    };
    busy.details.until_time = wait.until.map(timestamp);
    let code = wait.cause.code().to_owned();
    busy.details.gate =
        Some(pb::GateWait { name: gate.to_string(), key: wait.key.to_string(), code, run_ids });
    busy.because(WaitDetail::Gate(wait))
}

pub(super) fn key_of_gate(key: &GateKey, gate: &GateName) -> String {
    match key.as_str() {
        "" => format!("the empty key of gate {gate}"),
        key => format!("key {key:?} of gate {gate}"),
    }
}

/// Returns the end of a sentence about a tripped key.
pub(super) fn last_error(error: &str) -> String {
    let line = error_line(error);
    if line.is_empty() { line } else { format!("{LAST_ERROR}: {line}") }
}

fn suspended(
    rows: &Rows<'_>,
    view: &JobView,
    active: Option<&ActiveState>,
    since: Timestamp,
) -> Result<WaitExplanation, BaseError> {
    let effect = match active {
        Some(ActiveState::Executing { .. }) => "running executions continue, but no scheduled run starts",
        Some(ActiveState::Parent(_)) => "running executions continue, but no further child starts",
        Some(ActiveState::Ready { .. } | ActiveState::Waiting { .. }) => "only manually started runs execute",
        Some(ActiveState::Suspended { .. }) | None => "nothing of it runs",
    };
    let details = rows.suspension(view.id)?.unwrap_or_else(|| Hold::new(since, "", "", None));
    let end = details.until().map(|until| format!("{until} or ")).unwrap_or_default();
    let by = if details.by.is_empty() { String::new() } else { format!(" by {}", details.by) };
    let why = if details.reason.is_empty() { String::new() } else { format!(" ({})", details.reason) };
    let sentence = format!(
        "it is suspended since {since}{by}{why}: {effect} until {end}`raftsman job resume {}`",
        view.id
    );
    Ok(of_pause(pb::WaitReason::Suspended, sentence, details))
}

/// Returns the reason for a recurring job that has no active run.
fn between_runs(view: &JobView) -> Option<WaitExplanation> {
    let periodic = view.periodic.as_deref()?;
    if view.row.spec.is_on_demand() {
        let sentence = format!("it runs on demand; start a run with `raftsman job trigger {}`", view.id);
        return Some(WaitExplanation::new(pb::WaitReason::NotDue, sentence));
    }
    let (Some(at), Some(start)) = (periodic.next_scheduled_time(), periodic.next_delayed_time()) else {
        let idle = periodic.extension.calendar.as_ref().filter(|_| periodic.extension.idle_until.is_some());
        let sentence = idle.map_or_else(
            || "its next scheduled times are being planned".to_owned(),
            |calendar| format!("its calendar {calendar} has no working day that fits its schedule"),
        );
        return Some(WaitExplanation::new(pb::WaitReason::Planning, sentence));
    };
    let delay =
        if start > at { format!(", and its spread delays the start until {start}") } else { String::new() };
    Some(
        WaitExplanation::new(pb::WaitReason::NextInstant, format!("its next instant is {at}{delay}"))
            .until(start),
    )
}

fn paused(rows: &Rows<'_>, group: &NodeGroup) -> Result<Option<WaitExplanation>, BaseError> {
    let Some(GroupPause { hold, is_of_all_groups }) = rows.group_pause(group)? else { return Ok(None) };
    let with = if is_of_all_groups { " with all node groups" } else { "" };
    let by = if hold.by.is_empty() { String::new() } else { format!(" by {}", hold.by) };
    let until = hold.until().map(|until| format!(" until {until}")).unwrap_or_default();
    let why = if hold.reason.is_empty() { String::new() } else { format!(": {}", hold.reason) };
    let sentence = format!("node group {group} is paused{with} since {}{by}{until}{why}", hold.since);
    Ok(Some(of_pause(pb::WaitReason::GroupPaused, sentence, hold)))
}

fn of_pause(reason: pb::WaitReason, sentence: String, pause: Hold) -> WaitExplanation {
    let mut waiting = WaitExplanation::new(reason, sentence).since(pause.since);
    waiting.details.until_time = pause.until().map(timestamp);
    (waiting.details.by, waiting.details.comment) = (pause.by, pause.reason);
    waiting
}

/// Formats labels as `name=value`.
pub fn label_list(labels: &Labels, separator: &str) -> String {
    labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(separator)
}

/// A drain explains a wait only if no other TaskTracker for the run has gone offline since.
fn why_ready(rows: &Rows<'_>, busy: &LoadSnapshot, demand: &Demand) -> Result<WaitExplanation, BaseError> {
    let explanation = why_not_taken(rows, busy, demand)?;
    if explanation.details.reason() != pb::WaitReason::Drained || demand.pin.is_some() {
        return Ok(explanation);
    }
    let mut trackers = rows.trackers_of(&demand.group, busy)?;
    trackers.retain(|t| t.row.accepts(&demand.kind, NEWEST));
    let drained_at = trackers.iter().filter_map(|t| t.row.drained.as_ref()).map(|it| it.hold.since).max();
    let lost = trackers
        .iter()
        .find(|t| !t.row.is_online() && t.row.drained.is_none() && Some(t.row.since) > drained_at);
    Ok(lost.map_or(explanation, |lost| {
        let sentence = format!(
            "TaskTracker {} of node group {} is offline, and the others are drained",
            lost.identity, demand.group
        );
        WaitExplanation::new(pb::WaitReason::NoTasktracker, sentence)
    }))
}

fn why_not_taken(
    rows: &Rows<'_>,
    busy: &LoadSnapshot,
    demand: &Demand,
) -> Result<WaitExplanation, BaseError> {
    let Demand { group, kind, labels, pin, .. } = demand;
    if let Some(paused) = paused(rows, group)? {
        return Ok(paused);
    }
    let mut capable = rows.trackers_of(group, busy)?;
    // Stopping the last TaskTracker is part of the maintenance for which it was drained, unless it was asked to leave.
    let last = capable.iter().max_by_key(|t| (t.row.is_online(), t.row.since));
    if let Some(last) = last.filter(|t| pin.is_none() && !t.row.is_online())
        && last.row.drained.as_ref().is_some_and(|drained| !drained.leave)
    {
        let sentence =
            format!("{}, the last TaskTracker of node group {group}, is drained and offline", last.identity);
        return Ok(WaitExplanation::new(pb::WaitReason::Drained, sentence));
    }
    capable.retain(|t| t.row.is_online() && pin.as_ref().is_none_or(|pin| *pin == t.identity));
    if capable.is_empty() {
        let Some(pin) = pin else {
            let sentence = format!("no TaskTracker of node group {group} is online");
            return Ok(WaitExplanation::new(pb::WaitReason::NoTasktracker, sentence));
        };
        let sentence = format!("it can run only on TaskTracker {pin}, which is offline");
        let offline = WaitExplanation::new(pb::WaitReason::NoTasktracker, sentence);
        return Ok(offline.because(WaitDetail::PinnedUnavailable(pin.clone())));
    }
    let none = match pin {
        Some(pin) => format!("it can run only on TaskTracker {pin}, which no longer"),
        None => format!("no TaskTracker of node group {group}"),
    };
    // The leader assigns runs by the newest rule at every feature level.
    capable.retain(|t| t.row.accepts(kind, NEWEST));
    if capable.is_empty() {
        return Ok(WaitExplanation::new(pb::WaitReason::KindNotTaken, format!("{none} accepts kind {kind}")));
    }
    capable.retain(|t| !demand.is_handler || t.row.names(kind));
    if capable.is_empty() {
        let sentence = format!("{none} names kind {kind}, which a failure handler requires");
        return Ok(WaitExplanation::new(pb::WaitReason::KindNotTaken, sentence));
    }
    // The labels of the job are reported first, because an upgrade would not add them.
    let (mut own_labels, mut has_old_worker) = (labels.clone(), false);
    own_labels.remove(V2_LABEL.0);
    if !labels.is_empty() {
        for tracker in std::mem::take(&mut capable) {
            let offered = rows.offered_labels(group, &tracker.identity)?;
            let offers =
                |labels: &Labels| labels.iter().all(|(name, value)| offered.get(name) == Some(value));
            has_old_worker |= offers(&own_labels);
            if offers(labels) {
                capable.push(tracker);
            }
        }
    }
    if capable.is_empty() {
        let sentence = if has_old_worker {
            format!("it waits for a worker that knows {V2_FIELD_NAMES}; node group {group} has none for it")
        } else {
            format!("{none} offers the labels {} for kind {kind}", label_list(&own_labels, ", "))
        };
        let unlabelled = WaitExplanation::new(pb::WaitReason::NoTasktracker, sentence);
        return Ok(unlabelled.because(WaitDetail::LabelsNotOffered(labels.clone())));
    }
    if capable.iter().all(|t| t.row.is_draining()) {
        // Undraining does not help a TaskTracker that is shutting down.
        let (reason, state) = match capable.iter().filter(|t| t.row.drained.is_some()).count() {
            0 => (pb::WaitReason::NoTasktracker, "shutting down"),
            drained if drained < capable.len() => (pb::WaitReason::Drained, "drained or shutting down"),
            _ => (pb::WaitReason::Drained, "drained"),
        };
        let sentence = format!("every TaskTracker of node group {group} that could run it is {state}");
        let detail = (reason == pb::WaitReason::NoTasktracker).then_some(WaitDetail::ShuttingDown);
        return Ok(WaitExplanation { detail, ..WaitExplanation::new(reason, sentence) });
    }
    // The free slots of a TaskTracker that is shutting down cannot be used.
    capable.retain(|t| t.row.drained.is_some() || !t.row.is_draining());
    let held = if demand.is_sticky { None } else { process_quarantine(busy, &capable) };
    Ok(quarantine(rows, busy, &capable).or(held).unwrap_or_else(|| slots_busy(busy, demand, &capable)))
}

/// Returns `None` unless a quarantine in another node group keeps the run from the free slots of these TaskTrackers. The sentence
/// does not name that group, which the reader may have no right to see.
fn process_quarantine(busy: &LoadSnapshot, capable: &[TrackerView]) -> Option<WaitExplanation> {
    let free = capable.iter().filter(|t| {
        !t.row.is_draining()
            && t.executing < t.row.slots() as usize
            && busy.suspect_on(t.row.session).is_none()
    });
    let holds: Option<Vec<_>> = free.map(|t| Some((&t.identity, busy.hold_on(t.row.session)?))).collect();
    let (identity, ProcessHold { suspect, until }) = holds?.into_iter().min_by_key(|(_, hold)| hold.until)?;
    let sentence = format!(
        "the process of TaskTracker {identity} is in quarantine while it executes run {suspect} of another node group, which \
         has lost its TaskTracker twice and may be crashing it; the process takes this node group's runs again when that run \
         ends, or at {until} at the latest"
    );
    let waiting = WaitExplanation::new(pb::WaitReason::SlotsBusy, sentence).until(until);
    Some(waiting.because(WaitDetail::ProcessQuarantine(suspect)))
}

/// Returns `None` unless all these TaskTrackers are quarantined, and more slots would not help.
fn quarantine(rows: &Rows<'_>, busy: &LoadSnapshot, capable: &[TrackerView]) -> Option<WaitExplanation> {
    let mut usable = capable.iter().filter(|t| !t.row.is_draining());
    let tracker = usable.clone().find(|t| t.executing < t.row.slots() as usize)?;
    let suspect = busy.suspect_on(tracker.row.session)?;
    if usable.any(|t| busy.suspect_on(t.row.session).is_none()) {
        return None;
    }
    let until = match rows.meta().limits.extension.quarantine_stall_max {
        limit if limit.get() == 0 => {
            "until that run ends, because `quarantine_stall_max` is unlimited".to_owned()
        }
        limit => {
            format!("for {limit} (`quarantine_stall_max`), and no other suspected run until that one ends")
        }
    };
    let sentence = format!(
        "TaskTracker {} is in quarantine while it executes run {suspect}, which has lost its TaskTracker twice and may \
         be crashing it; it takes no other run {until}",
        tracker.identity
    );
    Some(WaitExplanation::new(pb::WaitReason::SlotsBusy, sentence).because(WaitDetail::Quarantine(suspect)))
}

fn slots_busy(busy: &LoadSnapshot, demand: &Demand, capable: &[TrackerView]) -> WaitExplanation {
    let group = &demand.group;
    let (slots, used) =
        capable.iter().fold((0, 0), |(slots, used), t| (slots + t.row.slots() as usize, used + t.executing));
    let ready = busy.ready(group);
    let ahead = ready.map(|runs| format!("; ready runs: {runs}")).unwrap_or_default();
    let (sentence, detail) = match &demand.pin {
        Some(pin) => (
            format!("it can run only on TaskTracker {pin}, where {used} of {slots} slots are busy"),
            Some(WaitDetail::PinnedBusy),
        ),
        None if demand.is_sticky => (
            "it waits for a slot on the TaskTracker that owns its sticky key".to_owned(),
            Some(WaitDetail::Sticky),
        ),
        None if demand.labels.is_empty() => {
            (format!("{used} of {slots} slots of node group {group} are busy{ahead}"), None)
        }
        None => {
            (format!("{used} of {slots} slots with its labels in node group {group} are busy{ahead}"), None)
        }
    };
    let mut explanation =
        WaitExplanation { detail, ..WaitExplanation::new(pb::WaitReason::SlotsBusy, sentence) };
    (explanation.details.slots, explanation.details.busy_slots) = (slots as u64, used as u64);
    explanation.details.ready_runs = ready.map_or(0, |runs| runs as u64);
    explanation
}
