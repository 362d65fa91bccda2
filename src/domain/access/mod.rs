//! Authorization: roles, the rights that they grant, and the scope of node groups and kinds to which a token
//! is limited.

pub(crate) mod actor;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{FieldError, JobSpec, Kind, NodeGroup};

/// A permission that an API call requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Right {
    /// Read jobs and cluster state.
    See,
    /// Submit and manage jobs.
    Submit,
    /// Receive jobs and report their outcomes.
    Work,
    /// Manage queues, TaskTrackers and alarms.
    Operate,
    /// Change the cluster and its access control.
    Administer,
}

impl Right {
    pub const ALL: [Right; 5] = [Right::See, Right::Submit, Right::Work, Right::Operate, Right::Administer];
}

/// The role of an API token. [`Role::has`] defines the rights of each role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    Admin,
    Operator,
    Submitter,
    TaskTracker,
    Viewer,
}

impl Role {
    pub const ALL: [Role; 5] =
        [Role::Admin, Role::Operator, Role::Submitter, Role::TaskTracker, Role::Viewer];

    /// Returns whether this role grants `right`. A submitter cannot run jobs and a TaskTracker cannot submit
    /// them, so neither token can stand in for the other.
    pub const fn has(self, right: Right) -> bool {
        match self {
            Role::Admin => true,
            Role::Operator => matches!(right, Right::See | Right::Submit | Right::Operate),
            Role::Submitter => matches!(right, Right::See | Right::Submit),
            Role::TaskTracker => matches!(right, Right::Work),
            Role::Viewer => matches!(right, Right::See),
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Role::Admin => "admin",
            Role::Operator => "operator",
            Role::Submitter => "submitter",
            Role::TaskTracker => "tasktracker",
            Role::Viewer => "viewer",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Role, String> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or_else(|| {
            let known: Vec<_> = Role::ALL.iter().map(|role| role.as_str()).collect();
            format!("is {text:?}; give one of {}", known.join(", "))
        })
    }
}

/// The node groups and job kinds that a token may access. An empty list, the default, allows all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Scope {
    pub groups: Vec<NodeGroup>,
    pub kinds: Vec<Kind>,
}

impl Scope {
    pub fn is_all(&self) -> bool {
        self.groups.is_empty() && self.kinds.is_empty()
    }

    pub fn has_group(&self, group: &NodeGroup) -> bool {
        self.groups.is_empty() || self.groups.contains(group)
    }

    pub fn has_kind(&self, kind: &Kind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(kind)
    }

    /// Whether jobs of this node group and kind are within the scope.
    pub fn has(&self, group: &NodeGroup, kind: &Kind) -> bool {
        self.has_group(group) && self.has_kind(kind)
    }

    pub fn has_job(&self, job: &JobSpec) -> bool {
        self.has(&job.node_group, &job.kind)
    }
}

/// The maximum number of node groups in one token's scope. The same limit applies to kinds.
const SCOPE_MAX: usize = 100;

impl Scope {
    /// # Errors
    /// Fails if the scope lists more than 100 node groups or more than 100 kinds.
    pub fn check(&self) -> Result<(), FieldError> {
        for (field, count) in [("node_groups", self.groups.len()), ("kinds", self.kinds.len())] {
            if count > SCOPE_MAX {
                return Err(FieldError::new(
                    field,
                    format!("has {count} entries; at most {SCOPE_MAX} are allowed"),
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_of_each_role_are_pinned() {
        let rights = [Right::See, Right::Submit, Right::Work, Right::Operate, Right::Administer];
        let line = |role: Role| {
            let has: Vec<_> =
                rights.iter().filter(|right| role.has(**right)).map(|r| format!("{r:?}")).collect();
            format!("{role}: {}\n", has.join(" "))
        };
        expect_test::expect![[r"
            admin: See Submit Work Operate Administer
            operator: See Submit Operate
            submitter: See Submit
            tasktracker: Work
            viewer: See
        "]]
        .assert_eq(&Role::ALL.map(line).concat());
    }
}
