//! Models the position of a repeat job: the occurrences that it has used, and the last of them. End times and fixed delays are
//! not modelled.

use raftsman_domain::{JobId, JobSpec, Millis, RepeatSchedule, Schedule, Timestamp};

use super::job_sets::Member;
use super::{Model, Recurrence, Upcoming};
use crate::schema::level::Rule;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// It is 0 while the job has no count.
    pub(super) used: u64,
    pub(super) last: Option<Timestamp>,
}

/// What a job with a count leaves to its successor.
#[derive(Clone, Debug)]
pub(super) struct FinalProgress {
    pub(super) job: JobId,
    spec: JobSpec,
    progress: Progress,
}

impl Recurrence {
    /// Continues an interval of `repeat` after `progress`.
    pub(super) fn resume(&mut self, repeat: &RepeatSchedule, progress: Progress) {
        let Upcoming::Interval { next, remaining, .. } = &mut self.next else { return };
        *remaining = repeat.count.map(|count| count.saturating_sub(progress.used));
        *next = match (progress.last, repeat.first) {
            (None, _) => *next,
            (Some(last), None) => (*next).max(last + repeat.interval),
            (Some(last), Some(_)) => repeat.advance_to(*next, last + Millis::new(1)),
        };
        self.progress = Some(Progress { used: repeat.count.map_or(0, |_| progress.used), ..progress });
    }
}

impl Model {
    pub(super) fn has_positions(&self) -> bool {
        Rule::PositionsAreStored.applies_at(self.level)
    }

    /// Returns the progress of an active repeat job. That of a schedule from before the upgrade is derived.
    pub(super) fn progress(&self, id: JobId) -> Option<Progress> {
        let job = self.jobs.get(&id).filter(|_| self.has_positions())?;
        let (Schedule::Repeat(repeat), Some(recurrence)) = (&job.spec.schedule, &job.recurrence) else {
            return None;
        };
        recurrence.progress.or_else(|| {
            let Upcoming::Interval { next, remaining, .. } = recurrence.next else { return None };
            let used = repeat.count.zip(remaining).map_or(0, |(count, left)| count.saturating_sub(left));
            let has_occurred = job.next_number > 0 && recurrence.settled < next;
            Some(Progress { used, last: has_occurred.then_some(recurrence.settled) })
        })
    }

    /// Records the progress of a job whose schedule is about to end, with the job and with its member.
    pub(super) fn record_final_progress(&mut self, id: JobId) {
        let Some(mut progress) = self.progress(id) else { return };
        let job = self.jobs.get_mut(&id).expect("the job has progress");
        let Schedule::Repeat(RepeatSchedule { count: Some(count), .. }) = job.spec.schedule else { return };
        // A job that is cancelled gives up the rest of its count.
        progress.used = progress.used.max(count);
        job.final_progress = Some(FinalProgress { job: id, spec: JobSpec::clone(&job.spec), progress });
        let member = self.members.get_mut(&(job.spec.node_group.clone(), job.spec.task_id.clone()));
        if let Some(member) = member.filter(|member| member.set.is_some() && member.job == id) {
            member.final_progress.clone_from(&job.final_progress);
        }
    }

    /// Returns the progress of the member's job, if that has ended and differs from `spec` only in its count.
    pub(super) fn inherited_progress(&self, member: &Member, spec: &JobSpec) -> Option<Progress> {
        let of_job = self.jobs.get(&member.job).and_then(|job| job.final_progress.as_ref());
        let ended = of_job.or(member.final_progress.as_ref())?;
        let [old, new] = [&ended.spec, spec].map(|it| {
            let mut work = JobSpec { node_group: spec.node_group.clone(), ..self.essence(it) };
            if let Schedule::Repeat(repeat) = &mut work.schedule {
                repeat.count = None;
            }
            work
        });
        let is_applied = member.set.is_some() && member.definition.is_some();
        (is_applied && ended.job == member.job && old == new).then_some(ended.progress)
    }
}
