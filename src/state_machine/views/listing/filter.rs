//! The filter of a job listing.

use raftsman_domain::presentation::InputSearch;
use raftsman_domain::{Identity, JobId, JobType, Kind, NodeGroup, Owner, Tag, TaskId, Timestamp};

use crate::rules::job_view::JobState;
use crate::schema::row::JobRow;
use crate::views::failure_selection::FailureSelection;

/// The half-open time range `from..to`. A bound that is not set is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    pub from: Option<Timestamp>,
    pub to: Option<Timestamp>,
}

impl TimeRange {
    pub fn contains(self, at: Timestamp) -> bool {
        self.from.is_none_or(|from| at >= from) && self.to.is_none_or(|to| at < to)
    }

    pub fn is_unbounded(self) -> bool {
        self.from.is_none() && self.to.is_none()
    }

    /// Whether an optional time is in the range. A missing time matches only an unbounded range.
    fn contains_optional(self, at: Option<Timestamp>) -> bool {
        self.is_unbounded() || at.is_some_and(|at| self.contains(at))
    }
}

/// Selects jobs. A field that is not set matches every job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobFilter {
    /// An empty list matches every job.
    pub ids: Vec<JobId>,
    pub node_group: Option<NodeGroup>,
    pub task_id: Option<TaskId>,
    pub task_id_prefix: String,
    /// Lower-case text that the task id, description, owner or a tag contains.
    pub search: String,
    /// Text that the input contains. In a queue of runs, a run's overrides replace the input of its job.
    pub input: Option<InputSearch>,
    pub owner: Option<Owner>,
    /// A job must have all of these tags.
    pub tags: Vec<Tag>,
    pub job_type: Option<JobType>,
    /// An empty list matches every kind.
    pub kinds: Vec<Kind>,
    pub priority_min: Option<i32>,
    pub priority_max: Option<i32>,
    /// An empty list matches every state. Final states are compared by variant only, so any skip reason
    /// matches.
    pub states: Vec<JobState>,
    /// The TaskTracker that is executing the job or executed it last.
    pub tracker: Option<Identity>,
    pub created: TimeRange,
    pub updated: TimeRange,
    pub due: TimeRange,
    pub ended: TimeRange,
    /// Whether the children of workflows are left out.
    pub top_level_only: bool,
    /// Whether only the jobs that a restore holds for review match.
    pub held: bool,
    /// Selects only on-demand jobs, or only the others.
    pub on_demand: Option<bool>,
    /// Whether only the runs that wait for an automatic retry match.
    pub retrying: bool,
    /// Whether only the finished runs whose failure is open match.
    pub open_failures: bool,
    /// Narrows `open_failures` to one cause.
    pub failure_group: Option<FailureSelection>,
}

/// The filterable attributes of a list entry that are not in its job row.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EntryAttributes<'a> {
    pub(super) due: Option<Timestamp>,
    pub(super) ended: Option<Timestamp>,
    pub(super) tracker: Option<&'a Identity>,
    pub(super) retrying: bool,
}

impl JobFilter {
    /// Whether the filter matches all jobs.
    pub(super) fn matches_all(&self) -> bool {
        *self == JobFilter::default()
    }

    /// Whether the filter selects only states of active jobs.
    pub(super) fn selects_only_active(&self) -> bool {
        let is_active = |state: &JobState| !matches!(state, JobState::Ended(_));
        self.held || !self.states.is_empty() && self.states.iter().all(is_active)
    }

    /// Whether the filter has no condition other than the node group and `top_level_only`.
    pub(super) fn filters_only_by_group_and_level(&self) -> bool {
        JobFilter { node_group: None, top_level_only: false, ..self.clone() }.matches_all()
    }

    /// Checks the conditions that depend only on the job row.
    pub(super) fn matches_job(&self, id: JobId, row: &JobRow) -> bool {
        let spec = &row.spec;
        // A child shows the task id of its root, but only the root holds it.
        let is_by_task_id = self.task_id.is_some() || !self.task_id_prefix.is_empty();
        let omits_children = self.top_level_only || is_by_task_id;
        (!omits_children || spec.extension.parent.is_none())
            && (!self.held || row.is_held())
            && self.on_demand.is_none_or(|wanted| wanted == spec.is_on_demand())
            && (self.ids.is_empty() || self.ids.contains(&id))
            && self.node_group.as_ref().is_none_or(|group| *group == spec.node_group)
            && self.task_id.as_ref().is_none_or(|task| *task == spec.task_id)
            && spec.task_id.as_str().starts_with(&self.task_id_prefix)
            && self.job_type.is_none_or(|job_type| job_type == spec.job_type())
            && (self.kinds.is_empty() || self.kinds.contains(&spec.kind))
            && self.priority_min.is_none_or(|least| spec.priority >= least)
            && self.priority_max.is_none_or(|most| spec.priority <= most)
            && self.created.contains(row.created)
            && self.updated.contains(row.updated)
            && (self.owner.is_none() || self.owner == spec.extension.owner)
            && self.tags.iter().all(|tag| spec.extension.tags.contains(tag))
            && (self.search.is_empty() || spec.matches_search(&self.search))
    }

    /// Checks the conditions that depend on the entry's state and run.
    pub(super) fn matches_entry(&self, state: JobState, attributes: EntryAttributes<'_>) -> bool {
        self.matches_state(state)
            && (!self.retrying || attributes.retrying)
            && self.tracker.as_ref().is_none_or(|tracker| attributes.tracker == Some(tracker))
            && self.due.contains_optional(attributes.due)
            && self.ended.contains_optional(attributes.ended)
    }

    fn matches_state(&self, state: JobState) -> bool {
        let same = |wanted: &JobState| std::mem::discriminant(wanted) == std::mem::discriminant(&state);
        let matches = |wanted: &JobState| match (wanted, &state) {
            (JobState::Ended(wanted), JobState::Ended(actual)) => {
                std::mem::discriminant(wanted) == std::mem::discriminant(actual)
            }
            (wanted, _) => same(wanted),
        };
        self.states.is_empty() || self.states.iter().any(matches)
    }
}
