//! Writes the file `$RAFTSMAN_INPUTS`. The children of a fan-out all have the same inputs, so a TaskTracker downloads a
//! long list only once. Otherwise two consecutive fan-outs would take quadratic time.
//!
//! A script may change or remove its file, so no two running scripts share one. Each borrows a copy of the download,
//! and a copy that comes back unchanged is lent again.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::marker::RunMarker;
use super::withheld_inputs::IncompleteInput;
use super::workflow_files::BUFFER_BYTES;
use crate::{Inputs, JobContext, JobError, JobResult};

/// A list of up to this many inputs is not cached. Every execution reads as many, to learn which list it has.
const UNCACHED_INPUTS_MAX: i32 = 16;
/// The number of lists that are kept although no script is using them. It bounds the disk space.
const IDLE_LISTS_MAX: usize = 4;
/// A list is removed once no script has asked for it for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A copy is dated back by this much, so that a write changes its time even on a file system with a coarse clock.
const BACKDATING: Duration = Duration::from_secs(5);

/// The lists that one TaskTracker has downloaded, with the time of their last use. The most recently used is last.
#[derive(Debug, Default)]
pub(crate) struct InputCache(Mutex<Vec<(Instant, Arc<List>)>>);

#[derive(Debug)]
struct List {
    /// The leader's term and the id of the inputs. The term is included because a restored cluster reuses ids.
    key: (u64, String),
    /// If the TaskTracker is killed, its next process removes this directory like that of a run.
    directory: RunMarker,
    downloaded: OnceCell<()>,
    spare_copies: Mutex<Vec<Fingerprint>>,
}

/// A copy that a script is using.
#[derive(Debug)]
pub(super) struct BorrowedCopy {
    list: Arc<List>,
    fingerprint: Fingerprint,
}

/// The metadata that shows whether a file was changed, replaced or linked.
#[derive(Debug, PartialEq, Eq)]
struct Fingerprint {
    inode: u64,
    mode: u32,
    links: u64,
    bytes: u64,
    modified: SystemTime,
}

/// Creates the file `path` with the inputs of an execution.
pub(super) async fn write_inputs(path: &str, context: &JobContext) -> JobResult<Option<BorrowedCopy>> {
    let mut inputs = context.inputs();
    let Some(id) = inputs.id_if_longer_than(UNCACHED_INPUTS_MAX).await? else {
        return download(path, inputs).await.map(|()| None);
    };
    let cache = &context.link.input_cache;
    let list = cache.list((context.push.term, id), context.tasktracker());
    let original = list.original_path();
    let downloaded = tokio::select! {
        biased;
        downloaded = list.downloaded.get_or_try_init(|| download(&original, inputs)) => downloaded,
        () = context.cancelled() => return Err(JobError::Cancelled.into()),
    };
    downloaded.inspect_err(|_| cache.remove(&list))?;
    let (lender, destination) = (Arc::clone(&list), path.to_owned());
    match tokio::task::spawn_blocking(move || lender.lend(&destination)).await? {
        Ok(fingerprint) => Ok(Some(BorrowedCopy { list, fingerprint })),
        Err(error) => {
            raftsman_log::warn!(%error, "cannot copy the cached inputs; downloading them again");
            cache.remove(&list);
            download(path, context.inputs()).await.map(|()| None)
        }
    }
}

async fn download(path: &str, mut inputs: Inputs) -> JobResult {
    // An abandoned download may still be writing to an earlier file, so that file is replaced instead of truncated.
    let _ = fs::remove_file(path);
    let file = tokio::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).await?;
    let mut file = BufWriter::with_capacity(BUFFER_BYTES, file);
    while let Some(input) = inputs.next().await? {
        if input.is_cut() {
            return Err(IncompleteInput::Cut { step: input.step, index: input.index }.into());
        }
        file.write_all(input.json_line().map_err(IncompleteInput::from)?.as_bytes()).await?;
    }
    Ok(file.flush().await?)
}

impl InputCache {
    /// Returns the list with this key, which may not have been downloaded yet.
    fn list(self: &Arc<Self>, key: (u64, String), tasktracker: &str) -> Arc<List> {
        let mut lists = self.0.lock();
        let list = if let Some(position) = lists.iter().position(|(_, list)| list.key == key) {
            lists.remove(position).1
        } else {
            let directory = RunMarker::create(tasktracker);
            let list = Arc::new(List {
                key,
                directory,
                downloaded: OnceCell::new(),
                spare_copies: Mutex::default(),
            });
            tokio::spawn(expire(Arc::downgrade(self), Arc::downgrade(&list)));
            list
        };
        let excess = lists.iter().filter(|(_, list)| is_idle(list)).count().saturating_sub(IDLE_LISTS_MAX);
        lists.extract_if(.., |(_, list)| is_idle(list)).take(excess).for_each(drop);
        lists.push((Instant::now(), Arc::clone(&list)));
        list
    }

    fn remove_expired(&self, now: Instant) {
        self.0.lock().retain(|(used, list)| !is_idle(list) || now < *used + IDLE_TIMEOUT);
    }

    fn remove(&self, broken: &Arc<List>) {
        self.0.lock().retain(|(_, list)| !Arc::ptr_eq(list, broken));
    }
}

fn is_idle(list: &Arc<List>) -> bool {
    Arc::strong_count(list) == 1
}

/// Removes expired lists from the cache for as long as `watched` exists.
async fn expire(cache: Weak<InputCache>, watched: Weak<List>) {
    while watched.strong_count() > 0 {
        tokio::time::sleep(IDLE_TIMEOUT).await;
        let Some(cache) = cache.upgrade() else { return };
        cache.remove_expired(Instant::now());
    }
}

impl List {
    fn original_path(&self) -> String {
        format!("{}/inputs", self.directory.directory())
    }

    fn spare_path(&self, copy: &Fingerprint) -> String {
        format!("{}/inputs-{}", self.directory.directory(), copy.inode)
    }

    /// Moves a spare copy to `path`, or makes a new one there.
    fn lend(&self, path: &str) -> io::Result<Fingerprint> {
        let spare = self.spare_copies.lock().pop();
        if let Some(spare) = spare {
            fs::rename(self.spare_path(&spare), path)?;
            // A background process of an earlier script may have written to the file after its return.
            if Fingerprint::of(path)? == spare {
                return Ok(spare);
            }
            fs::remove_file(path)?;
        }
        fs::copy(self.original_path(), path)?;
        let copy = File::open(path)?;
        copy.set_modified(copy.metadata()?.modified()? - BACKDATING)?;
        Fingerprint::of(path)
    }
}

impl BorrowedCopy {
    /// Keeps the file at `path` for the next script, unless it was changed.
    pub(super) fn give_back(self, path: &str) {
        let is_unchanged = Fingerprint::of(path).is_ok_and(|current| current == self.fingerprint);
        if is_unchanged && fs::rename(path, self.list.spare_path(&self.fingerprint)).is_ok() {
            self.list.spare_copies.lock().push(self.fingerprint);
        }
    }
}

impl Fingerprint {
    fn of(path: &str) -> io::Result<Fingerprint> {
        let file = fs::symlink_metadata(path)?;
        let modified = file.modified()?;
        Ok(Fingerprint {
            inode: file.ino(),
            mode: file.mode(),
            links: file.nlink(),
            bytes: file.len(),
            modified,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::atomic::Ordering;

    use futures_util::future::join_all;
    use raftsman_domain::Outcome;
    use raftsman_protocol::pb;

    use super::*;
    use crate::ShellRunner;
    use crate::workflow::{InMemory, WorkflowLink};

    const INPUTS: u32 = 1500;
    const CHECKSUM: &str = r#"cksum < "$RAFTSMAN_INPUTS""#;

    fn tasktracker() -> (Arc<WorkflowLink>, Arc<InMemory>) {
        let inputs = (0..INPUTS).map(|index| pb::Input { index, ..pb::Input::default() }).collect();
        let cluster = Arc::new(InMemory { inputs, ..InMemory::default() });
        (WorkflowLink::in_memory("w1", Arc::clone(&cluster)), cluster)
    }

    async fn run(link: &Arc<WorkflowLink>, parent: &str, script: &str) -> String {
        String::from_utf8_lossy(&try_run(link, parent, script).await.unwrap()).trim().to_owned()
    }

    async fn try_run(link: &Arc<WorkflowLink>, parent: &str, script: &str) -> JobResult<bytes::Bytes> {
        let (mut context, _, _) = crate::tests::context();
        context.link = Arc::clone(link);
        Arc::make_mut(&mut context.push).parent =
            Some(pb::Parent { run_id: parent.into(), step: "load".into(), ..pb::Parent::default() });
        ShellRunner::script_from_payload().run(context, script.to_owned().into()).await
    }

    #[tokio::test]
    async fn children_of_a_step_download_their_inputs_once() {
        let (link, cluster) = tasktracker();
        let downloads = || cluster.inputs_read.load(Ordering::Relaxed) / INPUTS as usize;
        let count = r#"wc -l < "$RAFTSMAN_INPUTS""#;
        for _ in 0..3 {
            assert_eq!(join_all((0..3).map(|_| run(&link, "6.0/0", count))).await, ["1500"; 3]);
        }
        assert_eq!(downloads(), 1);
        assert!((1..=3).contains(&link.input_cache.0.lock()[0].1.spare_copies.lock().len()));
        run(&link, "6.0/1", count).await;
        assert_eq!(downloads(), 2, "a retry of the workflow has other inputs");
    }

    #[tokio::test]
    async fn script_that_changes_its_inputs_does_not_affect_the_next() {
        let (link, _) = tasktracker();
        let expected = run(&link, "6.0/0", CHECKSUM).await;
        for change in ["sort -r -o $F $F", "echo >> $F", "rm $F", "ln -sf /dev/null $F", "chmod 0 $F"] {
            run(&link, "6.0/0", &change.replace("$F", r#""$RAFTSMAN_INPUTS""#)).await;
            assert_eq!(run(&link, "6.0/0", CHECKSUM).await, expected, "after {change}");
        }
        fs::remove_dir_all(link.input_cache.0.lock()[0].1.directory.directory()).unwrap();
        assert_eq!(
            run(&link, "6.0/0", CHECKSUM).await,
            expected,
            "after a cleanup of the temporary directory"
        );
    }

    #[tokio::test]
    async fn incomplete_result_fails_only_a_script_that_reads_its_inputs() {
        let long = try_run(&tasktracker().0, "6.0/0", "seq 100000").await.unwrap();
        let masked = Outcome::mark_as_masked(b"app:****@db".to_vec());
        for (count, result, cause) in [
            (1, &masked, "held a secret and was masked"),
            (INPUTS, &masked, "held a secret and was masked"),
            (1, &long, "was cut"),
            (INPUTS, &long, "was cut"),
        ] {
            let mut inputs =
                Vec::from_iter((0..count).map(|index| pb::Input { index, ..pb::Input::default() }));
            inputs.last_mut().unwrap().result = result.clone();
            let link = WorkflowLink::in_memory("w1", Arc::new(InMemory { inputs, ..InMemory::default() }));
            assert_eq!(run(&link, "6.0/0", "echo unlocked").await, "unlocked");
            // The last two hide the variable's name, like a command that calls a file.
            for script in [
                "#!/bin/sh\ncat \"$RAFTSMAN_INPUTS\"; echo done",
                r#"grep SUCCEEDED "$(printenv RAFTSMAN_IN""PUTS)""#,
                "#!/bin/sh\nfile=$(printenv RAFTSMAN_IN''PUTS); cat $file | wc -l; cat $file; echo done",
            ] {
                let error = try_run(&link, "6.0/0", script).await.unwrap_err();
                assert!(format!("{error:#}").contains(cause), "{error:#}");
            }
        }
    }

    #[tokio::test]
    async fn idle_lists_are_limited_and_expire() {
        let cache = Arc::new(InputCache::default());
        let in_use = cache.list((0, String::new()), "w1");
        let directories: Vec<String> = (1..10)
            .map(|term| cache.list((term, String::new()), "w1").directory.directory().into())
            .collect();
        let existing = || directories.iter().filter(|directory| Path::new(directory).exists()).count();
        assert_eq!(existing(), IDLE_LISTS_MAX + 1);
        cache.remove_expired(Instant::now() + IDLE_TIMEOUT);
        assert_eq!(existing(), 0);
        assert!(Arc::ptr_eq(&in_use, &cache.list((0, String::new()), "w1")));
    }
}
