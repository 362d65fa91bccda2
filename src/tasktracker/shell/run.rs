//! Drives one run of a command until it has ended and its remaining processes are handled.

use std::io;
use std::time::Duration;

use tokio::runtime::Handle;

use super::Background;
use super::output::OutputReader;
use super::process_tree::{Detail, Process, describe_processes};
use super::spawn::Processes;
use crate::{BizLogger, JobContext, StopCause};

/// How long the output may stay open after the command has ended.
const OUTPUT_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A process that exits within this time after the command does not count as a background process.
const BACKGROUND_SETTLE_TIME: Duration = Duration::from_millis(50);

/// A running command. Dropping it kills its processes, and the execution ends only after they have exited.
#[derive(Debug)]
pub(super) struct CommandRun {
    /// `None` after the run has ended.
    processes: Option<Processes>,
    context: JobContext,
    logger: BizLogger,
    detail: Detail,
    /// The background processes that were killed after the command had ended.
    killed_background: Vec<Process>,
}

impl CommandRun {
    pub(super) fn new(processes: Processes, context: JobContext) -> CommandRun {
        let logger = context.biz_logger();
        let detail = if context.push.secret_payload() { Detail::Program } else { Detail::CommandLine };
        CommandRun { processes: Some(processes), context, logger, detail, killed_background: Vec::new() }
    }

    pub(super) fn killed_background(&self) -> &[Process] {
        &self.killed_background
    }

    /// Waits for the run to end and returns its processes, which the caller must release.
    ///
    /// # Errors
    /// Fails if the program could not be started.
    pub(super) async fn wait<F: Future<Output = ()>>(
        &mut self,
        output: &mut OutputReader<'_, F>,
        grace: Duration,
        background: Background,
    ) -> io::Result<Processes> {
        let processes = self.processes.as_mut().expect("the run has not ended");
        let stop_is_due = async {
            self.context.stop.requested().await;
            self.context.checkpoints().delay_stop().await;
            self.context.stop.mark_seen();
        };
        let ended = async {
            tokio::select! {
                biased;
                ended = processes.wait_for_main() => ended,
                () = stop_is_due => Ok(None),
            }
        };
        let stuck = if let Some(status) = output.during(ended).await? {
            // A program that ends early on SIGTERM may exit with 0, although it has done only a part of its work.
            if processes.was_terminated() {
                self.context.stop.request_stop_within(StopCause::Draining, grace);
                self.context.stop.mark_seen();
            }
            if self.context.stop.checkpoints.is_used() {
                self.context.checkpoints().end_waits();
            }
            if !status.success() {
                output.during(self.context.checkpoints().settle()).await;
            }
            if !output.closes_within(OUTPUT_CLOSE_TIMEOUT).await {
                self.killed_background = kill_output_holders(processes, &self.logger, self.detail).await;
            }
            let remaining = background_processes(processes).await;
            match background {
                _ if remaining.is_empty() => Vec::new(),
                Background::Stay => {
                    self.logger.info(format_args!(
                        "left in the background: {}",
                        describe_processes(&remaining, self.detail)
                    ));
                    Vec::new()
                }
                Background::Stop => {
                    self.logger.warn(format_args!(
                        "stopped in the background: {}",
                        describe_processes(&remaining, self.detail)
                    ));
                    self.killed_background.extend(remaining);
                    processes.stop(grace).await
                }
            }
        } else {
            output.during(processes.stop(grace)).await
        };
        Ok(self.end(&stuck, output).await)
    }

    /// Kills all processes without a grace period, so that no further line or signal handler of the script runs.
    pub(super) async fn kill<F: Future<Output = ()>>(mut self, output: &mut OutputReader<'_, F>) {
        let processes = self.processes.as_mut().expect("the run has not ended");
        processes.kill_group();
        let stuck = output.during(processes.stop(Duration::ZERO)).await;
        self.end(&stuck, output).await.release();
    }

    async fn end<F: Future<Output = ()>>(
        &mut self,
        stuck: &[Process],
        output: &mut OutputReader<'_, F>,
    ) -> Processes {
        if !stuck.is_empty() {
            self.logger.error(format_args!(
                "cannot kill these processes, which keep running: {}",
                describe_processes(stuck, self.detail)
            ));
        }
        output.closes_within(OUTPUT_CLOSE_TIMEOUT).await;
        self.processes.take().expect("the run has not ended")
    }
}

/// Kills the main process group if it keeps the output open, because that output would not be read. Returns the killed processes.
async fn kill_output_holders(processes: &mut Processes, logger: &BizLogger, detail: Detail) -> Vec<Process> {
    let group = processes.group().map(|group| group.as_raw_nonzero().get());
    let mut holders = processes.remaining().await;
    holders.retain(|process| Some(process.group) == group);
    if !holders.is_empty() {
        processes.kill_group();
        logger.warn(format_args!(
            "killed background processes that kept the output open: {}",
            describe_processes(&holders, detail)
        ));
    }
    holders
}

async fn background_processes(processes: &mut Processes) -> Vec<Process> {
    if processes.remaining().await.is_empty() {
        return Vec::new();
    }
    tokio::time::sleep(BACKGROUND_SETTLE_TIME).await;
    processes.remaining().await
}

impl Drop for CommandRun {
    fn drop(&mut self) {
        let Some(mut processes) = self.processes.take() else { return };
        processes.kill_group();
        if let Ok(runtime) = Handle::try_current() {
            let cleanup = runtime.spawn(async move {
                processes.stop(Duration::ZERO).await;
                processes.release();
            });
            self.context.add_cleanup_task(cleanup);
        }
    }
}
