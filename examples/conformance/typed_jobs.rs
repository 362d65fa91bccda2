//! The typed jobs of the value cases. Values are converted from and to the suite's notation without the SDK's codec. This file
//! uses only the released API.
#![expect(clippy::disallowed_types, reason = "the order of hash collections is under test")]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::str::FromStr;

use raftsman::client::Submit;
use raftsman::tasktracker::TaskTrackerBuilder;
use raftsman::{JobClient, JobContext, JobResult, Payload};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KINDS: [&str; 9] =
    ["text", "string", "integer", "float", "decimal", "time", "collections", "union", "unordered"];

pub(crate) trait Typed: Payload {
    fn build(value: &Value) -> Self;
    fn describe(&self) -> Value;
}

/// Evaluates an expression with a name for the payload type of a kind.
macro_rules! with_kind {
    ($kind:expr, $name:ident => $body:expr) => {
        with_kind!($kind, $name => $body; Text Note Integer Float Decimal Time Collections Union Unordered)
    };
    ($kind:expr, $name:ident => $body:expr; $($payload:ident)*) => {
        match $kind {
            $(<$crate::typed_jobs::$payload as raftsman::Payload>::KIND => {
                type $name = $crate::typed_jobs::$payload;
                $body
            })*
            unknown => panic!("the suite sent the unknown kind {unknown:?}"),
        }
    };
}
pub(crate) use with_kind;

pub(crate) fn submit(client: &JobClient, kind: &str, value: &Value) -> Submit {
    with_kind!(kind, T => client.submit(T::build(value)))
}

pub(crate) fn register(tracker: TaskTrackerBuilder) -> TaskTrackerBuilder {
    KINDS.into_iter().fold(tracker, |tracker, kind| with_kind!(kind, T => tracker.register(echo::<T>)))
}

async fn echo<T: Typed>(context: JobContext, payload: T) -> JobResult<T> {
    let value = payload.describe();
    println!(
        "{}",
        json!({ "event": "received", "task_id": context.task_id(), "kind": T::KIND, "value": value })
    );
    Ok(payload)
}

fn parse<T: FromStr<Err: Debug>>(value: &Value) -> T {
    value.as_str().expect("the notation has only strings").parse().expect("the value fits its type")
}

fn strings(value: &Value) -> impl Iterator<Item = String> {
    value.as_array().into_iter().flatten().map(parse)
}

macro_rules! scalar_payloads {
    ($($kind:literal: $(#[$attribute:meta])? $name:ident { $field:ident: $type:ty })*) => {$(
        #[derive(Serialize, Deserialize)]
        $(#[$attribute])?
        pub(crate) struct $name {
            pub(crate) $field: $type,
        }

        impl Payload for $name {
            const KIND: &'static str = $kind;
        }

        impl Typed for $name {
            fn build(value: &Value) -> $name {
                $name { $field: parse(value) }
            }

            fn describe(&self) -> Value {
                self.$field.to_string().into()
            }
        }
    )*};
}

scalar_payloads! {
    "text": #[serde(transparent)] Text { text: String }
    "string": Note { note: String }
    "integer": Integer { quantity: i64 }
    "float": Float { ratio: f64 }
    "decimal": Decimal { amount: String }
    "time": Time { due: String }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Collections {
    tags: Vec<String>,
    counts: BTreeMap<String, i64>,
}

impl Payload for Collections {
    const KIND: &'static str = "collections";
}

impl Typed for Collections {
    fn build(value: &Value) -> Collections {
        let counts = value["counts"].as_object().into_iter().flatten();
        let counts = counts.map(|(name, count)| (name.clone(), parse(count))).collect();
        Collections { tags: strings(&value["tags"]).collect(), counts }
    }

    fn describe(&self) -> Value {
        let counts: BTreeMap<_, _> =
            self.counts.iter().map(|(name, count)| (name, count.to_string())).collect();
        json!({ "tags": self.tags, "counts": counts })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Union {
    refund: Refund,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Refund {
    Full { order: i64 },
    Partial { order: i64, cents: i64 },
}

impl Payload for Union {
    const KIND: &'static str = "union";
}

impl Typed for Union {
    fn build(value: &Value) -> Union {
        let order = parse(&value[1]);
        let partial = value.get(2).map(|cents| Refund::Partial { order, cents: parse(cents) });
        Union { refund: partial.unwrap_or(Refund::Full { order }) }
    }

    fn describe(&self) -> Value {
        match self.refund {
            Refund::Full { order } => json!(["full", order.to_string()]),
            Refund::Partial { order, cents } => json!(["partial", order.to_string(), cents.to_string()]),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Unordered {
    members: HashSet<String>,
    weights: HashMap<String, i64>,
}

impl Payload for Unordered {
    const KIND: &'static str = "unordered";
}

impl Typed for Unordered {
    fn build(value: &Value) -> Unordered {
        Unordered {
            members: strings(value).collect(),
            weights: strings(value).map(|member| (member, 1)).collect(),
        }
    }

    fn describe(&self) -> Value {
        json!(self.members)
    }
}
