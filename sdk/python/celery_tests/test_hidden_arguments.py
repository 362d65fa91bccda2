"""Arguments are hidden from everyone but the worker."""

import contextlib
import json
import zlib

import pytest
from celery import chord
from celery.exceptions import ChordError, MaxRetriesExceededError

import raftsman.celery
from cards import charge, check_card
from python_kit import wait_until
from raftsman._encoding._serialization import decode_field
from raftsman.celery._broker import _control
from shop import add, early, echo_quietly, give_up, late, length, note_failure

SECRET = "hunter2"


def readable_text(site):
    """Returns every job, run, log line and reply of the site."""
    parts = [alarm for alarm in site.cluster.get("/v1/alarms")["alarms"] if site.prefix in json.dumps(alarm)]
    for name in (f"{site.prefix}.celery", f"{site.prefix}.celery.pidbox"):
        parts.append(site.cluster.get(f"/v1/logs?filter.node_group={name}&page_size=1000"))
        for job in site.cluster.get(f"/v1/jobs?node_group={name}&page_size=1000")["jobs"]:
            parts += [job, *(site.cluster.get(f"/v1/jobs/{job['job_id']}{path}") for path in ("", "/runs"))]
            if job.get("end_time"):
                result = decode_field(site.cluster.get(f"/v1/jobs/{job['job_id']}/result")["run"], "result")
                with contextlib.suppress(zlib.error):
                    result = zlib.decompress(result)
                parts.append(result.decode(errors="replace"))
    return json.dumps(parts)


@pytest.mark.parametrize("is_hidden", [True, False])
def test_nothing_readable_holds_the_arguments(site, is_hidden):
    schedule = f"beat_schedule = {{'mail': {{'task': 'shop.length', 'schedule': 3600, 'args': [{SECRET!r}]}}}}"
    site.install(schedule, capture_logs=True, hide_arguments=is_hidden and None)
    site.celery("raftsman", "sync")
    assert "unchanged  mail" in site.celery("raftsman", "sync")
    site.worker()
    site.operate("trigger", "mail")
    wait_until(lambda: site.starts("length"))
    held = (early.s(SECRET, hold=True) | length.s())()
    wait_until(lambda: site.starts(SECRET))
    assert site.app.control.inspect(timeout=30).active()["w1@test"]
    site.release(SECRET)
    assert held.get(50) == len(SECRET)
    assert (add.s(1, 2) | length.si(value=SECRET).set(kwargsrepr="masked", countdown=0.1))().get(50) == len(SECRET)
    assert chord([add.s(SECRET, ""), add.s(1, 2)])(length.s()).get(50) == 2
    assert (late.s(f"{SECRET} again", "retry") | length.s())().get(50)
    exhausted = give_up.delay(SECRET)
    with pytest.raises(MaxRetriesExceededError):
        exhausted.get(50)
    assert "Can't retry" in site.ended(f"{exhausted.id}~1")["error"]
    assert site.redis.sismember("reprs", repr((SECRET,)))  # The worker still has the text, for its own log and the backend.
    wait_until(lambda: not site.count("executing"), pause_seconds=0.1)
    assert (SECRET in readable_text(site)) != is_hidden


@pytest.mark.quick
def test_only_the_caller_of_a_command_reads_its_reply(site):
    site.configure(f"sms_gateway = 'https://sms.example/{SECRET}'")
    site.worker()
    held, inspect = site.start_held(early, SECRET), site.app.control.inspect(timeout=30)
    assert inspect.active()["w1@test"][0]["args"] == [SECRET]
    assert inspect.query_task(held.id)["w1@test"][held.id][1]["kwargs"] == {"hold": True}
    assert SECRET in inspect.conf()["w1@test"]["sms_gateway"] and SECRET in inspect.report()["w1@test"]["ok"]
    assert site.app.control.broadcast("ping", {"token": SECRET}, reply=True, timeout=30)
    wait_until(lambda: not site.count("executing", "celery.pidbox"), pause_seconds=0.1)
    assert SECRET not in readable_text(site)


def test_a_command_without_a_key_gets_no_reply(site, monkeypatch):
    site.worker()
    site.start_held(early, SECRET)
    monkeypatch.setattr(_control, "_KEY_PARAM", "unknown")
    assert site.app.control.inspect(timeout=30).active() is None
    assert SECRET not in readable_text(site)


@pytest.mark.parametrize("is_hidden", [pytest.param(True, marks=pytest.mark.quick), False])
def test_a_validation_error_quotes_no_hidden_arguments(site, is_hidden):
    site.install("imports = ['cards']", hide_arguments=is_hidden)
    worker, card = site.worker(), {"number": SECRET, SECRET: 1}
    invalid, retried = charge.delay(card), check_card.delay(card)
    for task_id in (invalid.id, retried.id, f"{retried.id}~1"):
        assert "2 validation errors for Card" in site.ended(task_id)["error"]
    wait_until(lambda: any("so the card is checked again" in line for line in site.log(retried.id)), pause_seconds=0.1)
    assert site.alarms() and SECRET in worker.output()
    assert (SECRET in readable_text(site)) != is_hidden


@pytest.mark.quick
def test_an_ignored_result_is_not_stored(site):
    site.worker()
    sent = echo_quietly.delay(SECRET), site.app.send_task(echo_quietly.name, [SECRET])
    for result in (*sent, add.apply_async((SECRET, ""), ignore_result=True)):
        assert site.ended(result.id)["state"] == "SUCCEEDED"
    assert (echo_quietly.s(SECRET) | length.s())().get(50) == len(SECRET)
    assert SECRET not in readable_text(site)


def test_a_revoked_or_cancelled_member_fails_its_chord(site):
    site.worker()
    sent = {}
    for name, padding in (("revoked", ""), ("cancelled", ""), ("large", "x" * (1 << 20)), ("expired", "")):
        body = length.s().on_error(note_failure.s(f"{name} {SECRET}"))
        sent[name] = chord([add.s(1, 2), late.s(SECRET + padding).set(countdown=3600)])(body)
        wait_until(sent[name].parent[0].ready, pause_seconds=0.1)
    assert site.redis.delete(f"celery-task-meta-raftsman-chord-{sent['expired'].parent.id}")
    sent["revoked"].parent[1].revoke()
    for name in ("cancelled", "large", "expired"):
        site.operate("cancel", sent[name].parent[1].id)
    for name, result in sent.items():
        wait_until(result.ready, f"the chord {name} ends", pause_seconds=0.1)
        assert type(result.result) is ChordError
    for name in ("revoked", "cancelled", "large"):
        wait_until(lambda note=f"{name} {SECRET}": site.starts(note), f"the error callback of {name} runs")
    assert SECRET not in readable_text(site)


@pytest.mark.parametrize("is_hidden", [True, False])
def test_the_error_of_an_undecodable_message_quotes_no_hidden_arguments(site, is_hidden):
    serializer = "import kombu.serialization\nkombu.serialization.register('picky', repr, int, 'application/x-picky')"
    site.install(f"{serializer}\naccept_content = ['json', 'picky']", hide_arguments=is_hidden)
    site.worker()
    error = site.ended(length.apply_async((SECRET,), serializer="picky").id)["error"]
    assert error.startswith("DecodeError") and (SECRET in error) != is_hidden


def test_a_copy_for_a_shared_queue_stays_hidden(site):
    queue = "from kombu import Exchange, Queue\ntask_queues = [Queue('celery', Exchange('a', 'fanout'))]"
    site.configure(queue)
    site.worker()
    site.configure("from kombu.common import Broadcast\ntask_queues = [Broadcast('a')]")
    assert length.apply_async((SECRET,), queue="a").get(50) == len(SECRET)
    assert SECRET not in readable_text(site)


@pytest.mark.quick
def test_the_sending_application_decides(site):
    hiding = site.app
    site.install(hide_arguments=False)
    raftsman.celery.install(site.app)  # A worker calls it again.
    hidden, plain = (site.job(app.send_task(length.name, [SECRET]).id) for app in (hiding, site.app))
    assert (SECRET in json.dumps(hidden), SECRET in json.dumps(plain)) == (False, True)


@pytest.mark.quick
def test_only_the_text_that_a_call_or_an_entry_wrote_is_shown(site):
    entry = {"task": "shop.add", "schedule": 3600, "args": [SECRET], "kwargs": {"b": SECRET}, "options": {"argsrepr": "(card)"}}
    site.configure(f"beat_schedule = {{'sum': {entry!r}}}")
    site.celery("raftsman", "sync")
    for task_id in ("sum", add.apply_async((SECRET,), {"b": SECRET}, argsrepr="(card)").id):
        job = site.job(task_id)
        assert "(card)" in job["input_preview"] and SECRET not in json.dumps(job)
