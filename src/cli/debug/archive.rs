//! Builds a small tar.gz archive in memory. The format can be opened on any host.

use std::io;

use flate2::Compression;
use flate2::write::GzEncoder;
use raftsman_domain::Timestamp;

/// The top-level directory of the archive, so that unpacking it creates only one entry.
const FOLDER: &str = "raftsman-debug";

pub(super) struct Archive {
    /// The name and content of each file.
    files: Vec<(String, Vec<u8>)>,
    modified_at: Timestamp,
}

impl Archive {
    pub(super) fn new(modified_at: Timestamp) -> Archive {
        Archive { files: Vec::new(), modified_at }
    }

    pub(super) fn add(&mut self, name: &str, content: &[u8]) {
        self.files.push((name.to_owned(), content.to_vec()));
    }

    pub(super) fn files(&self) -> Vec<String> {
        self.files.iter().map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (name, content) in &self.files {
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(tar::EntryType::Regular);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_size(content.len() as u64);
            header.set_mtime(self.modified_at.as_millis() / 1000);
            builder.append_data(&mut header, format!("{FOLDER}/{name}"), content.as_slice())?;
        }
        builder.into_inner()?.finish()
    }
}
