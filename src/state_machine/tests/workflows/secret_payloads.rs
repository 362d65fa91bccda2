//! Tests that a secret payload stays secret wherever it is copied, and records the bytes of its fields and of long ids.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{Action, Children, JobPatch, JobSpec, RequestId, Step};

use super::{fan_out, job, name, step, steps_of};
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{Fingerprint, RequestKey, Submit};
use crate::schema::level::{LONG_IDS, SECRET_PAYLOADS};
use crate::schema::reply::UpdateReply;
use crate::schema::row::Row;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{plain_job, round_trip, update};
use crate::{Command, Reply};

fn secret(mut spec: JobSpec) -> JobSpec {
    (spec.payload, spec.extension.secret_payload) = ("key".into(), true);
    spec
}

fn lifting(payload: Option<&'static str>) -> JobPatch {
    let mut patch = JobPatch { payload: payload.map(Into::into), ..JobPatch::default() };
    patch.extension.secret_payload = Some(false);
    patch
}

fn submit(request: RequestKey, spec: JobSpec) -> Command {
    Command::Submit(Submit::new(request, vec![Arc::new(spec)]))
}

#[test]
fn update_cannot_lift_the_flag_from_a_payload_that_it_keeps() {
    let with_step_payload = job(vec![Step { payload: Some("key".into()), ..step("a", &[]) }]);
    for (spec, payload, is_lifted) in [
        (plain_job("a"), None, false),
        (plain_job("a"), Some("new"), true),
        (with_step_payload, Some("new"), false),
    ] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(secret(spec));
        let reply = it.run(update(run.job, lifting(payload)));
        assert_eq!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), is_lifted, "{reply:?}");
    }
}

#[test]
fn retry_keeps_emitted_items_secret_after_the_flag_was_lifted() {
    let mut it = Fixture::with_tracker();
    let root =
        it.submit(secret(job(vec![step("list", &[]), fan_out("each", Children::ItemsFrom(name("list")))])));
    let list = it.start("list");
    it.emit(&list, 0..1, None);
    it.complete(&list, Action::ExecuteSuccess);
    it.finish_failing(root, "each");
    let row = Row::History(it.ended(root));
    assert!(it.ended(root).extension.secret_input);
    assert_eq!(decode_row(encode_row(&row)), Ok(row));

    it.update(root.job, lifting(Some("new")));
    let retry = it.retry(root, StepChoices::default());
    let pushes = it.finish(retry);
    assert_eq!(steps_of(&pushes), ["each"]);
    assert!(pushes[0].spec.extension.secret_payload);
}

#[test]
fn golden_bytes_are_unchanged() {
    let long = "x".repeat(65);
    let key = RequestKey::Id { id: RequestId::new(&long).unwrap(), fingerprint: Fingerprint::default() };
    let mut text = String::new();
    for (command, level) in [
        (submit(RequestKey::None, secret(plain_job("a"))), SECRET_PAYLOADS),
        (update(Default::default(), lifting(Some("new"))), SECRET_PAYLOADS),
        (submit(RequestKey::None, plain_job(&long)), LONG_IDS),
        (submit(key, plain_job("a")), LONG_IDS),
    ] {
        let bytes = round_trip(&command);
        text += &format!("{bytes:x}\n");
        assert_eq!(command.level(), level);
    }
    expect![[r#"
        ff030000007d010002013d000000070000000001016105747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea0000000000030000006b6579
        ff040000007d01000022012100000000000000000000000100000001036e65770000000000000000000000000762792068616e64
        02017d00000004000000000141787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787805747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea000000000000000000
        02018000000004000000024178787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878787878780001016105747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea000000000000000000
    "#]].assert_eq(&text);
}
