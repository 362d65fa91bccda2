//! Reads an outbox's URL, and notices when its file or the CA file that it names changes.

use std::path::Path;
use std::time::{Duration, SystemTime};

use raftsman_jobtracker::OutboxSource;
use raftsman_platform::input_file;

use crate::database::Database;
use crate::table::DatabaseError;

/// Reading two small files at this interval costs nothing, and works on every file system.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The result of reading a source.
pub(crate) struct Reading {
    pub(crate) database: Result<Database, DatabaseError>,
    pub(crate) files: Files,
}

/// The contents and the modification time of each file that a connection depends on.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Files(Vec<(Option<Vec<u8>>, Option<SystemTime>)>);

impl Files {
    fn add(&mut self, path: &Path) {
        let modified = path.metadata().and_then(|metadata| metadata.modified());
        self.0.push((input_file::read_small(path).ok(), modified.ok()));
    }
}

pub(crate) async fn read(source: &OutboxSource) -> Reading {
    let source = source.clone();
    let reading = tokio::task::spawn_blocking(move || {
        // Each file is noted before it is used, so a change in between causes one more connection and is never missed.
        let mut files = Files::default();
        let database = match &source {
            OutboxSource::Development(url) => Database::from_url(url.reveal()),
            OutboxSource::File(path) => {
                files.add(path);
                Database::from_file(path)
            }
        };
        if let Some(path) = database.as_ref().ok().and_then(Database::ca_file) {
            files.add(path);
        }
        Reading { database, files }
    });
    let failed = |error| Reading { database: Err(DatabaseError::of(&error)), files: Files::default() };
    reading.await.unwrap_or_else(failed)
}

/// Returns after this time, or as soon as the files differ.
pub(crate) async fn wait_for_change(source: &OutboxSource, files: &Files, time_max: Duration) {
    let changed = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if read(source).await.files != *files {
                return;
            }
        }
    };
    let _unchanged = tokio::time::timeout(time_max, changed).await;
}
