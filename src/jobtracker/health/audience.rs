//! Finds what the routes of targets select in a job. An alarm is routed by the one job that it names, so jobs share an
//! alarm only if routes treat them alike.

use std::collections::BTreeSet;

use raftsman_domain::JobSpec;
use raftsman_state_machine::schema::target::TargetRoute;

use super::Health;

impl Health<'_> {
    /// Returns the job's tags that some route names, sorted and each after a `#`.
    pub(super) fn routed_tags(&self, spec: &JobSpec) -> String {
        let routed = spec
            .extension
            .tags
            .iter()
            .filter(|tag| self.routes().iter().any(|route| route.tags.contains(tag)));
        BTreeSet::from_iter(routed.map(|tag| tag.as_str())).into_iter().flat_map(|tag| ["#", tag]).collect()
    }

    /// Whether [`Health::has_own_route`] can be true for any job.
    pub(super) fn has_own_routes(&self) -> bool {
        self.routes().iter().any(|route| !route.owners.is_empty() || !route.tags.is_empty())
    }

    /// Whether some route names the job's owner or one of its tags.
    pub(super) fn has_own_route(&self, spec: &JobSpec) -> bool {
        let owner = spec.extension.owner.as_ref();
        owner.is_some_and(|owner| self.routes().iter().any(|route| route.owners.contains(owner)))
            || !self.routed_tags(spec).is_empty()
    }

    /// A disk failure here also fails the next log entry, which stops the node.
    fn routes(&self) -> &[TargetRoute] {
        self.routes.get_or_init(|| {
            self.rows.targets().unwrap_or_default().into_iter().map(|(_, target)| target.route).collect()
        })
    }
}
