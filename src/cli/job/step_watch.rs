//! Follows the steps of a run: it redraws the tree on a terminal, and otherwise prints what changed.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json;
use super::super::common::output::{Format, Output, Shape, print_stderr, printable, write_raw};
use super::step_tree::{Line, Selection, StepTree};

/// The pause between two reads of the tree.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many reads in a row may find the cluster unavailable. Each one retries for `--request-timeout`, so by default
/// a watch outlasts an outage of about a minute.
const FAILED_READS_MAX: u32 = 6;

/// Shows the steps of a job or run until the run ends, and fails unless it succeeded.
pub(super) async fn watch(
    client: &JobClient,
    global: &GlobalOptions,
    id: &str,
    selection: Selection,
) -> CommandResult {
    let output = global.output();
    let is_table = matches!(output.format, Format::Table | Format::Wide);
    let screen = new_screen(ProgressDrawTarget::stdout()).filter(|_| is_table);
    let (mut id, mut changes, mut failed_reads) = (id.to_owned(), Changes::default(), 0);
    loop {
        match StepTree::read(client, &id, selection).await {
            Ok(tree) => {
                failed_reads = 0;
                // A periodic job stands for its newest run, which must not change during the watch.
                if let Some(run) = &tree.root.run {
                    id.clone_from(&run.run_id);
                }
                let outcome = outcome(client, &id, &tree).await?;
                match &screen {
                    Some(screen) if outcome.is_some() => {
                        screen.finish_and_clear();
                        write_raw(tree.table(output).as_bytes())?;
                        print_stderr(tree.summary());
                    }
                    Some(screen) => screen.set_message(tree.table(output) + &tree.summary()),
                    None => changes.print(&tree, output)?,
                }
                if let Some(outcome) = outcome {
                    return outcome;
                }
            }
            Err(error) if !is_unavailable(&error) => return Err(error.into()),
            Err(error) => {
                failed_reads += 1;
                let problem = printable(&format!("{id} could not be queried: {error}"));
                if failed_reads == FAILED_READS_MAX {
                    let again = global.suggested_command(format_args!("job steps {id} --watch"));
                    return Err(Failure::StillPending(format!(
                        "{problem}\n  Continue watching with `{again}`"
                    )));
                }
                match &screen {
                    Some(screen) => screen.set_message(format!("{problem}; trying again")),
                    None => print_stderr(format_args!("{problem}; trying again")),
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Draws the steps of a job or run on stderr until the future is dropped, which erases them. Returns if stderr is
/// not a terminal or there are no steps to show.
pub(super) async fn show_progress(client: &JobClient, id: &str) {
    let Some(screen) = new_screen(ProgressDrawTarget::stderr()) else { return };
    loop {
        // A short job ends during the first pause and costs no request.
        tokio::time::sleep(POLL_INTERVAL).await;
        match StepTree::read(client, id, Selection::All).await {
            Ok(tree) if !tree.lines.is_empty() => {
                screen.set_message(
                    tree.table(Output { format: Format::Table, headers: true }) + &tree.summary(),
                );
            }
            Err(error) if is_unavailable(&error) => {}
            // The wait itself reports errors.
            Ok(_) | Err(_) => return,
        }
    }
}

/// Returns an area whose text is replaced in place, or `None` if `target` is not a terminal.
fn new_screen(target: ProgressDrawTarget) -> Option<ProgressBar> {
    let style = ProgressStyle::with_template("{msg}").expect("the template is valid");
    (!target.is_hidden()).then(|| ProgressBar::with_draw_target(None, target).with_style(style))
}

fn is_unavailable(error: &ClientError) -> bool {
    error.reason().is_some_and(|reason| reason.exit_code() == 4)
}

/// Returns the result of the command once the run has ended, or once the job has ended without a run.
async fn outcome(client: &JobClient, id: &str, tree: &StepTree) -> Result<Option<CommandResult>, Failure> {
    use pb::RunState::{Cancelled, Dead, Failed, Skipped, Succeeded};
    let has_failed = match tree.root.run.as_ref().map(pb::Run::state) {
        Some(Succeeded) => return Ok(Some(Ok(()))),
        Some(state) => matches!(state, Failed | Dead | Skipped | Cancelled),
        None => match client.get(id).await {
            // A run may have started and ended since the tree was read. The next read then finds it.
            Ok(job) => matches!(job.state(), pb::JobState::Cancelled | pb::JobState::Skipped),
            Err(error) if is_unavailable(&error) => false,
            Err(error) => return Err(error.into()),
        },
    };
    Ok(has_failed.then_some(Err(Failure::Unsuccessful)))
}

/// What has been printed to a file or a pipe.
#[derive(Debug, Default)]
struct Changes {
    /// The last text of each line, by its path.
    lines: BTreeMap<String, String>,
    summary: String,
}

impl Changes {
    fn print(&mut self, tree: &StepTree, output: Output) -> io::Result<()> {
        let changed: Vec<(&Line, String)> =
            tree.lines.iter().filter_map(|line| Some((line, self.update(line)?))).collect();
        let summary = tree.summary();
        let is_new_summary = summary != self.summary;
        let time = json::time(tree.now());
        let text: String = match output.format {
            Format::Table | Format::Wide => {
                changed.iter().map(|(_, text)| format!("{time}  {text}\n")).collect()
            }
            Format::Id => changed.iter().map(|(line, _)| format!("{}\n", line.path)).collect(),
            Format::Json | Format::Jsonl if changed.is_empty() && !is_new_summary => String::new(),
            Format::Json | Format::Jsonl => {
                Output { format: Format::Jsonl, ..output }.render(Shape::One, &[], &[tree.json_row()])
            }
        };
        write_raw(text.as_bytes())?;
        if is_new_summary {
            print_stderr(&summary);
            self.summary = summary;
        }
        Ok(())
    }

    /// Returns the text of `line` if it has changed. The text has no duration, because that changes with every read.
    fn update(&mut self, line: &Line) -> Option<String> {
        let parts = [line.path.as_str(), line.state, line.progress.as_str(), line.detail.as_str()];
        let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        let text = printable(&parts.join("  "));
        let previous = self.lines.insert(line.path.clone(), text.clone());
        (previous.as_ref() != Some(&text)).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_printed_again_only_after_it_changes() {
        let mut line = Line { path: "settle".into(), state: "RUNNING", ..Line::default() };
        let mut changes = Changes::default();
        assert_eq!(changes.update(&line).as_deref(), Some("settle  RUNNING"));
        line.duration = "2.5s".into();
        assert_eq!(changes.update(&line), None);
        line.detail = "a\u{7}\nb".into();
        assert_eq!(changes.update(&line).as_deref(), Some(r"settle  RUNNING  a\u{7} b"));
    }
}
