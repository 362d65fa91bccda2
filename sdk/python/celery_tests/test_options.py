"""The options `publish_signals`, `capture_logs` and `fail_on_throws`, and the monitors of schedules."""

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
    site.configure(AUDIT)
    site.celery("raftsman", "sync")
    site.worker("--pool", pool)
    for event in ["none", *crashes]:
        site.redis.sadd("crash in", event)
        site.operate("trigger", "audit")
        events = take_events(site, 3)
        assert events == [[name, events[0][1], events[0][2]] for name in ("before", "after", "task")]
    assert site.redis.smembers("crash in") == {b"none"}
    audit.delay()
    assert sorted(name for name, *_ in take_events(site, 3)) == ["after", "before", "task"]


def test_the_signals_can_be_turned_off(site):
    site.install(AUDIT, publish_signals=False)
    site.celery("raftsman", "sync")
    site.worker()
    site.operate("trigger", "audit")
    assert [name for name, *_ in take_events(site, 1)] == ["task"]


@pytest.mark.parametrize(
    ("options", "pool", "loggers"),
    [
        ({}, "prefork", ["shop"]),
        ({"capture_logs": True}, "prefork", ["shop", "library", "isolated"]),
        ({"capture_logs": True}, "threads", ["shop", "library", "isolated"]),
    ],
)
def test_a_job_log_has_each_record_of_its_task_once(site, options, pool, loggers):
    site.install(**options)
    site.worker("--pool", pool)
    results = {name: log_everywhere.delay(name) for name in ("a", "b", "c")}
    for name, result in results.items():
        site.ended(result.id)
        assert sorted(site.log(result.id)) == sorted(f"{name} from {logger}" for logger in loggers)


def test_an_expected_exception_fails_without_an_alarm(site):
    schedule = "beat_schedule = {'order': {'task': 'shop.early', 'schedule': 3600, 'args': ['always', 'sold out']}}"
    site.configure(schedule)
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


def test_expected_failures_can_be_shown_as_successes(site):
    site.install(fail_on_throws=False)
    site.worker()
    for ending, text in (("sold out", "raised the expected SoldOut: none left"), ("fail until tomorrow", "retried as job")):
        run = site.ended(early.delay(ending, ending).id)
        assert run["state"] == "SUCCEEDED" and text in run["result"]


#: Sentry recommends to initialize it in a signal, which `celery raftsman sync` does not send.
SENTRY = """
import celery.signals
@celery.signals.celeryd_init.connect(weak=False)
def initialize(**_):
    import sentry_sdk, shop
    from sentry_sdk.integrations.celery import CeleryIntegration

    class Recorder(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope):
            for fields in (item.payload.json for item in envelope.items if item.type == "check_in"):
                hours = fields["monitor_config"]["schedule"]["value"]
                values = fields["monitor_slug"], fields["status"], fields["check_in_id"], hours
                shop.app.backend.client.rpush("events", " ".join(map(str, values)))

    integration = CeleryIntegration(monitor_beat_tasks=True, exclude_beat_tasks=["excluded"])
    sentry_sdk.init("http://key@127.0.0.1:1/1", transport=Recorder, integrations=[integration])
beat_schedule = {
    name: {"task": "shop.early", "schedule": 7200, "args": [name, ending]}
    for name, ending in (("excluded", "return"), ("retried", "retry"), ("failed", "raise"))
}
"""


@pytest.mark.parametrize("pool", [pytest.param("prefork", marks=pytest.mark.quick), "threads"])
def test_sentry_gets_the_check_ins_of_a_synced_schedule(site, pool):
    site.configure(SENTRY)
    site.celery("raftsman", "sync")
    site.worker("--pool", pool)
    site.operate("trigger", "excluded")
    wait_until(lambda: site.count("succeeded"), pause_seconds=0.1)
    for name, statuses in (("failed", ["error"]), ("retried", ["error", "error", "error", "ok"])):
        site.operate("trigger", name)
        first, *endings = take_events(site, 1 + len(statuses))
        assert first == [name, "in_progress", first[2], "2"]
        # Celery publishes a retry before the failed attempt checks in, so the next attempt can overtake it.
        assert sorted(endings) == [[name, status, first[2], "2"] for status in statuses]
