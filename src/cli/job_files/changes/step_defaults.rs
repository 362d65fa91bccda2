//! Keeps a workflow from running again only because `defaults` reach its steps.
//!
//! Releases before 0.2.0 stored such a workflow without them. To the cluster, the same file would now edit every step.

use raftsman_protocol::pb::{self, ApplyOutcome};

use crate::common::failure::Failure;
use crate::job_files::cluster::Cluster;
use crate::job_files::plan::{self, Step};

/// What a file's defaults do not change.
#[derive(Default)]
pub(super) struct Kept {
    pub(super) notes: Vec<String>,
    pub(super) conflicts: Vec<String>,
}

/// Plans each changed workflow without the defaults too, and keeps that form if it is what has run.
pub(super) async fn keep_started_workflows(
    cluster: &impl Cluster,
    steps: &mut [Step<'_>],
    template: &pb::ApplyJobsRequest,
) -> Result<Kept, Failure> {
    let (mut changed, mut earlier, mut kept) = (Vec::new(), Vec::new(), Kept::default());
    for step in steps.iter_mut().filter(|step| step.has_new_work()) {
        let Some(job) = &step.definition.without_step_defaults else { continue };
        let mut other = step.clone();
        other.request.job.get_or_insert_default().steps.clone_from(&job.steps);
        earlier.push(other);
        changed.push(step);
    }
    plan::dry_run(cluster, &mut earlier, template).await?;
    for (step, earlier) in changed.into_iter().zip(earlier) {
        let place = step.definition.place_of("");
        let mut items = step.result.plan.iter().flat_map(|plan| &plan.items);
        let is_one_shot =
            matches!(step.definition.job.schedule, None | Some(pb::job::Schedule::TriggerTime(_)))
                && !step.definition.job.on_demand();
        let has_started = is_one_shot && items.any(|item| item.effect() == pb::PlanEffect::Keep);
        if earlier.has_ended() || earlier.result.outcome() == ApplyOutcome::Unchanged && has_started {
            kept.notes.push(format!(
                "{place}: the workflow has started without `defaults` in its steps, and stays so"
            ));
            *step = earlier;
        } else if is_one_shot
            && step.result.outcome() == ApplyOutcome::Created
            && !step.result.joined
            && earlier.result.outcome() != ApplyOutcome::Created
            && !step.request.allow_repeat
        {
            kept.conflicts.push(format!(
                "{place}: the workflow ran without `defaults` in its steps, and would repeat its successful steps with \
                 them; write `shell: null`, `env: null` and `dir: null` on the workflow, or confirm with --allow-repeat"
            ));
        }
    }
    Ok(kept)
}
