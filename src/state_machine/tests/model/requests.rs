//! Models idempotency: a retried request gets the response to its first attempt.

use super::{Model, minute};
use crate::schema::command::{Fingerprint, RequestKey};
use crate::schema::limits::CLIENT_WINDOW;
use crate::schema::reply::{Rejection, Reply};

impl Model {
    pub(super) fn deduplicate(
        &mut self,
        request: &RequestKey,
        run: impl FnOnce(&mut Model) -> Reply,
    ) -> Reply {
        match request {
            RequestKey::None => run(self),
            RequestKey::Id { id, fingerprint } => {
                if let Some((_, first)) = self.requests.get(id) {
                    let first = first.clone();
                    return self.replay(first, *fingerprint);
                }
                let response = run(self);
                self.requests.insert(id.clone(), (self.now, (*fingerprint, response.clone())));
                response
            }
            RequestKey::Session { client, sequence, fingerprint } => {
                let Some(known) = self.clients.get(client) else {
                    return Reply::Rejected(Rejection::UnknownClient(*client));
                };
                if let Some(first) = known.responses.get(sequence) {
                    let first = first.clone();
                    return self.replay(first, *fingerprint);
                }
                if known.high >= CLIENT_WINDOW && *sequence <= known.high - CLIENT_WINDOW {
                    self.coverage("request too old");
                    return Reply::Rejected(Rejection::RequestTooOld {
                        client: *client,
                        sequence: *sequence,
                    });
                }
                let response = run(self);
                let now = self.now;
                let known = self.clients.get_mut(client).expect("the client session was looked up above");
                known.responses.insert(*sequence, (*fingerprint, response.clone()));
                (known.high, known.used) = (known.high.max(*sequence), minute(now));
                let high = known.high;
                known
                    .responses
                    .retain(|sequence, _| high < CLIENT_WINDOW || *sequence > high - CLIENT_WINDOW);
                response
            }
        }
    }

    fn replay(
        &mut self,
        (stored_fingerprint, first): (Fingerprint, Reply),
        fingerprint: Fingerprint,
    ) -> Reply {
        if stored_fingerprint != fingerprint {
            self.coverage("another request under the same key");
            return Reply::Rejected(Rejection::RequestMismatch);
        }
        self.coverage("duplicate request");
        Reply::Duplicate(Box::new(first))
    }
}
