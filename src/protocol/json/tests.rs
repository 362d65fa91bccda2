//! Round-trip tests of the JSON conversion with random messages and bytes.
//! `SEED=7 cargo test --lib json::` repeats one seed.

use std::collections::BTreeSet;

use fastrand::Rng;
use prost::Message as _;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use raftsman_domain::{Millis, Timestamp};
use serde_json::value::RawValue;

use super::write::{SECRET_PARAMS_FIELD, WellKnownType, entry_value};
use super::{PROTOCOL, is_id, read, read_text_at, write};
use crate::{duration, timestamp};

const SEEDS: u64 = 40;

fn public_messages() -> Vec<MessageDescriptor> {
    let messages = PROTOCOL.all_messages().filter(|message| message.package_name() == "raftsman.v1");
    messages.filter(|message| !message.is_map_entry()).collect()
}

const TEXTS: [&str; 12] = [
    "",
    "a",
    "订单 100%",
    "<script>alert(1)</script>",
    "\"quoted\"",
    "a\\b\n\t\u{1}",
    "null",
    "42.0/3",
    " 17 ",
    "1e5",
    "{\"b\":1,\"a\":[4200001234202312251234567890]}",
    "[1, 2 ,{\"x\":\"\\u00e9\"}]",
];

fn text(random: &mut Rng) -> String {
    let mut text = random.choice(TEXTS).expect("TEXTS is not empty").to_owned();
    if random.bool() {
        text.extend((0..random.usize(..8)).map(|_| random.char(..)));
    }
    text
}

fn bytes(random: &mut Rng) -> Vec<u8> {
    if random.bool() {
        text(random).into_bytes()
    } else {
        (0..random.usize(..20)).map(|_| random.u8(..)).collect()
    }
}

fn value(random: &mut Rng, kind: &Kind, depth: u32) -> Value {
    match kind {
        Kind::Bool => Value::Bool(random.bool()),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(random.i32(..)),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(random.i64(..)),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(random.u32(..)),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(random.u64(..)),
        Kind::Float => Value::F32(random.f32()),
        Kind::Double => Value::F64(random.f64() * 1e9),
        Kind::String => Value::String(text(random)),
        Kind::Bytes => Value::Bytes(bytes(random).into()),
        Kind::Enum(enum_type) => {
            let numbers: Vec<i32> = enum_type.values().map(|enum_value| enum_value.number()).collect();
            Value::EnumNumber(random.choice(numbers).expect("an enum has at least one value"))
        }
        Kind::Message(descriptor) => Value::Message(message(random, descriptor, depth + 1)),
    }
}

fn message(random: &mut Rng, descriptor: &MessageDescriptor, depth: u32) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    let known = match WellKnownType::of(descriptor) {
        Some(WellKnownType::Timestamp) => {
            let at = Timestamp::from_millis(random.u64(..=Timestamp::MAX.as_millis()));
            message.transcode_from(&timestamp(at))
        }
        Some(WellKnownType::Duration) => {
            message.transcode_from(&duration(Millis::new(random.u64(..1 << 50))))
        }
        Some(WellKnownType::FieldMask) => {
            let paths = (0..random.usize(..3)).map(|_| "cron.expression".to_owned()).collect();
            message.transcode_from(&prost_types::FieldMask { paths })
        }
        None => {
            for field in descriptor.fields().filter(|_| depth < 6) {
                // Secret params are never written, so they cannot round-trip.
                if random.bool() && field.name() != SECRET_PARAMS_FIELD {
                    let value = field_value(random, &field, depth);
                    message.set_field(&field, value);
                }
            }
            Ok(())
        }
    };
    known.expect("the descriptor matches the type");
    message
}

fn field_value(random: &mut Rng, field: &FieldDescriptor, depth: u32) -> Value {
    let count = random.usize(..3);
    if field.is_map() {
        let kind = entry_value(field).kind();
        let entries = (0..count).map(|_| (MapKey::String(text(random)), value(random, &kind, depth)));
        return Value::Map(entries.collect());
    }
    if field.is_list() {
        return Value::List((0..count).map(|_| value(random, &field.kind(), depth)).collect());
    }
    value(random, &field.kind(), depth)
}

/// Encodes and decodes the message, which makes absent fields and default values equal.
fn normalized(message: &DynamicMessage) -> DynamicMessage {
    let bytes = message.encode_to_vec();
    DynamicMessage::decode(message.descriptor(), bytes.as_slice()).expect("the message was just encoded")
}

fn json(text: &str) -> &RawValue {
    serde_json::from_str(text).expect("the text is valid JSON")
}

#[test]
fn every_message_survives_json_and_back() {
    let given = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok());
    let seeds = given.map_or(0..SEEDS, |seed: u64| seed..seed + 1);
    let (mut exact, mut plain) = (0, 0);
    for seed in seeds {
        let mut random = Rng::with_seed(seed);
        for descriptor in public_messages() {
            let original = normalized(&message(&mut random, &descriptor, 0));
            let text = serde_json::to_string(&write(&original)).expect("all keys are strings");
            let mut back = DynamicMessage::new(descriptor.clone());
            let violations = read(&mut back, json(&text));
            assert_eq!(violations, Ok(()), "SEED={seed} {}\n{text}", descriptor.full_name());
            assert_eq!(normalized(&back), original, "SEED={seed} {}\n{text}", descriptor.full_name());
            if text.contains("_base64") { exact += 1 } else { plain += 1 }
        }
    }
    assert!(exact > 0 && plain > 0, "{exact} messages had bytes that needed base64, {plain} had none");
}

#[test]
fn every_field_has_an_unambiguous_json_form() {
    let mut ids = BTreeSet::new();
    for field in public_messages().iter().flat_map(|message| message.fields().collect::<Vec<_>>()) {
        let is_many = field.is_list() || field.is_map();
        let of = if field.is_map() { entry_value(&field).kind() } else { field.kind() };
        assert!(
            !(is_many && matches!(of, Kind::Bytes)),
            "{} is a collection of bytes, which cannot have a base64 companion field",
            field.full_name()
        );
        if is_id(&field) {
            ids.insert(field.name().to_owned());
        }
    }
    let ids: Vec<String> = ids.into_iter().collect();
    assert_eq!(ids.join(" "), "execution executions marked marks owed running start_number");
}

fn violations_of(message: &str, text: &str) -> String {
    let descriptor =
        PROTOCOL.get_message_by_name(&format!("raftsman.v1.{message}")).expect("the message type exists");
    let violations = read(&mut DynamicMessage::new(descriptor), json(text))
        .expect_err("the JSON is invalid for this message");
    violations.iter().map(|violations| format!("{violations}\n")).collect()
}

#[test]
fn all_violations_are_reported_together() {
    let job = r#"{"jobs": [{"task_id": 7, "priorty": 5, "priority": 5000000000, "cron": {"expression": "x", "dst": "TWICE"},
        "repeat": {"interval": "10"}, "run_timeout": 10, "params": {"a": 1}, "payload_base64": "?", "need_feedback": "yes",
        "trigger_time": "tomorrow", "misfire": []}], "idempotency": null}"#;
    expect_test::expect![[r#"
        jobs[0].cron.dst: is "TWICE"; expected one of AUTO, SKIP_SECOND, SKIP_FIRST, SHIFT_FIRST, SHIFT_BOTH
        jobs[0].misfire: is a list; expected an object
        jobs[0].need_feedback: is a string; expected true or false
        jobs[0].params.a: is a number; expected a string
        jobs[0].payload_base64: is not valid base64: Invalid symbol 63, offset 0.
        jobs[0].priority: is 5000000000, which is not a number in this field's range
        jobs[0].priorty: is unknown; did you mean priority?
        jobs[0].repeat.interval: "10" has no unit: write 10s, 10m or 10h
        jobs[0].repeat: cannot be combined with cron; give only one of them
        jobs[0].run_timeout: "10" has no unit: write 10s, 10m or 10h
        jobs[0].task_id: is a number; expected a string
        jobs[0].trigger_time: "tomorrow" is not an RFC 3339 time such as 2031-04-05T06:07:08Z
    "#]]
    .assert_eq(&violations_of("SubmitRequest", job));
    assert!(
        violations_of("CancelRequest", r#"{"reason": "a", "reason": "b"}"#)
            .starts_with("body: has the field \"reason\" twice")
    );
    assert_eq!(violations_of("CancelRequest", "[]"), "body: is a list; expected an object\n");
    assert_eq!(
        violations_of("SubmitRequest", &format!(r#"{{"jobs":[{}]}}"#, ["1"; 500].join(","))).lines().count(),
        100
    );
}

#[test]
fn path_and_query_values_set_fields() {
    let descriptor =
        PROTOCOL.get_message_by_name("raftsman.v1.ListJobsRequest").expect("the message type exists");
    let mut message = DynamicMessage::new(descriptor);
    for (path, text) in [
        ("states", "ready"),
        ("states", "JOB_STATE_DEAD"),
        ("page_size", "10"),
        ("create_time.from_time", "2031-04-05T06:07:08+02:00"),
        ("newest_first", "true"),
    ] {
        assert_eq!(read_text_at(&mut message, path, text), Ok(()));
    }
    let written = serde_json::to_string(&write(&message)).expect("all keys are strings");
    expect_test::expect![[r#"{"states":["READY","DEAD"],"page_size":10,"job_ids":[],"create_time":{"from_time":"2031-04-05T04:07:08.000Z"},"newest_first":true,"tags":[],"top_level_only":false,"held":false,"open_failures":false,"retrying":false}"#]].assert_eq(&written);
    for (path, text) in
        [("page_size", "many"), ("nothing", "1"), ("create_time", "1"), ("create_time.x", "1")]
    {
        assert!(read_text_at(&mut message, path, text).is_err(), "{path}");
    }
}

#[test]
fn deeply_nested_steps_are_rejected() {
    let text = format!("{}{}", r#"{"steps":["#.repeat(2000), "]}".repeat(2000));
    assert!(violations_of("Job", &text).ends_with("objects deep; use fewer levels\n"));
}

#[test]
fn payloads_of_steps_are_read_like_that_of_a_job() {
    let text = r#"{"steps":[{"payload":{"a":1}},{"payload":""},{"steps":[{"payload_base64":"/w=="}]}]}"#;
    let mut message = DynamicMessage::new(PROTOCOL.get_message_by_name("raftsman.v1.Job").unwrap());
    assert_eq!(read(&mut message, json(text)), Ok(()));
    let steps = message.transcode_to::<crate::pb::Job>().unwrap().steps;
    let payloads = [&steps[0], &steps[1], &steps[2], &steps[2].steps[0]].map(|step| step.payload.as_deref());
    assert_eq!(payloads, [Some(&b"{\"a\":1}"[..]), Some(&b""[..]), None, Some(&b"\xff"[..])]);
}

mod direct {
    use super::super::direct::Layout;
    use super::super::{read_request, request_members};
    use super::*;

    /// Returns whether the text is converted directly. If so, it checks that reflection reads the same message.
    fn is_read_directly(descriptor: &MessageDescriptor, text: &str) -> bool {
        let mut encoded = Vec::new();
        if Layout::of(descriptor).encode(text.as_bytes(), &mut encoded).is_none() {
            return false;
        }
        let mut expected = DynamicMessage::new(descriptor.clone());
        let members = request_members("body", json(text));
        let lists = members.and_then(|members| read_request(&mut expected, &members, usize::MAX));
        let lists = lists.unwrap_or_else(|error| panic!("only reflection rejects {text}: {error}"));
        expected.merge(lists.as_slice()).expect("the lists were encoded with this descriptor");
        let actual =
            DynamicMessage::decode(descriptor.clone(), encoded.as_slice()).expect("it is valid protobuf");
        assert_eq!(normalized(&actual), normalized(&expected), "{} {text}", descriptor.full_name());
        true
    }

    fn random_messages(seeds: u64) -> impl Iterator<Item = (DynamicMessage, String)> {
        (0..seeds).flat_map(|seed| {
            let mut random = Rng::with_seed(seed);
            public_messages().into_iter().map(move |descriptor| {
                let message = normalized(&message(&mut random, &descriptor, 0));
                let text = serde_json::to_string(&write(&message)).expect("all keys are strings");
                (message, text)
            })
        })
    }

    #[test]
    fn every_message_is_written_as_by_reflection() {
        for (message, text) in random_messages(SEEDS / 2) {
            let mut direct = Vec::new();
            match Layout::of(&message.descriptor()).write(&message.encode_to_vec(), &mut direct) {
                Some(()) => assert_eq!(String::from_utf8(direct).unwrap(), text),
                None => assert!(text.contains("_mask"), "{text}"),
            }
        }
    }

    #[test]
    fn secret_params_are_not_written() {
        let secret_params = [("password".to_owned(), "hunter2".to_owned())].into();
        let job = crate::pb::Job { secret_params, ..Default::default() };
        let (layout, mut text) =
            (Layout::of(&PROTOCOL.get_message_by_name("raftsman.v1.Job").unwrap()), Vec::new());
        layout.write(&job.encode_to_vec(), &mut text).unwrap();
        assert!(!String::from_utf8(text).unwrap().contains("hunter2"));
    }

    #[test]
    fn every_message_is_read_as_by_reflection() {
        for (message, text) in random_messages(SEEDS / 2) {
            let is_unusual = text.contains("_mask") || text.contains("_base64");
            assert!(is_read_directly(&message.descriptor(), &text) || is_unusual, "{text}");
        }
    }

    #[test]
    fn edited_text_is_accepted_only_if_reflection_agrees() {
        const PIECES: [&str; 16] = [
            "", " ", "null", "\"", "\"7\"", "-", "0", ".5", "e2", "true", "[]", "{}", ",", "\\u0061",
            "\\ud800", "_base64",
        ];
        let (mut random, mut accepted) = (Rng::with_seed(1), 0);
        for (message, text) in random_messages(3) {
            let bounds: Vec<usize> =
                text.match_indices(['"', ':', ',', '[', ']', '{', '}']).map(|(at, _)| at).collect();
            for _ in 0..20 {
                let first = random.usize(..bounds.len());
                let from = bounds[first] + random.usize(..2);
                let to = bounds.get(first + random.usize(..4)).map_or(from, |to| from.max(*to));
                let edited = [&text[..from], PIECES[random.usize(..PIECES.len())], &text[to..]].concat();
                accepted += u32::from(is_read_directly(&message.descriptor(), &edited));
            }
        }
        assert!(accepted > 500, "only {accepted} edits were valid");
    }

    #[test]
    fn conflicts_and_limits_are_left_to_reflection() {
        let job = PROTOCOL.get_message_by_name("raftsman.v1.Job").unwrap();
        let tags = |count| format!(r#"{{"tags":[{}]}}"#, vec![r#""a""#; count].join(","));
        for valid in [
            r#"{"payload":null}"#,
            r#"{"payload_base64":"/w=="}"#,
            r#"{"cron":null,"repeat":{}}"#,
            &tags(65_536),
        ] {
            assert!(is_read_directly(&job, valid), "{valid:.100}");
        }
        for other in [
            r#"{"kind":"a","kind":"b"}"#,
            r#"{"params":{"a":"1","\u0061":"2"}}"#,
            r#"{"cron":{},"repeat":{}}"#,
            r#"{"payload":"a","payload_base64":"/w=="}"#,
            &tags(65_537),
            &format!(r#"{{"priority":"{}1"}}"#, "0".repeat(5000)),
            &format!("{}{}", r#"{"steps":["#.repeat(20), "]}".repeat(20)),
        ] {
            assert!(!is_read_directly(&job, other), "{other:.100}");
        }
    }
}
