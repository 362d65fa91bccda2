//! The files through which a script reads its inputs, emits items and returns steps.
//!
//! They are in the run's marker directory, which only this user can read and which is removed with the run. The items
//! and steps files exist only if the script creates them.

use std::fs::{self, File};
use std::io;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman_domain::Item;
use raftsman_domain::workflow::limits::EMIT_BYTES_MAX;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::input_cache::{BorrowedCopy, write_inputs};
use super::withheld_inputs::{IncompleteInput, WithheldInputs};
use crate::workflow::{STEP_TEXT_BYTES_MAX, return_step_text};
use crate::{JobContext, JobError, JobResult, StepParser};

const ITEMS: &str = "RAFTSMAN_ITEMS";
const STEPS: &str = "RAFTSMAN_STEPS";
const INPUTS: &str = "RAFTSMAN_INPUTS";
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// The largest item with a byte order mark, a tab and CR LF.
const LINE_BYTES_MAX: usize = EMIT_BYTES_MAX + 6;
/// Each read or write of a file is a trip to a blocking thread, so the buffers are large.
pub(super) const BUFFER_BYTES: usize = 256 << 10;

/// The paths of one run's files.
#[derive(Debug)]
pub(super) struct WorkflowFiles {
    items: String,
    steps: String,
    inputs: String,
    borrowed_inputs: Option<BorrowedCopy>,
    withheld_inputs: Option<WithheldInputs>,
}

/// The files that a script has written. They stay readable after their directory is removed.
#[derive(Debug)]
pub(super) struct WrittenFiles {
    items: Option<File>,
    steps: Option<File>,
}

impl WorkflowFiles {
    /// Chooses the paths and, if the job is a step, writes its inputs.
    ///
    /// A cut or masked result among them fails a script that names the variable. Any other script runs, and fails afterwards
    /// if it has opened the path.
    pub(super) async fn prepare(
        directory: &str,
        context: &JobContext,
        script: &[u8],
    ) -> JobResult<WorkflowFiles> {
        let (mut inputs, mut borrowed_inputs, mut withheld_inputs) = ("/dev/null".to_owned(), None, None);
        if context.step().is_some() {
            inputs = format!("{directory}/inputs");
            match Box::pin(write_inputs(&inputs, context)).await {
                Ok(borrowed) => borrowed_inputs = borrowed,
                Err(error) => {
                    let cause: IncompleteInput =
                        error.downcast().with_context(|| format!("cannot write ${INPUTS}"))?;
                    if String::from_utf8_lossy(script).contains(INPUTS) {
                        return Err(incomplete_input_error(&cause));
                    }
                    inputs.push_str("-withheld");
                    withheld_inputs = Some(Box::pin(WithheldInputs::create(inputs.clone(), cause)).await?);
                }
            }
        }
        Ok(WorkflowFiles {
            items: format!("{directory}/items"),
            steps: format!("{directory}/steps"),
            inputs,
            borrowed_inputs,
            withheld_inputs,
        })
    }

    pub(super) fn variables(&self) -> [(String, String); 3] {
        [(ITEMS, &self.items), (STEPS, &self.steps), (INPUTS, &self.inputs)]
            .map(|(name, path)| (name.to_owned(), path.clone()))
    }

    /// Fails if the script has tried to read inputs that were withheld.
    pub(super) fn check_inputs(&self) -> JobResult {
        match self.withheld_inputs.as_ref().and_then(WithheldInputs::missed) {
            Some(cause) => Err(incomplete_input_error(cause)),
            None => Ok(()),
        }
    }

    /// Returns the inputs to the cache, and opens the files that the script has written, if there are any.
    pub(super) fn finish(self) -> JobResult<Option<WrittenFiles>> {
        if let Some(copy) = self.borrowed_inputs {
            copy.give_back(&self.inputs);
        }
        let (items, steps) = (open(&self.items, ITEMS)?, open(&self.steps, STEPS)?);
        Ok((items.is_some() || steps.is_some()).then_some(WrittenFiles { items, steps }))
    }
}

impl WrittenFiles {
    /// Passes the steps and items to the context. The steps come first, so that a syntax error sends nothing.
    pub(super) async fn send(self, context: &JobContext, parser: StepParser) -> JobResult {
        if let Some(file) = self.steps {
            let mut text = Vec::new();
            let mut file = tokio::fs::File::from_std(file).take(STEP_TEXT_BYTES_MAX as u64 + 1);
            file.read_to_end(&mut text).await.with_context(|| format!("cannot read ${STEPS}"))?;
            return_step_text(context, parser, &format!("${STEPS}"), &text).await?;
        }
        let Some(file) = self.items else { return Ok(()) };
        let mut reader = BufReader::with_capacity(BUFFER_BYTES, tokio::fs::File::from_std(file));
        let mut line = Vec::new();
        for number in 1_u64.. {
            line.clear();
            let mut limited = (&mut reader).take(LINE_BYTES_MAX as u64 + 1);
            if limited.read_until(b'\n', &mut line).await.with_context(|| format!("cannot read ${ITEMS}"))?
                == 0
            {
                break;
            }
            let place = || format!("${ITEMS}, line {number}");
            if let Some(item) = parse_item(&line).with_context(place)? {
                context.emit_raw(item).await.with_context(place)?;
            }
        }
        Ok(())
    }
}

fn incomplete_input_error(cause: &IncompleteInput) -> anyhow::Error {
    JobError::fail(format!("the script reads ${INPUTS}, but {cause}"))
}

fn open(path: &str, variable: &str) -> JobResult<Option<File>> {
    let opened = match fs::metadata(path) {
        // The second kind occurs if the temporary directory is unusable, which does not affect other scripts.
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        // Opening a named pipe would block.
        Ok(metadata) if !metadata.is_file() => {
            return Err(JobError::fail(format!("${variable} must be a regular file")));
        }
        Ok(_) | Err(_) => File::open(path),
    };
    opened.map(Some).with_context(|| format!("cannot read ${variable}"))
}

/// Parses `payload` or `key<TAB>payload`. An empty line is not an item.
fn parse_item(line: &[u8]) -> JobResult<Option<Item>> {
    if line.len() > LINE_BYTES_MAX {
        return Err(JobError::fail(format!(
            "an item may have at most {EMIT_BYTES_MAX} bytes; write one item per line"
        )));
    }
    if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
        return Err(JobError::fail("the file is in UTF-16; write it in UTF-8"));
    }
    // Every line can start with a mark, because a script may append several files.
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.is_empty() {
        return Ok(None);
    }
    let (key, payload) = match line.iter().position(|byte| *byte == b'\t') {
        Some(tab) => (&line[..tab], &line[tab + 1..]),
        None => (&line[..0], line),
    };
    let key = std::str::from_utf8(key).map_err(|_| JobError::fail("the key before the tab is not UTF-8"))?;
    Ok(Some(Item { payload: Bytes::copy_from_slice(payload), key: key.to_owned() }))
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Action;
    use raftsman_protocol::pb;

    use crate::ShellRunner;
    use crate::testing::{TestJob, TestOutcome, TestOutput, Tester};

    async fn run(job: TestJob) -> (TestOutcome, TestOutput) {
        Tester::raw(ShellRunner::script_from_payload()).run_with_output(job).await
    }

    fn script(text: &'static str) -> TestJob {
        TestJob::raw("sh", text)
    }

    #[tokio::test]
    async fn lines_become_items_without_marks_line_endings_and_empty_lines() {
        let job = script(r#"printf '\357\273\277a\r\n\r\n\nkey\tb\tc\n\td\te\nlast' > "$RAFTSMAN_ITEMS""#);
        let (outcome, output) = run(job).await;
        assert!(outcome.is_success(), "{outcome:?}");
        let items: Vec<(&str, &str)> = output
            .items
            .iter()
            .map(|item| (item.key.as_str(), std::str::from_utf8(&item.payload).unwrap()))
            .collect();
        assert_eq!(items, [("", "a"), ("key", "b\tc"), ("", "d\te"), ("", "last")]);
    }

    #[tokio::test]
    async fn steps_are_read_as_json() {
        let job = script(
            r#"echo '{"steps": [{"name": "a", "kind": "k", "each_item": true}], "on_failure": "stop"}' > "$RAFTSMAN_STEPS""#,
        );
        let (_, output) = run(job).await;
        assert_eq!(output.steps[0].fan_out, Some(pb::step::FanOut::EachItem(true)));
        assert_eq!((output.steps[0].name.as_str(), output.on_failure), ("a", pb::OnFailure::Stop));
    }

    #[tokio::test]
    async fn invalid_files_fail_the_run() {
        for (text, expected) in [
            (
                r#"{ echo a; head -c 1100000 /dev/zero; } > "$RAFTSMAN_ITEMS""#,
                "line 2: an item may have at most",
            ),
            (r#"printf '%0257d\tx\n' 0 > "$RAFTSMAN_ITEMS""#, "line 1: the key of an item has 257 bytes"),
            (r#"printf '\377\376a\000' > "$RAFTSMAN_ITEMS""#, "the file is in UTF-16"),
            (r#"mkfifo "$RAFTSMAN_ITEMS""#, "$RAFTSMAN_ITEMS must be a regular file"),
            (
                r#"echo '[{"nam": "a"}]' > "$RAFTSMAN_STEPS""#,
                "invalid steps in $RAFTSMAN_STEPS: unknown field `nam`",
            ),
        ] {
            let (outcome, _) = run(script(text)).await;
            assert!(
                outcome.action == Action::ExecuteFailed && outcome.error.contains(expected),
                "{outcome:?}"
            );
        }
    }

    #[tokio::test]
    async fn files_of_a_failed_script_are_ignored() {
        let (outcome, _) = run(script(r#"echo nonsense > "$RAFTSMAN_STEPS"; exit 3"#)).await;
        assert_eq!((outcome.action, outcome.error.as_str()), (Action::ExecuteException, "exit code 3"));
    }

    #[tokio::test]
    async fn step_reads_its_position_and_inputs_from_a_private_file() {
        let text = r#"echo "$RAFTSMAN_STEP $RAFTSMAN_SHARD_INDEX/$RAFTSMAN_SHARD_TOTAL $RAFTSMAN_ITEM_KEY"
            echo "$RAFTSMAN_INPUTS"; ls -l "$RAFTSMAN_INPUTS" | cut -c1-10; cat "$RAFTSMAN_INPUTS""#;
        let (outcome, _) =
            run(script(text).step("sum").shard(2, 5).item_key("k").input("count", "7\n")).await;
        let lines: Vec<&str> = std::str::from_utf8(&outcome.result).unwrap().lines().collect();
        assert_eq!((lines[0], lines[2]), ("sum 2/5 k", "-rw-------"));
        assert!(!std::path::Path::new(lines[1]).exists());
        let expected = serde_json::json!({
            "step": "count", "index": 0, "key": "", "state": "SUCCEEDED", "result": "7\n", "error": "",
        });
        assert_eq!(serde_json::from_str::<serde_json::Value>(lines[3]).unwrap(), expected);
        let (plain, _) = run(script(r#"echo "$RAFTSMAN_INPUTS ${RAFTSMAN_STEP-unset}""#)).await;
        assert_eq!(plain.result, "/dev/null unset\n");
    }
}
