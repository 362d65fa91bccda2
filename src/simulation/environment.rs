//! Connects the state machine simulation to the shared workloads.

use raftsman_domain::{RunId, Timestamp};
use raftsman_state_machine::schema::command::RequestKey;
use raftsman_state_machine::{Command, ReadRows};

use super::world::{SimEvent, World};
use crate::history::History;
use crate::rng::Rng;
use crate::tracker::{Ms, Tracker};
use crate::workload::{Environment, JobEvent, Workload};

impl Environment for World {
    fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    fn workload(&mut self) -> &mut Workload {
        &mut self.workload
    }

    fn history(&self) -> &History {
        &self.history
    }

    fn tracker(&self, number: usize) -> &Tracker {
        &self.trackers[number]
    }

    fn true_time(&self) -> Timestamp {
        World::true_time(self)
    }

    fn is_healing(&self) -> bool {
        self.healing
    }

    fn is_active(&self, run: RunId) -> bool {
        self.machine().tables().active_run(run).expect("memory").is_some()
    }

    fn request_key(&mut self) -> RequestKey {
        World::request_key(self)
    }

    fn schedule_call(&mut self, delay: Ms, command: Command, has_key: bool) -> u64 {
        World::schedule_call(self, delay, command, has_key)
    }

    fn schedule_job_event(&mut self, delay: Ms, tracker: usize, event: JobEvent) {
        let event = match event {
            JobEvent::Continues(job) => SimEvent::JobContinues { tracker, job },
            JobEvent::Ends { start, execution, interrupted } => {
                SimEvent::Ended { tracker, start, execution, interrupted }
            }
        };
        self.after(delay, event);
    }
}
