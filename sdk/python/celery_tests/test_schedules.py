"""`celery raftsman sync`."""

import json
import random
import sys
from datetime import UTC, datetime, timedelta

import pytest
from celery.beat import BeatLazyFunc
from celery.schedules import crontab, schedule

from python_kit import wait_until
from raftsman import TaskTracker
from raftsman.celery._beat._entries import NotExpressible, definition
from raftsman.celery._broker import _purge
from raftsman.celery._cluster import cluster_at
from shop import add, early

TICK = "beat_schedule = {'tick': {'task': 'shop.tick', 'schedule': 1}}\n"


def convert(site, **entry):
    return definition(site.app, cluster_at(site.url), "entry", {"task": "shop.tick", "schedule": 5, **entry})


@pytest.mark.quick
def test_schedules_fire_once_without_beat_and_are_pruned(site):
    site.configure(TICK)
    site.worker()
    site.worker(name="w2")
    assert "created    tick" in site.celery("raftsman", "sync")
    assert "unchanged  tick" in site.celery("raftsman", "sync")
    wait_until(lambda: site.redis.hlen("starts") >= 3)
    site.configure()
    assert "pruned     tick" in site.celery("raftsman", "sync")
    site.ended("tick")
    assert site.redis.hvals("starts") == [b"1"] * site.count("succeeded")


def test_beat_sends_only_the_entries_that_are_not_synced(site):
    site.configure(TICK + "beat_schedule['rest'] = {'task': 'shop.early', 'args': ['rest'], 'schedule': 1, 'relative': True}")
    assert "skipped    rest: a relative interval" in site.celery("raftsman", "sync", status=3)
    site.worker()
    beat = site.spawn("beat", "beat", "-l", "info")
    wait_until(lambda: site.starts("rest") >= 3)
    assert "due task tick" not in beat.output()
    site.celery("raftsman", "sync", "--remove")
    beat.wait_for_output("due task tick")


def test_a_dry_run_an_invalid_entry_and_a_purge_change_no_schedule(site):
    site.configure(TICK.replace("1}", "3600}"))
    site.celery("raftsman", "sync")
    site.configure(TICK.replace("'tick'", "'new'"))
    assert "pruned     tick" in site.celery("raftsman", "sync", "--dry-run")
    for bad in ("'hourly'", "0"):
        site.configure(TICK.replace("'tick'", "'new'") + f"beat_schedule['bad'] = {{'task': 'shop.tick', 'schedule': {bad}}}")
        assert "invalid    bad" in site.celery("raftsman", "sync", status=1)
    add.delay(1, 2)
    add.apply_async((1, 2), countdown=3600)
    assert site.app.control.purge() == 2
    jobs = site.cluster.get(f"/v1/jobs?node_group={site.prefix}.celery")["jobs"]
    assert [(job["spec"]["task_id"], job["state"]) for job in jobs] == [("tick", "WAITING")]


@pytest.mark.quick
def test_a_purge_ends_the_backlog_of_a_schedule(site):
    site.configure(TICK.replace("1}", "0.05}") + "beat_schedule['paused'] = {'task': 'shop.tick', 'schedule': 3600}")
    site.celery("raftsman", "sync")
    site.operate("suspend", "paused")
    site.operate("trigger", "paused")
    wait_until(lambda: site.count("ready") >= 5)

    def runs():
        return site.cluster.get(f"/v1/jobs/{site.job('tick')['job_id']}/runs?page_size=1000")["runs"]

    queued = {run["run_id"] for run in runs()}
    purged = site.app.control.purge()
    ended = {run["run_id"] for run in runs() if run["state"] == "SKIPPED" and run.get("error")}
    assert queued <= ended and purged == len(ended)
    wait_until(lambda: runs()[-1]["state"] == "READY", "the schedule continues")
    assert "NOT_SUSPENDED" not in site.cluster.command("job", "resume", site.job("paused")["job_id"], "-o", "json")


@pytest.mark.quick
def test_a_schedule_continues_after_a_purge_that_is_killed(site, monkeypatch):
    site.configure(TICK.replace("1}", "3600}"))
    site.celery("raftsman", "sync")
    site.operate("trigger", "tick")
    killed = []
    monkeypatch.setattr(_purge, "_resume", lambda _, job_id: killed.append(job_id))
    monkeypatch.setattr(_purge, "_SUSPENSION_MAX", "1s")
    site.app.control.purge()
    assert killed
    site.wait_for_state("tick", "WAITING")


@pytest.mark.quick
def test_a_purge_keeps_the_end_of_an_earlier_suspension(site):
    site.configure(TICK.replace("1}", "3600}"))
    site.celery("raftsman", "sync")
    site.cluster.command("job", "suspend", site.job("tick")["job_id"], "--for", "1h")
    site.operate("trigger", "tick")
    suspension = site.job("tick")["suspension"]
    site.app.control.purge()
    assert site.job("tick").get("suspension") == suspension


def test_a_purge_ends_a_requeued_occurrence(site):
    site.configure(TICK.replace("1}", "3600.5}"))
    site.celery("raftsman", "sync")
    tracker = TaskTracker(f"{site.prefix}.celery", access=cluster_at(site.url).access)

    @tracker.job()
    def requeue(ctx):
        wait_until(lambda: ctx.draining)
        ctx.snooze(0)

    with tracker:
        wait_until(lambda: site.count("executing"))
    wait_until(lambda: site.count("ready"))
    assert (site.app.control.purge(), site.count("ready"), site.job("tick")["state"]) == (1, 0, "WAITING")


@pytest.mark.quick
def test_inexact_entries_are_reported(site, monkeypatch):
    for reason, entry in {
        "both the day": {"schedule": crontab(0, 0, "mon", "1-7")},
        "own times": {"schedule": type("Sunrise", (schedule,), {})(5)},
        "own clock": {"schedule": crontab(nowfun=datetime.now)},
        "BeatLazyFunc": {"args": [BeatLazyFunc(datetime.now)]},
        "'link'": {"options": {"link": add.s(1)}},
        "'countdown'": {"options": {"countdown": 3}},
        "number of seconds": {"options": {"expires": datetime.now()}},
        "through an exchange": {"options": {"exchange": "feeds", "routing_key": "news"}},
    }.items():
        with pytest.raises(NotExpressible, match=reason):
            convert(site, **entry)
    monkeypatch.setitem(sys.modules, "django_celery_beat", sys)
    with pytest.raises(NotExpressible, match="django-celery-beat"):
        convert(site)


@pytest.mark.quick
def test_routes_and_options_apply(site):
    site.configure("task_routes = {'shop.*': {'queue': 'a'}}\ntimezone = 'Asia/Shanghai'\nbeat_cron_starting_deadline = 90")
    job = convert(site, schedule=crontab("*/15", "9-17", "mon-fri"), options={"expires": 30, "priority": 2})
    assert job["cron"] == {"expression": "*/15 9-17 * * 1-5", "time_zone": "Asia/Shanghai"}
    assert (job["misfire"], job["misfire_after"]) == ({"skip": {}}, "90000ms")
    assert (job["node_group"], job["start_deadline"], job["priority"]) == (f"{site.prefix}.a", "30000ms", 102)


@pytest.mark.parametrize("seed", range(40))
def test_a_crontab_has_the_same_times_in_the_cluster(site, seed):
    choose = random.Random(seed).choice
    day = choose(["day_of_week", "day_of_month"])
    fields = ["*", "*/2", "*/3", "*/5", "1-6/2", "5-2", "3", "1,2,6"]
    cron = crontab(choose([*fields, "*/45"]), choose(fields), month_of_year=choose(fields), **{day: choose(fields)})
    expression, time = convert(site, schedule=cron)["cron"]["expression"], datetime(2031, 1, 30, tzinfo=UTC)
    preview = json.loads(
        site.cluster.command("cron", "preview", expression, "--after", time.isoformat(), "-n", "100", "-o", "json")
    )
    assert len(preview) == 100
    for occurrence in preview:
        cron.nowfun = lambda time=time: time
        time += cron.remaining_estimate(time)
        assert datetime.fromisoformat(occurrence["time"]) - time == timedelta(), expression


def test_a_prefetched_run_expires_without_ending_its_schedule(site):
    site.configure(TICK + "beat_schedule['tick']['options'] = {'expires': 2}")
    worker = site.worker("-c", "1")
    site.start_held(early, "running")
    site.celery("raftsman", "sync")
    first = worker.wait_for_output(r"shop.tick\[(.*)\] received")[1]
    wait_until(lambda: site.count("skipped"), pause_seconds=0.2)
    site.release("running")
    wait_until(lambda: site.redis.hlen("starts") > 3)
    assert (site.app.AsyncResult(first).state, site.starts(first)) == ("REVOKED", 0)


def test_redbeat_leaves_out_the_synced_entries(site):
    site.configure(TICK + "redbeat_redis_url = result_backend\nbeat_max_loop_interval = 1")
    site.celery("raftsman", "sync")
    beat = site.spawn("beat", "beat", "-l", "info", "--scheduler", "redbeat.RedBeatScheduler")
    wait_until(lambda: beat.output().count("due task tick") >= 3)
    assert (site.count("submitted"), "WARNING" in beat.output()) == (1, False)


def test_an_unknown_scheduler_never_runs_beside_synced_entries(site):
    (site.folder / "other.py").write_text("import celery.beat\nclass Other(celery.beat.Scheduler):\n    tick = lambda _: 1\n")
    site.configure(TICK + "beat_scheduler = 'other:Other'")
    assert "skipped    tick: the beat scheduler other:Other is unknown" in site.celery("raftsman", "sync", status=3)
    site.configure(TICK)
    site.celery("raftsman", "sync")
    assert "may send synced entries a second time" in site.celery("beat", "--scheduler", "other:Other", status=1)


def test_a_sync_restarts_a_cancelled_schedule(site):
    site.configure(TICK)
    site.celery("raftsman", "sync")
    site.operate("cancel", "tick")
    assert "restarted  tick" in site.celery("raftsman", "sync")
    assert not site.job("tick").get("end_time")


def test_a_suspended_schedule_stays_suspended_in_another_queue(site):
    def is_suspended_after_sync(queue):
        site.configure(TICK + f"task_default_queue = {queue!r}")
        site.celery("raftsman", "sync")
        return site.job("tick", queue)["state"] == "SUSPENDED"

    assert not is_suspended_after_sync("celery")
    site.operate("suspend", "tick")
    assert is_suspended_after_sync("a")
    assert is_suspended_after_sync("a"), "the next deployment does not resume it"
    site.cluster.command("job", "resume", site.job("tick", "a")["job_id"])
    assert not is_suspended_after_sync("a")
    assert not is_suspended_after_sync("celery")


def test_a_sync_may_exceed_one_request(site):
    many = "beat_schedule = {f'tenant-{number}': {'task': 'shop.tick', 'schedule': 86400} for number in range(1001)}\n"
    site.configure(many + "beat_schedule['bad'] = {'task': 'shop.tick', 'schedule': 0}")
    assert "invalid    bad" in site.celery("raftsman", "sync", status=1)
    site.configure(many)
    assert site.celery("raftsman", "sync").count("created ") == 1001
    assert site.celery("raftsman", "sync", "--remove").count("pruned ") == 1001


@pytest.mark.parametrize("signal", ["on_after_configure", "on_after_finalize"])
def test_a_sync_prunes_nothing_after_a_handler_has_failed(site, signal):
    site.configure(TICK.replace("1}", "3600}"))
    site.celery("raftsman", "sync")
    site.configure()
    handler = f"@app.{signal}.connect\ndef add_entries(**_):\n    raise OSError('the database is down')\n"
    (site.folder / "tenants.py").write_text(f"from shop import app\n{handler}")
    assert "the database is down" in site.celery("-A", "tenants", "raftsman", "sync", status=1)
    assert site.job("tick")["state"] == "WAITING"
    assert "pruned     tick" in site.celery("-A", "tenants", "raftsman", "sync", "--remove")
    assert "the database is down" in site.celery("-A", "tenants", "raftsman", "sync", status=3)
    site.celery("-A", "tenants", "raftsman", "sync", "--allow-skipped")


def test_the_retry_of_a_schedules_run_replaces_its_result(site):
    site.configure("beat_schedule = {'bill': {'task': 'shop.late', 'args': ['bill', 'raise'], 'schedule': 86400}}")
    site.celery("raftsman", "sync")
    site.operate("trigger", "bill")
    celery_id = site.worker().wait_for_output(r"shop.late\[(.*)\] received")[1]
    wait_until(lambda: site.count("dead"), pause_seconds=0.2)
    runs = site.cluster.get(f"/v1/jobs/{site.job('bill')['job_id']}/runs")["runs"]
    site.cluster.command("job", "retry", next(run["run_id"] for run in runs if run["state"] == "DEAD"))
    wait_until(lambda: site.count("succeeded"), pause_seconds=0.2)
    assert site.app.AsyncResult(celery_id).state == "SUCCESS"
