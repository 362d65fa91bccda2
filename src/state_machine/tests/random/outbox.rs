//! Generates the commands of two outboxes, whose few rows are read, confirmed and restored again and again.

use super::{Mix, Setup, Simulation, run_seeds};
use crate::schema::command::{Command, RequestKey, Submit};
use crate::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_outboxes() {
    let required = [
        ("new outbox row", 500),
        ("outbox row read again", 200),
        ("deleted outbox row came back", 100),
        ("outbox row rejected", 10),
        ("outbox rows expired", 30),
    ];
    run_seeds(|_| Setup::newest(Mix::Outboxes), &required);
}

impl Simulation {
    pub(super) fn outbox_commands(&mut self) -> Vec<Command> {
        if self.rng.one_in(2) {
            let rows = (0..self.rng.below(20)).map(|_| self.outbox_row()).collect();
            return vec![Command::ConfirmOutbox(ConfirmOutbox { rows })];
        }
        let Command::Submit(Submit { jobs, .. }) = self.submit() else { unreachable!("it is a submit") };
        let rows = jobs.iter().map(|_| self.outbox_row()).collect();
        let outbox = self.rng.choose(&["shop", "bank"]).parse().unwrap();
        let outbox = Some(Box::new(OutboxRows { outbox, rows }));
        vec![Command::Submit(Submit { outbox, ..Submit::new(RequestKey::None, jobs) }), self.dispatch()]
    }

    fn outbox_row(&mut self) -> OutboxRowId {
        OutboxRowId { sequence: self.rng.below(20), random: [self.rng.choose(&[0, 255]); 16] }
    }
}
