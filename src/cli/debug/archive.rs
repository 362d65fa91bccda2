//! Builds a small tar.gz archive in memory. The format can be opened on any host.

use std::io::{self, Write as _};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::domain::Timestamp;

const BLOCK: usize = 512;
/// The top-level directory of the archive, so that unpacking it creates only one entry.
const FOLDER: &str = "raftsman-debug";

pub(super) struct Archive {
    tar: Vec<u8>,
    files: Vec<String>,
    modified_at: Timestamp,
}

impl Archive {
    pub(super) fn new(modified_at: Timestamp) -> Archive {
        Archive { tar: Vec::new(), files: Vec::new(), modified_at }
    }

    pub(super) fn add(&mut self, name: &str, content: &[u8]) {
        let path: String = format!("{FOLDER}/{name}").chars().take(99).collect();
        let mut head = [0; BLOCK];
        let mut put = |at: usize, text: &str| head[at..at + text.len()].copy_from_slice(text.as_bytes());
        put(0, &path);
        put(100, "0000600\0");
        put(108, "0000000\0");
        put(116, "0000000\0");
        put(124, &format!("{:011o}\0", content.len()));
        put(136, &format!("{:011o}\0", self.modified_at.as_millis() / 1000));
        // The tar checksum is computed with its own field set to spaces.
        put(148, "        ");
        put(156, "0");
        put(257, "ustar\x0000");
        let sum: u32 = head.iter().map(|byte| u32::from(*byte)).sum();
        head[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
        self.tar.extend_from_slice(&head);
        self.tar.extend_from_slice(content);
        self.tar.resize(self.tar.len().next_multiple_of(BLOCK), 0);
        self.files.push(name.to_owned());
    }

    pub(super) fn files(&self) -> Vec<String> {
        self.files.clone()
    }

    pub(super) fn finish(mut self) -> io::Result<Vec<u8>> {
        self.tar.resize(self.tar.len() + 2 * BLOCK, 0);
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&self.tar)?;
        packed.finish()
    }
}
