//! Inspects the description, owner, tags and notification policy of jobs in their wire form. Older JobTrackers ignore
//! these fields and the filters on them, so clients need these checks too.

use raftsman_domain::http_request::HTTP_KIND;

use super::workflow::{uses_approvers, uses_signals_or_at_most_once};
use super::{Reason, RpcError, pb};

impl pb::StoredJob {
    /// Returns why `if_safe` refuses a trigger whatever its plan says. `next_number` is the number of the job's next run.
    #[doc(hidden)]
    pub fn obstacle_to_safe_trigger(&self, next_number: u64) -> Option<String> {
        let refusal = |reason: &str| format!("job {} {reason}; nothing changed", self.job_id);
        let reason = match self.state() {
            pb::JobState::Cancelled => return Some(refusal("is cancelled")),
            pb::JobState::Suspended => return Some(refusal("is suspended")),
            pb::JobState::Executing => "is running",
            pb::JobState::Ready => "already has a run that is due",
            _ => "has run before and is not overdue",
        };
        // Every trigger of a periodic job is new work, so its plan cannot tell whether the run is still needed.
        let is_periodic = matches!(self.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
        let is_advised =
            self.problems.iter().filter_map(|it| it.advice.as_ref()).any(|it| it.code == "trigger");
        (is_periodic && !is_advised && next_number > 0).then(|| refusal(reason))
    }
}

impl pb::Job {
    /// The feature level of the fields that [`pb::Job::uses_health_fields`] looks for.
    #[doc(hidden)]
    pub const HEALTH_LEVEL: u32 = raftsman_domain::level::HEALTH;
    /// Names those fields in error messages.
    #[doc(hidden)]
    pub const HEALTH_FIELDS: &'static str = "notify.finish_within and steps with approvers";
    /// The feature level of the fields that [`pb::Job::uses_checkpoint_fields`] looks for.
    #[doc(hidden)]
    pub const CHECKPOINTS_LEVEL: u32 = raftsman_domain::level::CHECKPOINTS;
    /// Names those fields in error messages.
    #[doc(hidden)]
    pub const CHECKPOINT_FIELDS: &'static str = "at_most_once, fixed_delay and steps with a signal";
    /// Names the fields that [`pb::Job::uses_level_18_fields`] looks for in error messages.
    #[doc(hidden)]
    pub const LEVEL_18_FIELDS: &'static str = "jobs that call a URL, repeat.count_runs and notify.report_on";
    /// The feature level of those fields.
    #[doc(hidden)]
    pub const LEVEL_18: u32 = raftsman_domain::level::URL_JOBS;

    /// Returns whether the job sets a field that needs feature level 18.
    #[doc(hidden)]
    pub fn uses_level_18_fields(&self) -> bool {
        self.counts_runs() || self.calls_url() || self.sends_reports()
    }

    /// Returns whether the job or a step calls a URL.
    #[doc(hidden)]
    pub fn calls_url(&self) -> bool {
        self.kind == HTTP_KIND || self.steps.iter().any(pb::Step::calls_url)
    }

    /// Returns whether the job repeats with a count that leaves out skipped occurrences.
    #[doc(hidden)]
    pub fn counts_runs(&self) -> bool {
        matches!(&self.schedule, Some(pb::job::Schedule::Repeat(repeat)) if repeat.count_runs())
    }

    /// Returns whether a success closes the job's earlier failures, which needs feature level 19.
    #[doc(hidden)]
    pub fn closes_failures_on_success(&self) -> bool {
        self.close_failures() == pb::CloseFailures::OnSuccess
    }

    /// Returns whether some runs of the job send a report.
    #[doc(hidden)]
    pub fn sends_reports(&self) -> bool {
        self.notify
            .is_some_and(|notify| matches!(notify.report_on(), pb::ReportOn::Success | pb::ReportOn::Output))
    }

    /// Returns whether the job or a step sets `at_most_once`, `fixed_delay` or `signal`.
    #[doc(hidden)]
    pub fn uses_checkpoint_fields(&self) -> bool {
        self.at_most_once() || self.has_fixed_delay() || uses_signals_or_at_most_once(&self.steps)
    }

    /// Returns whether the job repeats with a fixed delay.
    #[doc(hidden)]
    pub fn has_fixed_delay(&self) -> bool {
        matches!(&self.schedule, Some(pb::job::Schedule::Repeat(repeat)) if repeat.fixed_delay())
    }

    /// Returns whether the job sets `notify.finish_within` or has a step with approvers.
    #[doc(hidden)]
    pub fn uses_health_fields(&self) -> bool {
        self.notify.is_some_and(|notify| notify.finish_within.is_some()) || uses_approvers(&self.steps)
    }

    /// Returns whether the job has a description, an owner, tags or a notification policy.
    #[doc(hidden)]
    pub fn has_metadata(&self) -> bool {
        !self.description.is_empty()
            || !self.owner.is_empty()
            || !self.tags.is_empty()
            || self.notify.is_some_and(|notify| notify != pb::NotifyPolicy::default())
    }
}

impl pb::Step {
    /// Returns whether the step or a nested one calls a URL.
    #[doc(hidden)]
    pub fn calls_url(&self) -> bool {
        self.kind == HTTP_KIND || self.steps.iter().any(pb::Step::calls_url)
    }
}

impl pb::ListJobsRequest {
    /// Returns whether the request filters by search text, owner or tags.
    #[doc(hidden)]
    pub fn filters_by_metadata(&self) -> bool {
        !self.search.is_empty() || !self.owner.is_empty() || !self.tags.is_empty()
    }

    /// Returns an error if the response shows that the JobTracker has ignored `input_contains`.
    #[doc(hidden)]
    pub fn ignored_input_filter(&self, input_searched: bool) -> Option<RpcError> {
        let message =
            "the JobTracker is too old to search the input of jobs; upgrade it, or use another filter";
        (!self.input_contains.is_empty() && !input_searched)
            .then(|| RpcError::not_applied(Reason::Unsupported, message))
    }

    /// Returns whether a job passes the filters by search text, owner and tags.
    #[doc(hidden)]
    pub fn matches_metadata(&self, job: &pb::Job) -> bool {
        let search = self.search.to_lowercase();
        let mut texts = [&job.task_id, &job.description, &job.owner].into_iter().chain(&job.tags);
        (self.owner.is_empty() || self.owner == job.owner)
            && self.tags.iter().all(|tag| job.tags.contains(tag))
            && texts.any(|text| text.to_lowercase().contains(&search))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_filter_fails_unless_the_response_confirms_it() {
        let request = pb::ListJobsRequest { input_contains: "4711".into(), ..Default::default() };
        assert_eq!(request.ignored_input_filter(false).map(|error| error.reason), Some(Reason::Unsupported));
        assert!(request.ignored_input_filter(true).is_none());
        assert!(pb::ListJobsRequest::default().ignored_input_filter(false).is_none());
    }

    #[test]
    fn refusal_of_a_safe_trigger_names_one_reason() {
        for (state, reason) in [
            (pb::JobState::Executing, "is running"),
            (pb::JobState::Waiting, "has run before and is not overdue"),
            (pb::JobState::Suspended, "is suspended"),
        ] {
            let (job_type, state) = (pb::JobType::Cron.into(), state.into());
            let job = pb::StoredJob { job_id: "7.0".into(), job_type, state, ..Default::default() };
            assert_eq!(job.obstacle_to_safe_trigger(1), Some(format!("job 7.0 {reason}; nothing changed")));
        }
    }

    #[test]
    fn job_must_pass_every_filter() {
        let job = pb::Job {
            task_id: "nightly".into(),
            description: "Sends Invoices".into(),
            owner: "billing".into(),
            tags: vec!["eu".into(), "money".into()],
            ..Default::default()
        };
        let matches = |search: &str, owner: &str, tags: &[&str]| {
            let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
            pb::ListJobsRequest { search: search.into(), owner: owner.into(), tags, ..Default::default() }
                .matches_metadata(&job)
        };
        assert!(["", "IGHT", "invoice", "bill", "mone"].iter().all(|search| matches(search, "", &[])));
        assert!(matches("night", "billing", &["money", "eu"]));
        assert!(!matches("weekly", "billing", &[]));
        assert!(!matches("", "bill", &[]));
        assert!(!matches("", "", &["eu", "us"]));
    }
}
