//! The third rule: each plan predicts exactly what happens, provided that all work succeeds.
//!
//! The consequences of a request are the difference between two futures: one without the request, and one with it.

use raftsman_domain::{RunId, WarningCode};
use raftsman_protocol::pb::{self, PlanEffect};

use super::Report;
use super::definition::{CLEANUP, Definition, FAN_OUT};
use super::ledger::{Ledger, Selection};
use super::operator::Call;
use super::requests::Response;
use super::worker::{Ending, Entry};

pub(super) struct Prediction<'a> {
    pub(super) call: &'a Call,
    pub(super) dry_run: &'a Response,
    pub(super) job: &'a Definition,
    /// The past, without what this request permits.
    pub(super) ledger: &'a Ledger,
    /// Whether the worker has executions. One that is being stopped is in neither future, but could still do its work.
    pub(super) is_executing: bool,
    pub(super) without: &'a [Entry],
    pub(super) with: &'a [Entry],
}

const STARTING: &[PlanEffect] = &[PlanEffect::Run, PlanEffect::Repeat, PlanEffect::MayRepeat];
const REPEATING: &[PlanEffect] = &[PlanEffect::Repeat, PlanEffect::MayRepeat];

impl Prediction<'_> {
    pub(super) fn check(&self, report: &mut Report) {
        // A run that does not exist yet can have different numbers in the two futures.
        let count = |entry: &Entry, future: &[Entry]| {
            future.iter().filter(|it| (&it.work, it.input) == (&entry.work, entry.input)).count()
        };
        let is_added = |entry: &&Entry| {
            !occurs(entry, self.without) && count(entry, self.with) > count(entry, self.without)
        };
        let added = Vec::from_iter(self.with.iter().filter(is_added));
        let mut fault = |problem: &str, subject: String| {
            let detail =
                format!("{subject}; without the request: {:?}; with it: {:?}", self.without, self.with);
            report.fault(format!("the plan of {} {problem}", self.call.name()), detail);
        };
        if let Some((problem, entry)) =
            added.iter().find_map(|entry| Some((self.problem_of_work(entry)?, entry)))
        {
            fault(problem, format!("{entry:?}"));
        }
        if let Some(entry) = self.without.iter().find(|entry| self.is_dropped_silently(entry)) {
            fault("omits a run that is dropped", format!("{entry:?}"));
        }
        for (position, item) in self.dry_run.plan.items.iter().enumerate() {
            if let Some(problem) = self.problem_of_item(item, &added) {
                fault(problem, format!("item {position}"));
            }
        }
        self.dry_run.plan.items.iter().for_each(|item| report.reach(item.effect().as_str_name()));
    }

    /// Checks that the plan lists a piece of work that the request causes.
    fn problem_of_work(&self, entry: &Entry) -> Option<&'static str> {
        let is_occurrence = self.call.definition.is_some() && entry.work.time.is_some();
        if !self.lists(entry, STARTING) {
            return (!is_occurrence).then_some("omits work that runs");
        }
        let is_new_run = self.without.iter().all(|other| other.root != entry.root);
        if is_new_run
            && entry.resumed_input.is_some_and(|input| input != entry.input)
            && self.ledger.attempts(entry).all(|earlier| earlier.input != entry.input)
            && !self.dry_run.warns_of(&[WarningCode::CheckpointsOfOtherInput])
        {
            return Some("does not warn of checkpoints of other input");
        }
        // An earlier request may have asked for this repeat, which has not succeeded yet.
        let is_expected = self.lists(entry, REPEATING)
            || self.ledger.find_permit(&entry.work, Ending::Success).is_some()
            || self.dry_run.warns_of(&[WarningCode::StateNotMoved])
            || entry.work.step.starts_with(CLEANUP);
        let has_succeeded = self.ledger.attempts(entry).any(|earlier| earlier.ending == Ending::Success);
        (has_succeeded && !is_expected).then_some("lists a repeat as new work")
    }

    fn is_dropped_silently(&self, entry: &Entry) -> bool {
        let drops =
            |item: &pb::PlanItem| item.effect() == PlanEffect::Drop && item.run_id == entry.root.to_string();
        // A definition supersedes an earlier one that waits for the end of the active run.
        let is_superseded = self.call.definition.is_some()
            && entry.work.time.is_none()
            && self.kept_runs().any(|run| run < entry.root);
        !is_superseded
            && self.with.iter().all(|other| other.root != entry.root && other.work != entry.work)
            && !self.dry_run.plan.items.iter().any(drops)
    }

    /// Checks that an item of the plan comes true.
    fn problem_of_item(&self, item: &pb::PlanItem, added: &[&Entry]) -> Option<&'static str> {
        let selection = Selection::of(item, self.call, self.job);
        let run: Option<RunId> = item.run_id.parse().ok();
        let selected = Vec::from_iter(self.with.iter().filter(|entry| selection.contains(&entry.work)));
        let added = Vec::from_iter(added.iter().copied().filter(|entry| selection.contains(&entry.work)));
        let past = || self.ledger.entries.iter().filter(|entry| selection.contains(&entry.work));
        let is_active = self.without.iter().any(|entry| Some(entry.root) == run);
        let run_changes =
            self.without.iter().any(|entry| Some(entry.root) == run && !occurs(entry, self.with));
        // If another run has begun a scheduled time, each of its steps is in doubt.
        let whole_run = Selection { times: selection.times.clone(), ..Selection::default() };
        match item.effect() {
            PlanEffect::Unspecified => Some("has an item without an effect"),
            PlanEffect::Keep if is_active && item.step.is_empty() && !item.checkpoints => {
                run_changes.then_some("keeps a run that changes")
            }
            PlanEffect::Keep | PlanEffect::Drop if item.checkpoints => {
                let of_step =
                    Selection { only_checkpoints: false, ..Selection::of(item, self.call, self.job) };
                let resumes = self
                    .with
                    .iter()
                    .any(|entry| of_step.contains(&entry.work) && entry.resumed_input.is_some());
                let is_wrong = if item.effect() == PlanEffect::Keep {
                    !resumes && !added.is_empty()
                } else {
                    resumes && added.is_empty()
                };
                is_wrong.then_some("is wrong about checkpoints")
            }
            PlanEffect::Drop if item.step.is_empty() => {
                (is_active && !run_changes).then_some("drops a run that continues")
            }
            // If the work runs nevertheless, `problem_of_work` finds that no item starts it.
            PlanEffect::Keep | PlanEffect::Drop => None,
            _ if item.conditional => None,
            _ if selected.is_empty()
                || selection
                    .times
                    .iter()
                    .any(|time| selected.iter().all(|entry| entry.work.time != Some(*time))) =>
            {
                Some("lists work that does not run")
            }
            PlanEffect::Repeat if past().all(|entry| entry.ending != Ending::Success) => {
                Some("lists new work as a repeat")
            }
            PlanEffect::MayRepeat
                if !self
                    .ledger
                    .entries
                    .iter()
                    .chain(self.without)
                    .any(|entry| whole_run.contains(&entry.work))
                    && !self.is_executing
                    && self.kept_runs().next().is_none()
                    && !self.dry_run.warns_of(&[
                        WarningCode::HistoryIncomplete,
                        WarningCode::RepeatsTrigger,
                        WarningCode::RepeatsNewerJob,
                    ]) =>
            {
                Some("lists new work as a possible repeat")
            }
            _ if item.step.starts_with(FAN_OUT) && item.count > 0 && self.call.definition.is_none() => {
                let is_sibling = |other: &&pb::PlanItem| {
                    (&other.step, other.scheduled_time, other.checkpoints)
                        == (&item.step, item.scheduled_time, false)
                        && STARTING.contains(&other.effect())
                };
                let listed: u32 =
                    self.dry_run.plan.items.iter().filter(is_sibling).map(|item| item.count).sum();
                let started = added.iter().filter(|entry| !entry.work.is_checkpoint).count();
                (started > 0 && listed as usize != started).then_some("miscounts the children of a step")
            }
            _ => None,
        }
    }

    fn kept_runs(&self) -> impl Iterator<Item = RunId> {
        let is_whole_run = |item: &&pb::PlanItem| {
            item.effect() == PlanEffect::Keep && item.step.is_empty() && !item.checkpoints
        };
        self.dry_run.plan.items.iter().filter(is_whole_run).filter_map(|item| item.run_id.parse().ok())
    }

    fn lists(&self, entry: &Entry, effects: &[PlanEffect]) -> bool {
        let mut items = self.dry_run.plan.items.iter().filter(|item| effects.contains(&item.effect()));
        items.any(|item| Selection::of(item, self.call, self.job).contains(&entry.work))
    }
}

fn occurs(entry: &Entry, future: &[Entry]) -> bool {
    future
        .iter()
        .any(|other| (other.root, &other.work, other.input) == (entry.root, &entry.work, entry.input))
}
