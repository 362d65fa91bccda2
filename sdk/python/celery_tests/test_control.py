"""Remote control."""

import os

from python_kit import run, wait_until
from shop import add, early


def test_pings_leave_no_alarm_and_bounded_history(site):
    for _ in range(25):
        assert site.app.control.ping() == []
    site.worker()
    task = add.delay(1, 2)
    site.cluster.command("cluster", "limits", "--set", "finished_runs_max=100")
    try:
        for _ in range(1000):
            assert site.app.control.inspect(timeout=30).ping() == {"w1@test": {"ok": "pong"}}
        wait_until(lambda: site.count("finished", "celery.pidbox") <= 100, pause_seconds=0.5)
    finally:
        site.cluster.command("cluster", "limits", "--set", "finished_runs_max=1000000")
    assert (site.job(task.id)["state"], site.alarms()) == ("SUCCEEDED", set())


def test_a_command_for_a_dead_worker_ends_without_an_alarm(site):
    site.worker()
    site.kill(site.worker(name="w2"))
    assert site.app.control.ping(timeout=40) == [{"w1@test": {"ok": "pong"}}]
    assert site.count("ready", "celery.pidbox") + site.count("executing", "celery.pidbox") == 0
    assert site.alarms() <= {"tasktracker_offline"}


def test_a_lost_worker_raises_no_alarm_for_its_control_queue(site):
    site.worker()
    site.kill(site.worker(name="w2"))

    def subjects():
        alarms = site.cluster.get("/v1/alarms")["alarms"]
        return {alarm["subject"].partition("/")[0] for alarm in alarms if site.prefix in alarm["subject"]}

    wait_until(subjects, "the lost worker raises an alarm", timeout_seconds=120, pause_seconds=1)
    assert (site.alarms(), subjects()) == ({"tasktracker_offline"}, {f"{site.prefix}.celery"})

    def alarm():
        return next(alarm for alarm in site.cluster.get("/v1/alarms")["alarms"] if site.prefix in alarm["subject"])

    assert not alarm().get("silenced_until")
    site.cluster.command("alarm", "silence", "tasktracker_offline", alarm()["subject"], "--for", "1d")
    wait_until(lambda: alarm().get("silenced_until"), "the alarm is silenced", pause_seconds=0.2)


def test_commands_reach_a_busy_worker(site):
    worker = site.worker("-c", "1", "--prefetch-multiplier", "1")
    control = site.app.control
    site.start_held(early, "busy")
    assert control.inspect(["w1@test"], timeout=30).active()["w1@test"][0]["args"] == ["busy"]
    assert "holds the delayed tasks" in control.inspect(["w1@test"], timeout=30).scheduled()["w1@test"]["error"]
    assert control.ping(["other@test"], timeout=30) == []
    control.pool_grow(1)
    control.add_consumer("a")
    assert add.apply_async((1, 2), queue="a").get(50) == 3
    control.cancel_consumer("a")
    wait_until(lambda: not site.cluster.get(f"/v1/nodes?node_group={site.prefix}.a&online_only=true")["nodes"], pause_seconds=0.2)
    large = os.urandom(100_000).hex()
    site.start_held(early, large)
    assert "at most 65536" in control.inspect(timeout=30).active()["w1@test"]["error"]
    site.release("busy", large)
    control.shutdown()
    assert site.processes.wait_for_exit(worker) == 0


def test_a_new_rate_limit_releases_waiting_tasks(site):
    site.configure("task_default_rate_limit = '1/h'")
    worker, results = site.worker(), [add.delay(number, 0) for number in range(3)]
    worker.wait_for_output(rf"{results[-1].id}\] received")
    site.app.control.rate_limit(add.name, "100/s")
    assert [result.get(50) for result in results] == [0, 1, 2]


def test_a_probe_needs_no_application(site):
    site.worker()
    assert "pong" in run("celery", "--broker", site.url, "inspect", "ping", "--destination", "w1@test", "--timeout", "30")


def test_a_new_autoscale_maximum_adds_slots(site):
    site.worker("--autoscale", "1,1", "--prefetch-multiplier", "1")
    site.app.control.autoscale(2, 1, reply=True, timeout=30)
    site.start_held(early, "running")
    assert add.delay(1, 2).get(50) == 3
