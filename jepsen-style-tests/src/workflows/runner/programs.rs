//! Executes a program through the SDK's checkpoint calls. A write is recorded only after it was acknowledged.

use std::time::Duration;

use raftsman::{JobContext, JobResult};
use tokio::time::sleep;

use super::StepRunner;
use crate::workflows::evidence::Event;
use crate::workflows::program::{Ending, Interruption, Program, ProtectedWork, Protection, SIGNAL};

const CURSOR: &str = "cursor";
/// The length of a snooze or wait.
const PAUSE: Duration = Duration::from_millis(50);

impl StepRunner {
    pub(super) async fn run_program(&self, context: &JobContext, program: &Program) -> JobResult {
        let cursor: usize = context.load(CURSOR).await?.unwrap_or(0);
        self.record(context, Event::Loaded(cursor));
        for (round, planned) in program.rounds.iter().enumerate() {
            let compute = || async move {
                self.record(context, Event::Computing(round));
                Ok(context.fencing_token())
            };
            let value = context.once(&format!("result-{round}"), compute).await?;
            self.record(context, Event::Stored { round, value });
            let is_new = round >= cursor;
            if is_new {
                context.save(CURSOR, round + 1).await?;
                self.record(context, Event::Saved(round + 1));
            }
            match planned.interruption {
                Some(Interruption::Exception) if is_new => anyhow::bail!("round {round} fails as planned"),
                Some(Interruption::Snooze) if is_new => return context.snooze(PAUSE).await,
                Some(Interruption::Wait) => context.wait(&format!("wait-{round}"), PAUSE).await?,
                Some(Interruption::Exception | Interruption::Snooze) | None => {}
            }
            let number = context.receive::<usize>(SIGNAL).name(format!("signal-{round}")).await?;
            self.record(context, Event::Signalled { round, number });
        }
        match program.protected {
            Some(work) => self.run_protected(context, work).await,
            None => Ok(()),
        }
    }

    async fn run_protected(&self, context: &JobContext, work: ProtectedWork) -> JobResult {
        if work.protection == Protection::Mark {
            context.at_most_once().await?;
        }
        self.record(context, Event::Protected);
        sleep(Duration::from_millis(work.ms)).await;
        let run = context.parent().map_or(context.run_id(), |parent| &parent.run_id);
        match work.ending {
            _ if !run.ends_with("/0") => Ok(()),
            Ending::Success => Ok(()),
            Ending::Exception => anyhow::bail!("the protected work fails as planned"),
            Ending::KillsTaskTracker => {
                self.record(context, Event::Dying);
                std::process::abort()
            }
        }
    }
}
