"""What cannot work is reported at start-up, with the alternative."""

import celery
import pytest
from celery.exceptions import ImproperlyConfigured

import shop


@pytest.mark.quick
@pytest.mark.parametrize(
    ("code", "advice"),
    [
        ("result_backend = 'rpc://'", "use Redis or a database"),
        ("broker_use_ssl = True", "ca_file"),
        ("broker_transport_options = {'global_keyprefix': 'x'}", "prefix such as"),
        ("broker_url += '&timeout=1'", "unknown option 'timeout'"),
        ("broker_url += '&request_timeout=nan'", "positive number"),
        ("broker_url += '&priorities=high'", "redis or rabbitmq"),
        ("broker_url = broker_url.replace('//', '//:secret@')", "token_file"),
        ("broker_url = broker_url.replace(',', ';raftsman://')", "in one URL"),
    ],
)
def test_unsupported_settings(site, code, advice):
    site.configure(code)
    with pytest.raises(ImproperlyConfigured, match=advice) as raised:
        site.app.connection_for_write().connect()
    assert "secret" not in str(raised.value)


@pytest.mark.quick
def test_an_unsupported_version(site, monkeypatch):
    monkeypatch.setattr(celery, "VERSION", (5, 5, 0))
    with pytest.raises(ImproperlyConfigured, match=r"install Celery 5\.6 or 5\.7"):
        shop.add.delay(1, 2)


def test_a_worker_that_cannot_work_exits(site, monkeypatch):
    assert f"node group '{site.prefix}.other'" in site.celery("worker", "-c", "1", "-Q", "other", status=1)
    (site.folder / "token").write_text(
        site.cluster.token_for(f"{site.prefix}-2", "tasktracker", groups=[f"{site.prefix}.celery"])
    )
    assert "roles tasktracker and submitter" in site.celery("worker", "-c", "1", status=1)
    monkeypatch.setenv("CELERY_CUSTOM_WORKER_POOL", "celery.concurrency.base:BasePool")
    assert "use --pool prefork" in site.celery("worker", "--pool", "custom", status=1)
    site.configure("result_backend = 'rpc://'")
    assert "use Redis or a database" in site.celery("worker", status=1)


def test_settings_without_effect_are_logged(site):
    site.configure("from kombu import Queue\ntask_queues = [Queue('celery', message_ttl=5, max_priority=9)]")
    output = site.worker("-E").output()
    for advice in ("instead of Flower", "use the task option expires", "priorities=rabbitmq"):
        assert advice in output


def test_another_broker_still_works(site):
    site.configure("broker_url = result_backend")
    site.worker()
    assert shop.add.delay(1, 2).get(50) == 3
