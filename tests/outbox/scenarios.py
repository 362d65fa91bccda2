"""Usage: scenarios.py RAFTSMAN DATABASE. Checks each rule of the outbox with a real database and a single JobTracker."""

import base64
import contextlib
import json
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from databases import Connection, Postgres, Server, running_server
from outbox_cluster import OutboxCluster, job, single_node
from python_kit import Process, exit_on_signals, reserve_port, run, wait_until

#: This is more than the drain reads at once.
MANY = 1200


@contextlib.contextmanager
def shop(server: Server) -> Iterator[tuple[OutboxCluster, Connection, str]]:
    name = server.create_database()
    with single_node(server.binary, server.url(name)) as cluster, server.connect(name) as sql:
        yield cluster, sql, name


def wait_until_empty(sql: Connection) -> None:
    wait_until(lambda: sql.rows_left() == 0, "the table is empty")


def commit_gives_one_job_in_any_order_and_rollback_none(server: Server) -> None:
    with shop(server) as (cluster, sql, name), server.connect(name) as slow, server.connect(name) as undone:
        for connection, task_id in ((slow, "slow"), (undone, "undone")):
            connection("BEGIN")
            connection.insert(job(task_id))
        # Neither open transaction holds up the rows behind it.
        quick = [f"quick-{number}" for number in range(20)]
        sql.insert(*map(job, quick))
        cluster.wait_for_submits(*quick)
        wait_until_empty(sql)
        undone("ROLLBACK")
        slow("COMMIT")
        cluster.wait_for_submits(*quick, "slow")
        wait_until_empty(sql)
        assert [each["spec"]["task_id"] for each in cluster.jobs()] == [*quick, "slow"]
        assert "cannot drain" not in cluster.jobtrackers[0].output()
        assert cluster.metrics(cluster.nodes[0])['raftsman_outbox_submitted_total{outbox="shop"}'] == len(quick) + 1
        assert cluster.doctor().startswith("ok: n0 drains it")


def payload_arrives_unchanged(server: Server) -> None:
    small = '{"b": 1.0, "a": 12345678901234567890123, "a": "\\u0000 \U0001f4e6"}'
    payloads = {"small": small, "large": json.dumps(["x" * 200_000], indent=1)}
    with shop(server) as (cluster, sql, _):
        sql.insert(*(f'{job(name)[:-1]}, "payload": {payload}}}' for name, payload in payloads.items()))
        cluster.wait_for_submits(*payloads)
        for each in cluster.jobs():
            spec = cluster.call(f"jobs/{each['job_id']}")["job"]["spec"]
            assert base64.b64decode(spec["payload_base64"]).decode() == payloads[spec["task_id"]]


def rejected_row_stays_with_its_error_and_blocks_nothing(server: Server) -> None:
    rejected = {
        "{": "not valid JSON",
        job("typo", **{"pri\u00f6\0": 1}): "INVALID_ARGUMENT",
        job("group", node_group="bank"): "not for node group bank",
        job("kind", kind="sh"): "not for kind sh",
        job("foreign"): "belongs to a job of a kind",
        job("taken", on_conflict="REJECT"): "JOB_EXISTS",
        job("gated", gate={"name": "exports"}): "GATE_NOT_FOUND",
        job("huge", payload="x" * (13 << 20)): "larger than",
    }
    with shop(server) as (cluster, sql, _):
        cluster.call("jobs", json.loads(job("foreign", kind="refund")))
        sql.insert(job("taken"), *rejected, job("last"))
        cluster.wait_for_submits("foreign", "taken", "last")
        wait_until(lambda: "(8 in all)" in cluster.alarms().get("outbox_rejected", ""), "the alarm counts all rejected rows")
        for (error,), expected in zip(sql("SELECT error FROM raftsman_outbox ORDER BY seq"), rejected.values(), strict=True):
            assert expected in error, error
        assert cluster.metrics(cluster.nodes[0])['raftsman_outbox_rejected_rows{outbox="shop"}'] == len(rejected)
        assert cluster.doctor() == "wrong: n0 drains it with a lag of 0 s; rejected rows: 8"

        cluster.output("gate", "set", "exports", "--node-group", "orders", "--concurrency", "1")
        sql("DELETE FROM raftsman_outbox WHERE error NOT LIKE '%GATE_NOT_FOUND%'")
        sql("UPDATE raftsman_outbox SET error = NULL")
        cluster.wait_for_submits("foreign", "taken", "last", "gated")
        wait_until(lambda: not cluster.alarms(), "the alarm recovers")


def full_node_group_delays_only_its_own_rows_and_keeps_their_order(server: Server) -> None:
    def is_full() -> bool:
        try:
            cluster.call("jobs", json.loads(job(f"filler-{time.monotonic()}")))
        except OSError as error:
            return "429" in str(error)
        return False

    with shop(server) as (cluster, sql, _):
        cluster.output("cluster", "limits", "--set", "group_waiting_max=1")
        wait_until(is_full, "the node group is full", pause_seconds=0.2)
        fillers, delayed = list(cluster.submits()), [f"delayed-{number}" for number in range(MANY)]
        sql.insert(*map(job, delayed), job("other", node_group="mail"))
        cluster.wait_for_submits(*fillers, "other")
        assert "has waited" in cluster.wait_for_alarm("outbox_lag")
        assert sql("SELECT count(*), count(error) FROM raftsman_outbox") == [(MANY, 0)]

        cluster.output("cluster", "limits", "--set", "group_waiting_max=0")
        sql.insert(job("last"))
        wait_until_empty(sql)
        assert list(cluster.submits().items()) == [(task_id, 1) for task_id in (*fillers, "other", *delayed, "last")]


def row_that_outlives_its_submit_gives_no_second_job(server: Server) -> None:
    with shop(server) as (cluster, sql, _):
        sql("REVOKE DELETE ON raftsman_outbox FROM drain")
        sql.insert(job("first"))
        cluster.wait_for_state("unreachable")
        [(sequence, random_id)] = sql("SELECT seq, id FROM raftsman_outbox")
        cluster.restart(0)
        sql("GRANT DELETE ON raftsman_outbox TO drain")
        wait_until_empty(sql)
        # A restore of the database brings the row back. Another row that has its random id is still another row.
        restore = f"INSERT INTO raftsman_outbox (seq, id, job) {server.overriding} VALUES (%s, %s, %s), (%s, %s, %s)"
        sql(restore, sequence, random_id, job("first"), sequence + 1, random_id, job("second"))
        wait_until_empty(sql)
        cluster.wait_for_submits("first", "second")


def second_cluster_takes_nothing_until_the_claim_moves(server: Server) -> None:
    with shop(server) as (first, sql, name):
        first.wait_for_state("draining")
        with single_node(server.binary, server.url(name)) as second:
            first.kill(0)
            sql.insert(job("waits"))
            assert "raftsman outbox claim" in second.wait_for_alarm("outbox_claimed")
            assert second.doctor() == "wrong: another cluster has claimed its table"
            assert (second.submits(), sql.rows_left()) == ({}, 1)
            first.start_again(0)
            wait_until_empty(sql)

            second.output("outbox", "claim", "--url-file", second.url_file)
            sql.insert(job("later"))
            second.wait_for_submits("later")
            first.wait_for_alarm("outbox_claimed")
            assert first.submits() == {"waits": 1}


def all_development_clusters_share_one_claim(server: Server) -> None:
    name = server.create_database()
    with server.connect(name) as sql:
        for task_id in ("one", "two"):
            sql.insert(job(task_id, node_group="default", kind="echo", payload="hello"))
            with Process(server.folder / "dev.log", server.binary, "dev", "--port", "0", "--outbox", server.url(name)) as dev:
                address = dev.wait_for_output(r"^ *JobTrackers .*?(\S+)$")[1]
                wait_until_empty(sql)
                assert "hello" in run(server.binary, "--addr", address, "job", "wait", "--task-id", task_id)
                dev.stop(signal.SIGTERM)
        assert sql("SELECT cluster_id FROM raftsman_outbox_claim") == [("dev",)]


def failures_are_reported_without_the_password_and_tls_is_verified(server: Server) -> None:
    name, other_ca = server.create_database(), server.folder / "other"
    other_ca.mkdir()
    run(server.binary, "tls", "ca", "create", "--directory", other_ca)
    failures = {
        server.url(name, port=reserve_port()): "refused",
        server.url(name).replace("hunter2", "hunter2x"): "drain",
        server.url(name, host="localhost", query=f"?sslrootcert={other_ca}/ca.pem"): "certificate",
        server.url(name, query=f"?sslrootcert={server.ca_file}"): "not valid for name",
        server.url(name, host="localhost", query="?sslmode=require"): "parameter sslrootcert",
    }
    with single_node(server.binary, next(iter(failures))) as cluster, server.connect(name) as sql:
        sql.insert(job("waits"))
        for url, expected in failures.items():
            cluster.url_file.write_text(url)
            cluster.jobtrackers[0].wait_for_output(f"cannot drain the outbox.*{expected}")
        assert "hunter2" not in cluster.wait_for_alarm("outbox_unreachable") + cluster.jobtrackers[0].output()
        assert cluster.doctor() == "wrong: n0 cannot use its URL or its database"
        assert cluster.submits() == {}
        cluster.url_file.write_text(server.url(name, host="localhost", query=f"?sslmode=verify-full&sslrootcert={server.ca_file}"))
        cluster.wait_for_submits("waits")


def drain_works_through_pgbouncer(server: Server) -> None:
    assert isinstance(server, Postgres)
    name = server.create_database()
    with server.pgbouncer() as port, single_node(server.binary, server.url(name, port=port)) as cluster, server.connect(name) as sql:
        sql.insert(job("small"), job("large", payload="x" * 100_000), "{")
        cluster.wait_for_submits("small", "large")
        cluster.wait_for_alarm("outbox_rejected")
        assert sql.rows_left() == 1
        assert "cannot drain" not in cluster.jobtrackers[0].output()


SCENARIOS: list[Callable[[Server], None]] = [
    commit_gives_one_job_in_any_order_and_rollback_none,
    payload_arrives_unchanged,
    rejected_row_stays_with_its_error_and_blocks_nothing,
    full_node_group_delays_only_its_own_rows_and_keeps_their_order,
    row_that_outlives_its_submit_gives_no_second_job,
    second_cluster_takes_nothing_until_the_claim_moves,
    all_development_clusters_share_one_claim,
    failures_are_reported_without_the_password_and_tls_is_verified,
]


def main() -> None:
    exit_on_signals()
    binary, kind = Path(sys.argv[1]), sys.argv[2]
    with running_server(binary, kind) as server:
        for scenario in SCENARIOS + ([drain_works_through_pgbouncer] if kind == "postgres" else []):
            began = time.monotonic()
            scenario(server)
            print(f"{kind}: {scenario.__name__}: ok after {time.monotonic() - began:.1f} s", flush=True)


if __name__ == "__main__":
    main()
