//! Compares an imported cron job with the job that the cluster already has under its task id.
//!
//! An import never changes an active job, so the report must say when a corrected file or option had no effect.

use crate::client::{JobClient, JobRef};
use crate::import::{Note, Reason};
use crate::protocol::pb;

/// Reads the job `job_id` and compares it with `wanted`. The note is only advice, so a failed read gives none.
pub(super) async fn read_difference(client: &JobClient, job_id: &str, wanted: &pb::Job) -> Option<Note> {
    cron(wanted)?;
    difference(&client.get(JobRef::Id(job_id.to_owned())).await.ok()?, wanted)
}

/// Names the main fields in which `stored` differs from `wanted`. It shows no values, because they may be credentials.
pub(super) fn difference(stored: &pb::StoredJob, wanted: &pb::Job) -> Option<Note> {
    let (spec, schedule) = (stored.spec.as_ref()?, cron(wanted)?);
    let fields = [
        ("cron.expression", cron(spec).is_none_or(|other| other.expression != schedule.expression)),
        ("cron.time_zone", cron(spec).is_some_and(|other| other.time_zone != schedule.time_zone)),
        ("kind", spec.kind != wanted.kind),
        ("payload", spec.payload != wanted.payload),
        ("params", spec.params != wanted.params),
    ];
    let names: Vec<&str> = fields.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect();
    (!names.is_empty()).then(|| {
        let message = format!(
            "the existing job differs in {} and is not changed; to update it, use --to-file and `raftsman apply`",
            names.join(", ")
        );
        Note::new(Reason::ImportedOtherwise, message)
    })
}

fn cron(job: &pb::Job) -> Option<&pb::CronSchedule> {
    match &job.schedule {
        Some(pb::job::Schedule::Cron(cron)) => Some(cron),
        _ => None,
    }
}
