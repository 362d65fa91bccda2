//! `node.json`: the node's identity, its format, the recoveries that it knows of, and whether it is under repair.
//!
//! No other node can restore it, so it has a checksum and a second copy. Older releases ignore both. They write the file without
//! a checksum, and such a file is accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use raftsman_state_machine::schema::level::{FIRST, NEWEST};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::data_dir::DataDirError;
use super::files;
use super::types::NodeId;

pub(super) const NAME: &str = "node.json";
pub(super) const COPY: &str = "node.copy";
const CHECKSUM: &str = "checksum";
/// Added to the stored format during a repair. Older releases then reject the directory, instead of voting with an empty log.
const REPAIR_FORMAT_OFFSET: u32 = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeFile {
    pub(super) format: u32,
    /// A string, like all ids in JSON.
    pub(super) node_id: String,
    pub(super) cluster_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) repair: Option<Repair>,
    #[serde(default, skip_serializing_if = "Predecessors::is_empty")]
    pub(super) predecessors: Predecessors,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) successor: Option<Successor>,
}

/// The clusters from which the node's cluster was recovered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predecessors {
    /// The oldest comes first.
    pub cluster_ids: Vec<String>,
    /// The peer addresses of the members that were left behind.
    pub former_members: BTreeSet<String>,
}

impl Predecessors {
    pub fn is_empty(&self) -> bool {
        self.cluster_ids.is_empty()
    }
}

/// A cluster that was recovered from the node's cluster, and because of which the node has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    pub cluster_id: String,
    /// The name of the former member that belongs to it.
    pub node: String,
    /// Whether an operator has decided that the node serves nevertheless.
    pub is_overruled: bool,
}

/// A pending repair. The node may have lost synced entries, its term or its vote, and no leader has restored
/// them yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {
    /// The damage that was found.
    pub reason: String,
    /// The highest term in which the node may have voted; `None` if the record of that is lost too.
    pub term: Option<u64>,
}

impl NodeFile {
    /// Reads the file. Returns `None` if it does not exist.
    pub(super) fn read(path: &Path) -> Result<Option<NodeFile>, DataDirError> {
        match fs::read(path) {
            Ok(bytes) => NodeFile::decode(&bytes).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(DataDirError::Io { path: path.to_owned(), error }),
        }
    }

    /// Writes both copies into `dir`. `node.json` comes last, so a crash in between changes nothing.
    pub(super) fn write(&self, dir: &Path) -> Result<(), DataDirError> {
        self.write_as(&dir.join(COPY))?;
        self.write_as(&dir.join(NAME))
    }

    fn write_as(&self, path: &Path) -> Result<(), DataDirError> {
        let written = self.encode().and_then(|text| files::replace_file(path, text.as_bytes()));
        written.map_err(|error| DataDirError::Io { path: path.to_owned(), error })
    }

    fn encode(&self) -> io::Result<String> {
        let offset = if self.repair.is_some() { REPAIR_FORMAT_OFFSET } else { 0 };
        let stored = serde_json::to_value(NodeFile { format: self.format + offset, ..self.clone() })?;
        let mut fields: BTreeMap<String, Value> = serde_json::from_value(stored)?;
        fields.insert(CHECKSUM.into(), checksum(&fields));
        Ok(serde_json::to_string_pretty(&fields)? + "\n")
    }

    fn decode(bytes: &[u8]) -> Result<NodeFile, DataDirError> {
        let unreadable = |error: serde_json::Error| DataDirError::Unreadable(error.to_string());
        let mut fields: BTreeMap<String, Value> = serde_json::from_slice(bytes).map_err(unreadable)?;
        let is_intact = fields.remove(CHECKSUM).is_none_or(|stored| stored == checksum(&fields));
        // Check the format first, because a newer format may have different fields.
        let format = fields.get("format").and_then(Value::as_u64);
        let format = match format.and_then(|format| u32::try_from(format).ok()) {
            Some(format) if format > REPAIR_FORMAT_OFFSET => format - REPAIR_FORMAT_OFFSET,
            Some(format) if format >= FIRST => format,
            Some(_) | None => {
                return Err(DataDirError::Unreadable("the format is missing or unknown".into()));
            }
        };
        if format > NEWEST {
            return Err(DataDirError::NewerFormat { actual: format });
        }
        if !is_intact {
            return Err(DataDirError::Unreadable("checksum mismatch".into()));
        }
        let node: NodeFile = serde_json::from_slice(bytes).map_err(unreadable)?;
        match node.node_id.parse::<NodeId>() {
            Ok(_) => Ok(NodeFile { format, ..node }),
            Err(error) => Err(DataDirError::Unreadable(format!("node_id: {error}"))),
        }
    }
}

/// Computes the checksum of all other fields, including those that a later release adds.
fn checksum(fields: &BTreeMap<String, Value>) -> Value {
    let text: String = fields.iter().map(|(name, value)| format!("{name}={value};")).collect();
    format!("{:08x}", crc32fast::hash(text.as_bytes())).into()
}
