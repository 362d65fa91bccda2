//! Lists the members of a job set, ordered by node group and task id.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use raftsman_domain::{JobId, JobSet, NodeGroup, Scope, TaskId};

use super::SCANNED_MAX;
use super::cursor::{ParseCursorError, parse_field};
use crate::ReadRows;
use crate::rules::job_view::JobState;
use crate::rules::runs::Page;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The node group and task id of a member. It also serves as the cursor of the listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberKey(pub NodeGroup, pub TaskId);

#[derive(Clone, Debug)]
pub struct MemberView {
    pub key: MemberKey,
    pub job: JobId,
    pub is_active: bool,
    pub declared_suspended: bool,
    /// Whether the job is suspended and has a started run that pruning would stop.
    pub prune_stops_run: bool,
}

impl Rows<'_> {
    /// Returns a page of the members within `scope`. The cursor contains a task id, so a page never ends at a
    /// row outside the scope, even if the scan has reached its limit.
    pub fn members_of_set(
        &self,
        set: &JobSet,
        scope: &Scope,
        after: Option<MemberKey>,
        limit: usize,
    ) -> Result<Page<MemberView, MemberKey>, BaseError> {
        let (first, end) = Key::set_members();
        let after = after.map(|MemberKey(group, task)| Key::SetMember(group, task));
        let from = after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
        let mut rows = self.scan(from, &end).enumerate().peekable();
        let mut page = Page { rows: Vec::new(), next: None };
        while let Some((scanned, row)) = rows.next() {
            let (Key::SetMember(group, task), Row::SetMember(member)) = row? else { continue };
            let (is_member, is_at_limit) = (member.set.as_ref() == Some(set), scanned >= SCANNED_MAX);
            if !(scope.has_group(&group) && (is_member || is_at_limit)) {
                continue;
            }
            let view = self.job_view(member.job)?;
            // The kind of a purged job is unknown.
            if !view.as_ref().map_or(scope.kinds.is_empty(), |view| scope.has_job(&view.row.spec)) {
                continue;
            }
            let key = MemberKey(group, task);
            if is_member {
                let prune_stops_run = match &view {
                    Some(view) => self.prune_stops_run(member.job, &view.row)?,
                    None => false,
                };
                let is_active = view.is_some_and(|view| !matches!(view.state, JobState::Ended(_)));
                page.rows.push(MemberView {
                    key: key.clone(),
                    job: member.job,
                    is_active,
                    declared_suspended: member.extension.declared_suspended,
                    prune_stops_run,
                });
            }
            if is_at_limit || page.rows.len() == limit {
                page.next = rows.peek().is_some().then_some(key);
                break;
            }
        }
        Ok(page)
    }

    /// Returns the sets that have a member within `scope`.
    pub fn job_sets(&self, scope: &Scope) -> Result<BTreeSet<JobSet>, BaseError> {
        let ((first, end), mut sets) = (Key::set_members(), BTreeSet::new());
        for row in self.scan(Bound::Included(&first), &end) {
            if let (Key::SetMember(group, _), Row::SetMember(member)) = row?
                && let Some(set) = member.set.filter(|set| scope.has_group(&group) && !sets.contains(set))
                && self.job(member.job)?.map_or(scope.kinds.is_empty(), |job| scope.has_job(&job.spec))
            {
                sets.insert(set);
            }
        }
        Ok(sets)
    }
}

/// Names are printable, so a line break separates them.
impl fmt::Display for MemberKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.0, self.1)
    }
}

impl FromStr for MemberKey {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<MemberKey, ParseCursorError> {
        let (group, task) = text.split_once('\n').ok_or(ParseCursorError)?;
        Ok(MemberKey(parse_field(group)?, parse_field(task)?))
    }
}
