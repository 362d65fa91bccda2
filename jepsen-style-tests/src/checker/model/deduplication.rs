//! Models request deduplication: a repeated request gets its original reply. A client session retains a
//! window of replies. Request ids that the caller chose are retained for a day, which is longer than any
//! test.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use crate::checker::command::{Command, Request};
use crate::checker::reply::Reply;
use crate::checker::values::Id;

const CLIENT_WINDOW: u64 = 1024;

/// The kind of a request's command, and its original reply.
type CachedReply = (Discriminant<Command>, Reply);

#[derive(Debug, Default)]
pub(super) struct Requests {
    clients: BTreeMap<Id, Client>,
    ids: BTreeMap<String, CachedReply>,
}

#[derive(Debug, Default)]
struct Client {
    highest: u64,
    results: BTreeMap<u64, CachedReply>,
}

impl Requests {
    pub(super) fn open(&mut self, client: Id) {
        self.clients.insert(client, Client::default());
    }

    /// Returns the reply to a duplicate or invalid request, or `None` if the command must be applied.
    pub(super) fn cached_reply(&self, command: &Command) -> Option<Reply> {
        let cached = match command.request()? {
            Request::Id { id } => self.ids.get(id)?,
            Request::Session { client, sequence } => {
                let Some(client) = self.clients.get(client) else {
                    return Some(Reply::refused("unknown_client"));
                };
                if client.highest.checked_sub(CLIENT_WINDOW).is_some_and(|oldest| *sequence <= oldest) {
                    return Some(Reply::refused("request_too_old"));
                }
                client.results.get(sequence)?
            }
        };
        let (kind, reply) = cached;
        let same = *kind == discriminant(command);
        Some(if same { reply.clone() } else { Reply::refused("request_mismatch") })
    }

    pub(super) fn remember(&mut self, command: &Command, reply: &Reply) {
        let cached = (discriminant(command), reply.clone());
        match command.request() {
            None => {}
            Some(Request::Id { id }) => {
                self.ids.insert(id.clone(), cached);
            }
            Some(Request::Session { client, sequence }) => {
                let client = self.clients.entry(*client).or_default();
                client.results.insert(*sequence, cached);
                client.highest = client.highest.max(*sequence);
                let oldest = client.highest.saturating_sub(CLIENT_WINDOW - 1);
                client.results = client.results.split_off(&oldest);
            }
        }
    }
}
