//! Makes the jobs of a plan at most once. A job or step with retries was already allowed to start again in the old
//! scheduler, so it keeps them, and its row gets a note.

use raftsman_protocol::pb;

use crate::{Disposition, Note, Plan, Reason};

impl Plan {
    /// Sets `at_most_once` on every job and step that has no retries.
    pub fn make_at_most_once(&mut self) {
        for entry in &mut self.entries {
            if let Disposition::Import(imported) = &mut entry.disposition {
                entry.notes.extend(mark(&mut imported.job));
            }
        }
    }
}

/// Imported workflows have no nested steps.
fn mark(job: &mut pb::Job) -> Vec<Note> {
    if has_retries(job.retry) {
        return vec![retries_kept("the job")];
    }
    if !job.steps.iter().any(|step| has_retries(step.retry)) {
        job.at_most_once = Some(true);
        return Vec::new();
    }
    // Every step would inherit the workflow's option, so it is set on single steps.
    let mut notes = Vec::new();
    for step in &mut job.steps {
        if has_retries(step.retry) {
            notes.push(retries_kept(&format!("step {}", step.name)));
        } else {
            step.at_most_once = Some(true);
        }
    }
    notes
}

fn has_retries(retry: Option<pb::RetryPolicy>) -> bool {
    retry.is_some_and(|retry| retry.retries_max != 0)
}

fn retries_kept(subject: &str) -> Note {
    let message = format!(
        "{subject} keeps its retries and can start again; to prevent that, remove them and set at_most_once"
    );
    Note::new(Reason::NotAtMostOnce, message)
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Timestamp;

    use super::*;
    use crate::dkron;

    #[test]
    fn only_jobs_and_steps_without_retries_become_at_most_once() {
        let text = r#"{"name":"plain","schedule":"@every 1h","executor":"x"}
                      {"name":"retried","schedule":"@every 1h","executor":"x","retries":2}
                      {"name":"parent","schedule":"@every 1h","executor":"x"}
                      {"name":"child","parent_job":"parent","executor":"x","retries":1}"#;
        let files: [dkron::FileJobs; 1] = [("jobs.json".into(), dkron::read(text).unwrap())];
        let now = Timestamp::from_millis(1_800_000_000_000);
        let mut plan = dkron::plan_workflows(&files, &dkron::Options::default(), now).plan;
        plan.make_at_most_once();
        let mut found = Vec::new();
        for entry in &plan.entries {
            let Disposition::Import(imported) = &entry.disposition else { continue };
            raftsman_protocol::parse_job(imported.job.clone(), now).unwrap();
            let steps: Vec<bool> = imported.job.steps.iter().map(pb::Step::at_most_once).collect();
            let notes = entry.notes.iter().filter(|note| note.reason == Reason::NotAtMostOnce);
            found.push((imported.job.at_most_once(), steps, notes.count()));
        }
        assert_eq!(found, [(true, vec![], 0), (false, vec![], 1), (false, vec![true, false], 1)]);
    }
}
