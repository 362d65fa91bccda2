//! The stored form of a gate's limits.
//!
//! The breaker was added after their positional format was fixed. It therefore shares the tag of the last field, whose first
//! two values are those of a `bool`, and limits without a breaker keep their bytes and their hash.

use std::fmt;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Breaker, GateHold, GateLimits, Rate};

/// `halt_on_failure` and the breaker.
#[derive(Serialize, Deserialize)]
enum Tail {
    Continues,
    Halts,
    WithBreaker { halt_on_failure: bool, breaker: Breaker },
}

type Stored = (Option<u32>, Option<u32>, Option<Rate>, Option<Rate>, GateHold, bool, Tail);

/// The form in formats that name their fields, such as JSON.
#[derive(Serialize, Deserialize)]
#[serde(remote = "GateLimits")]
struct Named {
    concurrency: Option<u32>,
    total_concurrency: Option<u32>,
    rate: Option<Rate>,
    total_rate: Option<Rate>,
    hold: GateHold,
    ordered: bool,
    halt_on_failure: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    breaker: Option<Breaker>,
}

impl Serialize for GateLimits {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Named::serialize(self, serializer);
        }
        let tail = match (self.halt_on_failure, self.breaker) {
            (false, None) => Tail::Continues,
            (true, None) => Tail::Halts,
            (halt_on_failure, Some(breaker)) => Tail::WithBreaker { halt_on_failure, breaker },
        };
        let stored: Stored = (
            self.concurrency,
            self.total_concurrency,
            self.rate,
            self.total_rate,
            self.hold,
            self.ordered,
            tail,
        );
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GateLimits {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GateLimits, D::Error> {
        if deserializer.is_human_readable() {
            return Named::deserialize(deserializer);
        }
        let (concurrency, total_concurrency, rate, total_rate, hold, ordered, tail) =
            Stored::deserialize(deserializer)?;
        let (halt_on_failure, breaker) = match tail {
            Tail::Continues => (false, None),
            Tail::Halts => (true, None),
            Tail::WithBreaker { halt_on_failure, breaker } => (halt_on_failure, Some(breaker)),
        };
        Ok(GateLimits {
            concurrency,
            total_concurrency,
            rate,
            total_rate,
            hold,
            ordered,
            halt_on_failure,
            breaker,
        })
    }
}

impl Hash for GateLimits {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.concurrency, self.total_concurrency, self.rate, self.total_rate).hash(state);
        (self.hold, self.ordered, self.halt_on_failure).hash(state);
        if let Some(breaker) = &self.breaker {
            breaker.hash(state);
        }
    }
}

/// Shows the breaker only if there is one, so that it changes no golden file.
impl fmt::Debug for GateLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GateLimits {
            concurrency,
            total_concurrency,
            rate,
            total_rate,
            hold,
            ordered,
            halt_on_failure,
            breaker,
        } = self;
        let mut shown = f.debug_struct("GateLimits");
        shown.field("concurrency", concurrency).field("total_concurrency", total_concurrency);
        shown.field("rate", rate).field("total_rate", total_rate).field("hold", hold);
        shown.field("ordered", ordered).field("halt_on_failure", halt_on_failure);
        if let Some(breaker) = breaker {
            shown.field("breaker", breaker);
        }
        shown.finish()
    }
}
