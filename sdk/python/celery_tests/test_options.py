"""The options `publish_signals`, `capture_logs` and `fail_on_throws`."""

import pytest

from python_kit import wait_until
from shop import Declined, SoldOut, audit, early, log_everywhere

AUDIT = "beat_schedule = {'audit': {'task': 'shop.audit', 'schedule': 3600}}"


def take_events(site, count):
    """Returns the name, the Celery id and the header of each event, once there are enough and no task runs."""
    wait_until(lambda: site.redis.llen("events") >= count and not site.count("executing"), "the task ends", pause_seconds=0.1)
    events = [event.decode().split() for event in site.redis.lrange("events", 0, -1)]
    site.redis.delete("events", "starts")
    return events


@pytest.mark.parametrize(("pool", "crashes"), [("prefork", ["before", "after", "task"]), ("threads", [])])
def test_an_occurrence_sends_each_publish_signal_once(site, pool, crashes):
    site.install("publish_signals", code=AUDIT)
    assert "Warning" not in site.celery("raftsman", "sync")
    site.worker("--pool", pool)
    for event in ["none", *crashes]:
        site.redis.sadd("crash in", event)
        site.operate("trigger", "audit")
        events = take_events(site, 3)
        assert events == [[name, events[0][1], events[0][2]] for name in ("before", "after", "task")]
    assert site.redis.smembers("crash in") == {b"none"}
    audit.delay()
    assert sorted(name for name, *_ in take_events(site, 3)) == ["after", "before", "task"]


def test_without_the_option_the_sync_warns_and_no_signal_is_sent(site):
    site.configure(AUDIT.replace("shop.audit", "shop.tick"))
    assert "Warning" not in site.celery("raftsman", "sync")
    site.configure(AUDIT)
    assert "use install(app, publish_signals=True)" in site.celery("raftsman", "sync")
    site.worker()
    site.operate("trigger", "audit")
    assert [name for name, *_ in take_events(site, 1)] == ["task"]


@pytest.mark.parametrize(
    ("options", "pool", "loggers"),
    [
        ((), "prefork", ["shop"]),
        (("capture_logs",), "prefork", ["shop", "library", "isolated"]),
        (("capture_logs",), "threads", ["shop", "library", "isolated"]),
    ],
)
def test_a_job_log_has_each_record_of_its_task_once(site, options, pool, loggers):
    site.install(*options)
    site.worker("--pool", pool)
    results = {name: log_everywhere.delay(name) for name in ("a", "b", "c")}
    for name, result in results.items():
        site.ended(result.id)
        assert sorted(site.log(result.id)) == sorted(f"{name} from {logger}" for logger in loggers)


def test_an_expected_exception_fails_without_an_alarm(site):
    schedule = "beat_schedule = {'order': {'task': 'shop.early', 'schedule': 3600, 'args': ['always', 'sold out']}}"
    site.install("fail_on_throws", code=schedule)
    site.celery("raftsman", "sync")
    site.worker()
    site.operate("trigger", "order")
    for ending, error in (("sold out", SoldOut), ("declined", Declined)):
        result = early.delay(ending, ending)
        run = site.ended(result.id)
        assert (run["state"], run["dismissed"], result.state) == ("FAILED", True, "FAILURE")
        assert error.__name__ in run["error"]
    wait_until(lambda: site.count("failed") == 3, pause_seconds=0.1)
    assert site.alarms() == set()
    assert site.ended(early.delay("unexpected", "raise").id)["state"] == "DEAD"
