//! Generates pauses with ends, pauses of all groups and silences of all alarms.

use raftsman_domain::Timestamp;

use super::{Mix, Setup, Simulation, group, run_seeds};
use crate::schema::command::{Command, JobRef, PauseQueue, ResumeQueue, Suspend};
use crate::schema::pause::{ClusterPause, PauseCluster, ResumeCluster};

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_pauses() {
    let required = [
        ("suspension ended", 50),
        ("suspension lengthened", 10),
        ("pause of a group ended", 50),
        ("pause of all groups ended", 30),
        ("silence of all alarms ended", 30),
    ];
    run_seeds(|_| Setup::newest(Mix::Pauses), &required);
}

impl Simulation {
    pub(super) fn pause_commands(&mut self) -> Vec<Command> {
        let (by, reason) = ("ann".to_owned(), "why".to_owned());
        let end = Timestamp::from_millis(self.at + self.rng.choose(&[0, 1, 500, 3_000, 20_000]));
        let until = (!self.rng.one_in(6)).then_some(end);
        let scope = self.rng.choose(&ClusterPause::ALL);
        let command = match self.rng.below(12) {
            0 | 1 => {
                let pause = PauseQueue { node_group: group(&mut self.rng), by, reason, until: None };
                Command::PauseQueue(PauseQueue { until: Some(end), ..pause })
            }
            2 => Command::ResumeQueue(ResumeQueue { node_group: group(&mut self.rng) }),
            3 | 4 => Command::PauseCluster(PauseCluster { scope, by, reason, until }),
            5 => Command::ResumeCluster(ResumeCluster { scope, by }),
            _ => {
                let mut operation = self.on_job();
                let active = self.model.jobs.iter().filter(|(_, job)| job.is_active()).map(|(id, _)| *id);
                let jobs = match self.rng.one_in(3) {
                    true => Vec::from_iter(self.model.pauses.jobs.keys().copied()),
                    false => Vec::from_iter(active),
                };
                operation.job = self.rng.pick(&jobs).map_or(operation.job, JobRef::Id);
                Command::Suspend(Suspend { operation, by, until })
            }
        };
        vec![command, self.dispatch()]
    }
}
