//! Drives one run of a command until it has ended and its remaining processes are handled.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::runtime::Handle;

use super::Background;
use super::family::names;
use super::output::Following;
use super::processes::Processes;
use crate::tasktracker::{BizLogger, JobContext};

/// How long the output may stay open after the command has ended.
const OUTPUT_PATIENCE: Duration = Duration::from_secs(1);
/// A process that exits within this time after the command does not count as a background process.
const TOGETHER: Duration = Duration::from_millis(50);

/// A running command. Dropping it kills its processes, and the execution ends only after they have exited.
#[derive(Debug)]
pub(super) struct Run {
    /// `None` after the run has ended.
    processes: Option<Processes>,
    context: JobContext,
    logger: BizLogger,
}

impl Run {
    pub(super) fn new(processes: Processes, context: JobContext) -> Run {
        let logger = context.biz_logger();
        Run { processes: Some(processes), context, logger }
    }

    /// Waits for the run to end and returns the exit status of the main process, or `None` if its supervisor
    /// was killed.
    ///
    /// # Errors
    /// Fails if the program could not be started.
    pub(super) async fn until_its_end<F: Future<Output = ()>>(
        mut self,
        mut output: Following<'_, F>,
        grace: Duration,
        background: Background,
    ) -> io::Result<Option<ExitStatus>> {
        let processes = self.processes.as_mut().expect("the run has not ended");
        let ended = async {
            tokio::select! {
                ended = processes.ended() => ended,
                () = self.context.cancelled() => Ok(None),
            }
        };
        let by_itself = output.during(ended).await?.is_some();
        let stuck = if by_itself {
            if !output.ends_within(OUTPUT_PATIENCE).await {
                close(processes, &self.logger).await;
            }
            see_off(processes, &self.logger, grace, background).await
        } else {
            output.during(processes.stop(grace)).await
        };
        if !stuck.is_empty() {
            self.logger.error(format_args!("cannot kill these processes, which keep running: {}", names(&stuck)));
        }
        output.ends_within(OUTPUT_PATIENCE).await;
        let processes = self.processes.take().expect("the run has not ended");
        let status = processes.status();
        processes.let_go();
        Ok(status)
    }
}

/// Kills the main process group if it keeps the output open, because that output would not be read.
async fn close(processes: &mut Processes, logger: &BizLogger) {
    let group = processes.group().map(|group| group.as_raw_nonzero().get());
    let mut holders = processes.left().await;
    holders.retain(|one| Some(one.group) == group);
    if !holders.is_empty() {
        processes.kill_group();
        logger.warn(format_args!(
            "killed background processes that kept the output open: {}",
            names(&holders)
        ));
    }
}

/// Leaves or stops the background processes, according to `background`. Returns those that cannot be killed.
async fn see_off(
    processes: &mut Processes,
    logger: &BizLogger,
    grace: Duration,
    background: Background,
) -> Vec<super::family::Process> {
    if processes.left().await.is_empty() {
        return Vec::new();
    }
    tokio::time::sleep(TOGETHER).await;
    let left = processes.left().await;
    if left.is_empty() {
        return Vec::new();
    }
    match background {
        Background::Stay => {
            logger.info(format_args!("left in the background: {}", names(&left)));
            Vec::new()
        }
        Background::Stop => {
            logger.info(format_args!("stopped in the background: {}", names(&left)));
            processes.stop(grace).await
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let Some(mut processes) = self.processes.take() else { return };
        processes.kill_group();
        if let Ok(runtime) = Handle::try_current() {
            let rest = runtime.spawn(async move {
                processes.stop(Duration::ZERO).await;
                processes.let_go();
            });
            self.context.ends_after(rest);
        }
    }
}
