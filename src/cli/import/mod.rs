//! `raftsman import`: imports jobs from other schedulers.

mod carry_out;
mod deleted;
mod dkron;
mod file;
mod lts;
mod preview;
mod report;
mod xxl_job;

use clap::Subcommand;

use super::Global;
use super::failure::Outcome;

/// Import jobs from another scheduler
#[derive(Debug, clap::Args)]
pub(super) struct ImportCommand {
    #[command(subcommand)]
    from: From,
}

#[derive(Debug, Subcommand)]
enum From {
    Lts(Box<lts::Import>),
    XxlJob(Box<xxl_job::Import>),
    Dkron(Box<dkron::Import>),
}

impl ImportCommand {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        match self.from {
            From::Lts(import) => import.run(global).await,
            From::XxlJob(import) => import.run(global).await,
            From::Dkron(import) => import.run(global).await,
        }
    }
}
