//! Finds the schedules that applications can declare, and their owners. The leader and `apply` use the same rules.

use std::ops::Bound;

use raftsman_domain::{JobId, JobSet, NodeGroup, Scope, TaskId};

use crate::ReadRows;
use crate::rules::job_set::StoredJob;
use crate::schema::command::TaskHolder;
use crate::schema::key::Key;
use crate::schema::row::{JobRow, Row};
use crate::schema::schedule_set::{Declarer, ScheduleRef};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// What a task key means for a process that declares it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declared {
    Active(ActiveSchedule),
    /// The schedule was pruned, and has not been submitted since.
    Pruned,
    /// The job does not exist, is outside the scope, has no occurrence left, is not periodic or belongs to job files.
    Ignored,
}

/// A periodic job with further occurrences that does not belong to job files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveSchedule {
    pub job: ScheduleRef,
    pub owner: Option<Declarer>,
}

impl Rows<'_> {
    /// Describes the last job with this task key.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn task_holder(&self, group: &NodeGroup, task: &TaskId) -> Result<TaskHolder, BaseError> {
        let Some(id) = self.find_job(group, task)? else { return Ok(TaskHolder::None) };
        Ok(StoredJob::read(self, id)?.map_or(TaskHolder::None, |job| job.as_holder()))
    }

    /// Looks up a task key that a process declares.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn declared(&self, group: &NodeGroup, task: &TaskId, scope: &Scope) -> Result<Declared, BaseError> {
        let Some(id) = self.find_job(group, task)? else { return Ok(Declared::Ignored) };
        let job = self.job(id)?.filter(|job| job.spec.is_periodic() && scope.has_job(&job.spec));
        let Some(job) = job else { return Ok(Declared::Ignored) };
        let member = self.set_member(group, task)?;
        if member.as_ref().is_some_and(|member| member.set.is_some()) {
            return Ok(Declared::Ignored);
        }
        let member = member.filter(|member| member.job == id);
        if self.periodic(id)?.is_none_or(|row| row.is_exhausted()) {
            let is_pruned = member.is_some_and(|member| member.is_pruned());
            return Ok(if is_pruned { Declared::Pruned } else { Declared::Ignored });
        }
        if member.is_none() && self.was_moved_from_job_files(id, &job)? {
            return Ok(Declared::Ignored);
        }
        Ok(Declared::Active(ActiveSchedule {
            job: ScheduleRef {
                node_group: group.clone(),
                task_id: task.clone(),
                job: id,
                revision: job.revision,
            },
            owner: member.and_then(|member| member.extension.declared_by),
        }))
    }

    /// Returns the members of a schedule set within `scope`. It scans the members of all sets.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn schedules_of_set(&self, set: &JobSet, scope: &Scope) -> Result<Vec<ActiveSchedule>, BaseError> {
        let ((first, end), mut schedules) = (Key::set_members(), Vec::new());
        for row in self.scan(Bound::Included(&first), &end) {
            if let (Key::SetMember(group, task), Row::SetMember(member)) = row?
                && member.extension.declared_by.as_ref().is_some_and(|owner| owner.set == *set)
                && let Declared::Active(schedule) = self.declared(&group, &task, scope)?
                && schedule.job.job == member.job
            {
                schedules.push(schedule);
            }
        }
        Ok(schedules)
    }

    /// Whether job files own the job in an earlier node group, which its revision history names.
    fn was_moved_from_job_files(&self, id: JobId, job: &JobRow) -> Result<bool, BaseError> {
        let (from, to) = Key::revisions(id);
        for row in self.scan(Bound::Included(&from), &to) {
            if let (_, Row::Revision(revision)) = row?
                && let Some(member) = self.set_member(&revision.previous.node_group, &job.spec.task_id)?
                && member.job == id
                && member.set.is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
