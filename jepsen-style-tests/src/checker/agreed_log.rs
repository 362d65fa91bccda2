//! Merges the logs of all nodes into one. Also checks rule A1: at each index, every node applied the same
//! commands, produced the same replies and had the same digest.

use std::collections::BTreeMap;

use serde_json::Value;

use super::command::Command;
use super::evidence::Evidence;
use super::finding::Finding;
use super::reply::Reply;
use super::values::WallTime;

/// The union of the entries that the nodes exported, with every reply that any node recorded.
#[derive(Debug, Default)]
pub(crate) struct AgreedLog {
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) unreadable: Vec<String>,
    finding: Finding,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// `None` if the entry has no commands.
    pub(crate) at: Option<WallTime>,
    pub(crate) commands: Vec<LoggedCommand>,
}

/// A command in the log, with its reply if a node exported one.
#[derive(Clone, Debug)]
pub(crate) struct LoggedCommand {
    pub(crate) command: Command,
    /// `None` if no node exported the reply.
    pub(crate) reply: Option<Reply>,
}

/// The first export of a log index, and the node that produced it.
struct FirstExport<'a> {
    node: &'a str,
    term: u64,
    at: &'a str,
    commands: Vec<&'a Value>,
    replies: Vec<Option<(&'a str, &'a Value)>>,
    digest: Option<(&'a str, &'a str)>,
}

impl AgreedLog {
    pub(crate) fn merge(evidence: &Evidence) -> AgreedLog {
        let mut log = AgreedLog::default();
        let mut exported: BTreeMap<u64, FirstExport<'_>> = BTreeMap::new();
        for (node, entries) in &evidence.logs {
            for applied in entries {
                log.finding.checked(1);
                let digest = applied.digest.as_deref().filter(|digest| !digest.is_empty());
                let replies = applied.commands.iter();
                let replies: Vec<_> = replies.map(|one| Some((node.as_str(), one.reply.as_ref()?))).collect();
                let commands: Vec<_> = applied.commands.iter().map(|one| &one.command).collect();
                let Some(first) = exported.get_mut(&applied.index) else {
                    let digest = digest.map(|digest| (node.as_str(), digest));
                    let (term, at) = (applied.term, applied.at.as_str());
                    exported.insert(applied.index, FirstExport { node, term, at, commands, replies, digest });
                    continue;
                };
                let index = applied.index;
                if first.term != applied.term || first.at != applied.at || first.commands != commands {
                    log.finding.violation(format!(
                        "index {index}: {} and {node} applied different entries (terms {} and {})",
                        first.node, first.term, applied.term
                    ));
                    continue;
                }
                if first.node != node {
                    log.finding.count("entries compared between nodes", 1);
                }
                for (known, new) in first.replies.iter_mut().zip(replies) {
                    match (*known, new) {
                        (Some((first_node, known)), Some((_, new))) if known != new => log.finding.violation(
                            format!("index {index}: {first_node} replied {known}, {node} replied {new}"),
                        ),
                        (None, new) => *known = new,
                        _ => {}
                    }
                }
                match (first.digest, digest) {
                    (Some((first_node, known)), Some(new)) => {
                        if known != new {
                            log.finding.violation(format!(
                                "index {index}: digest {known} on {first_node}, {new} on {node}"
                            ));
                        }
                        if first_node != node {
                            log.finding.count("digests compared between nodes", 1);
                        }
                    }
                    (None, Some(new)) => first.digest = Some((node, new)),
                    (_, None) => {}
                }
            }
        }
        log.compare_queried_digests(evidence, &exported);
        for (index, exported) in exported {
            log.read(index, &exported);
        }
        log
    }

    /// Compares the digests that the harness queried with each other and with the digests in the log exports.
    fn compare_queried_digests(&mut self, evidence: &Evidence, exported: &BTreeMap<u64, FirstExport<'_>>) {
        let mut known: BTreeMap<u64, (&str, &str)> =
            exported.iter().filter_map(|(index, exported)| Some((*index, exported.digest?))).collect();
        for queried in &evidence.digests {
            let (first_node, digest) =
                *known.entry(queried.index).or_insert((&queried.node, &queried.digest));
            self.finding.count("digests queried", 1);
            if digest != queried.digest {
                self.finding.violation(format!(
                    "index {}: digest {digest} on {first_node}, but {} returned {}",
                    queried.index, queried.node, queried.digest
                ));
            }
        }
    }

    fn read(&mut self, index: u64, exported: &FirstExport<'_>) {
        let mut wrong = |description: String| self.unreadable.push(format!("index {index}: {description}"));
        let at: Result<WallTime, String> = exported.at.parse();
        if let (Err(why), false) = (&at, exported.commands.is_empty()) {
            wrong(why.clone());
        }
        let mut commands = Vec::with_capacity(exported.commands.len());
        for (command, reply) in exported.commands.iter().zip(&exported.replies) {
            let reply = reply.and_then(|(_, reply)| {
                Reply::deserialize_from(reply).map_err(|why| wrong(format!("{why}: {reply}"))).ok()
            });
            match serde_json::from_value(Value::clone(command)) {
                Ok(command) => commands.push(LoggedCommand { command, reply }),
                Err(why) => wrong(format!("{why}: {command}")),
            }
        }
        self.entries.insert(index, Entry { index, term: exported.term, at: at.ok(), commands });
    }

    /// Returns the ranges of indexes, starting at 1, that no node exported.
    pub(crate) fn gaps(&self) -> Vec<(u64, u64)> {
        let mut gaps = Vec::new();
        let mut next = 1;
        for &index in self.entries.keys() {
            if index > next {
                gaps.push((next, index - 1));
            }
            next = index + 1;
        }
        gaps
    }

    /// Returns all commands in log order, each with the index of its entry.
    pub(crate) fn commands(&self) -> impl Iterator<Item = (u64, &LoggedCommand)> {
        self.entries.values().flat_map(|entry| entry.commands.iter().map(|one| (entry.index, one)))
    }

    pub(crate) fn evaluate(&self, evidence: &Evidence) -> Finding {
        let mut finding = self.finding.clone();
        finding.count("indexes", self.entries.len());
        let missing = evidence.info.nodes.iter().filter(|node| !evidence.logs.contains_key(*node));
        for node in missing {
            finding.doubt(format!("{node} exported no log"));
        }
        if evidence.info.nodes.len() > 1 {
            for description in ["entries compared between nodes", "digests compared between nodes"] {
                if !finding.counts.contains_key(description) {
                    finding.doubt(format!("no {description}"));
                }
            }
        }
        for why in self.unreadable.iter().take(3) {
            finding.doubt(format!("unreadable: {why}"));
        }
        finding.count("unreadable", self.unreadable.len());
        finding
    }
}
