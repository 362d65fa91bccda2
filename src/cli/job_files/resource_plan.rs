//! Compares the gates and calendars of job files with those of the cluster, and writes the differences.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_protocol::pb;

use super::SET_DEFAULT;
use super::cluster::Cluster;
use super::resources::{Resource, ResourceEntry, ResourceId};
use crate::common::failure::{CommandResult, Failure};
use crate::job::details::duration_text;

/// The gates of a cluster, and its calendars without their days.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) gates: BTreeMap<ResourceId, pb::Gate>,
    calendars: BTreeMap<ResourceId, pb::Calendar>,
}

/// What `apply` does with one entry.
#[derive(Debug)]
pub(super) struct ResourceStep<'a> {
    pub(super) entry: &'a ResourceEntry,
    pub(super) outcome: pb::ApplyOutcome,
    pub(super) changes: Vec<pb::FieldChange>,
    pub(super) joined: bool,
    pub(super) needs_write: bool,
    pub(super) warning: Option<String>,
    pub(super) refusal: Option<String>,
}

impl Stored {
    pub(super) async fn read(cluster: &impl Cluster) -> Result<Stored, Failure> {
        // A deleted gate is still listed while runs wait for it.
        let gates = cluster.gates().await?.into_iter().filter(|gate| gate.limits.is_some());
        let calendars = cluster.calendars().await?.into_iter();
        Ok(Stored {
            gates: gates.map(|gate| (ResourceId::gate(&gate.node_group, &gate.name), gate)).collect(),
            calendars: calendars.map(|it| (ResourceId::Calendar { name: it.name.clone() }, it)).collect(),
        })
    }

    /// Returns each resource with its set, which is empty if it has none.
    pub(super) fn owners(&self) -> impl Iterator<Item = (&ResourceId, &String)> {
        let of_gates = self.gates.iter().map(|(id, gate)| (id, &gate.job_set));
        of_gates.chain(self.calendars.iter().map(|(id, calendar)| (id, &calendar.job_set)))
    }

    /// Returns a resource with all of its content, and its set.
    pub(super) async fn get(
        &self,
        cluster: &impl Cluster,
        id: &ResourceId,
    ) -> Result<Option<(Resource, &str)>, Failure> {
        Ok(match self.calendars.get(id) {
            Some(listed) => {
                Some((Resource::of_calendar(cluster.calendar(&listed.name).await?), listed.job_set.as_str()))
            }
            None => self.gates.get(id).map(|gate| (Resource::of_gate(gate.clone()), gate.job_set.as_str())),
        })
    }
}

impl<'a> ResourceStep<'a> {
    pub(super) async fn plan(
        cluster: &impl Cluster,
        stored: &Stored,
        entry: &'a ResourceEntry,
        template: &pb::ApplyJobsRequest,
    ) -> Result<ResourceStep<'a>, Failure> {
        let mut step = ResourceStep {
            entry,
            outcome: pb::ApplyOutcome::Created,
            changes: Vec::new(),
            joined: true,
            needs_write: true,
            warning: None,
            refusal: None,
        };
        let id = entry.resource.id();
        let Some((current, owner)) = stored.get(cluster, &id).await? else { return Ok(step) };
        let (gate, differs) = (stored.gates.get(&id), current != entry.resource);
        let is_overridden = gate.is_some_and(|gate| gate.overridden);
        (step.outcome, step.joined) = (pb::ApplyOutcome::Unchanged, owner != step.set());
        step.needs_write = differs || step.joined || is_overridden;
        if step.joined && !owner.is_empty() && !template.take_over {
            step.refusal = Some(format!("{id} belongs to job set {owner}; add --take-over to move it"));
        } else if differs && is_overridden && !template.take_over {
            (step.needs_write, step.joined) = (false, false);
            step.warning = Some(format!(
                "the limits of {id} are ignored, because an operator has set others; add --take-over to replace them"
            ));
        } else if differs {
            (step.outcome, step.changes) =
                (pb::ApplyOutcome::Updated, differences(&current, &entry.resource));
            let changes_mode =
                step.changes.iter().any(|change| ["limits.hold", "limits.ordered"].contains(&&*change.field));
            step.refusal = gate.filter(|gate| changes_mode && gate.active_runs > 0).map(|gate| {
                format!("the hold mode and order of {id} cannot change while it has {} active runs; wait for them, or use a new gate", gate.active_runs)
            });
        }
        Ok(step)
    }

    pub(super) fn set(&self) -> &'a str {
        self.entry.set.as_deref().unwrap_or(SET_DEFAULT)
    }

    pub(super) async fn write(
        &self,
        cluster: &impl Cluster,
        template: &pb::ApplyJobsRequest,
    ) -> CommandResult {
        let (job_set, take_over) = (self.set().to_owned(), template.take_over);
        match self.entry.resource.clone() {
            Resource::Gate(pb::GateDefinition { node_group, name, limits }) => {
                let request =
                    pb::SetGateRequest { node_group, name, limits, job_set, take_over, ..Default::default() };
                cluster.set_gate(request).await.map(drop)
            }
            Resource::Calendar(calendar) => cluster
                .set_calendar(pb::SetCalendarRequest { job_set, take_over, ..calendar })
                .await
                .map(drop),
        }
    }
}

pub(super) async fn prune(cluster: &impl Cluster, id: ResourceId, job_set: String) -> CommandResult {
    match id {
        ResourceId::Gate { node_group, name } => cluster
            .delete_gate(pb::DeleteGateRequest { node_group, name, job_set, idempotency: None })
            .await
            .map(drop),
        ResourceId::Calendar { name } => cluster
            .delete_calendar(pb::DeleteCalendarRequest { name, job_set, idempotency: None })
            .await
            .map(drop),
    }
}

fn differences(before: &Resource, after: &Resource) -> Vec<pb::FieldChange> {
    let (old, new) = (values(before), values(after));
    let fields: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let change = |field: &String| {
        let [before, after] = [&old, &new].map(|values| values.get(field).cloned().unwrap_or_default());
        pb::FieldChange { field: field.clone(), before, after }
    };
    fields.into_iter().map(change).filter(|change| change.before != change.after).collect()
}

/// Returns the text of each field, which is empty if the field is unset.
fn values(resource: &Resource) -> BTreeMap<String, String> {
    match resource {
        Resource::Gate(gate) => {
            let pb::GateLimits {
                concurrency,
                total_concurrency,
                rate,
                burst,
                total_rate,
                total_burst,
                hold,
                ordered,
                halt_on_failure,
                breaker,
            } = gate.limits.clone().unwrap_or_default();
            let number = |count: Option<i32>| count.map(|count| count.to_string()).unwrap_or_default();
            let hold = if ordered || hold == i32::from(pb::GateHold::Run) { "RUN" } else { "EXECUTION" };
            let breaker = breaker.unwrap_or_default();
            let time = |time: Option<_>| time.map(duration_text).unwrap_or_default();
            let limits = [
                ("concurrency", number(concurrency)),
                ("total_concurrency", number(total_concurrency)),
                ("rate", rate),
                ("burst", number(burst)),
                ("total_rate", total_rate),
                ("total_burst", number(total_burst)),
                ("hold", hold.to_owned()),
                ("ordered", ordered.to_string()),
                ("halt_on_failure", halt_on_failure.to_string()),
                ("breaker.failures", number(breaker.failures)),
                ("breaker.probe_initial", time(breaker.probe_initial)),
                ("breaker.probe_max", time(breaker.probe_max)),
                ("breaker.give_up_after", time(breaker.give_up_after)),
            ];
            limits.map(|(name, value)| (format!("limits.{name}"), value)).into()
        }
        Resource::Calendar(calendar) => {
            let days = calendar.days.iter().map(|day| {
                let (kind, separator) = (
                    if day.working { "working day" } else { "holiday" },
                    if day.name.is_empty() { "" } else { ": " },
                );
                (format!("days[{}]", day.date), format!("{kind}{separator}{}", day.name))
            });
            let rules = [
                ("weekend".to_owned(), format!("{:?}", calendar.weekend)),
                ("covered_until".to_owned(), calendar.covered_until.clone()),
            ];
            days.chain(rules).collect()
        }
    }
}
