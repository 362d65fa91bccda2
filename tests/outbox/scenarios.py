"""Usage: scenarios.py RAFTSMAN DATABASE. Checks each rule of the outbox with a real database.

The rules about rows are here, and those about reaching the table are in connections.py.
"""

import base64
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import connections
from databases import Server, running_server
from outbox_cluster import job, shop, wait_until_empty
from python_kit import Process, exit_on_signals, wait_until

#: This is more than the drain reads at once.
MANY = 1200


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
        assert cluster.doctor() == "wrong: n0 drains it with a lag of 0 s; rejected rows: at least 8"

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


def row_merges_only_into_a_job_that_does_its_work(server: Server) -> None:
    def row(**fields: object) -> str:
        return json.dumps({"task_id": "order", "node_group": "orders", "kind": "ship", "payload": {"a": 1, "b": 2}, **fields})

    merged = [row(), row(payload={"b": 2, "a": 1}), row(payload="other", on_conflict="IGNORE")]
    rejected = [row(kind="bill"), row(payload="other"), row(params={"a": "b"}), row(secret_params={"a": "b"})]
    rejected += [row(kind="bill", on_conflict="IGNORE"), row(trigger_delay="1h")]
    with shop(server) as (cluster, sql, _):
        sql.insert(row(), *merged, *rejected)
        wait_until(lambda: sql("SELECT count(*), count(error) FROM raftsman_outbox") == [(6, 6)], "only the rejected rows are left")
        assert sql("SELECT job FROM raftsman_outbox WHERE error LIKE '%JOB_EXISTS%' ORDER BY seq") == [(each,) for each in rejected]
        [first] = cluster.jobs()

        cluster.output("job", "cancel", first["job_id"])
        sql("UPDATE raftsman_outbox SET error = NULL WHERE job = %s", rejected[0])
        sql.insert(row(task_id=""), row(task_id=""))
        wait_until(lambda: sql.rows_left() == len(rejected) - 1, "three more rows are submitted")
        assert [each["spec"]["kind"] for each in cluster.jobs()] == ["ship", "bill", "ship", "ship"]


def row_gets_its_own_job_after_a_cancelled_one(server: Server) -> None:
    row = json.dumps({"task_id": "order", "node_group": "orders", "kind": "ship"})
    with shop(server) as (cluster, sql, _), tempfile.TemporaryDirectory() as folder:
        script = f"trap '' TERM; echo >> {folder}/starts; until [ -e {folder}/end ]; do sleep 0.1; done"
        worker = ("--addr", cluster.addresses, "tasktracker", "run", "-g", "orders", "--runner", "shell", "--command", script)
        with Process(server.folder / "worker.log", server.binary, *worker):
            sql.insert(row)
            wait_until(Path(folder, "starts").exists, "the first job runs")
            cluster.output("job", "cancel", cluster.jobs()[0]["job_id"])
            sql.insert(row, job("later", node_group="mail"))
            wait_until(lambda: "later" in cluster.submits(), "the row behind it is submitted")
            Path(folder, "end").touch()
            wait_until(lambda: Path(folder, "starts").read_text() == "\n\n", "the second job runs")


def star_allows_all_but_scripts_and_a_new_scope_retries_recent_rows(server: Server) -> None:
    call = {"kind": "raftsman.http", "payload": {"url": "https://shop.example/"}}
    unnamed = [
        job("shell", kind="sh", payload="true"),
        job("python", kind="python"),
        job("step", kind="workflow", steps=[{"name": "a", "command": "true"}]),
        job("spawn", may_spawn=[{"kind": "sh"}]),
        job("script"),
    ]
    with shop(server) as (cluster, sql, _):
        cluster.call("jobs", json.loads(job("script", kind="sh", payload="true")))
        sql.insert(job("old", kind="digest"), job("new", kind="digest"), job("bank", node_group="bank"), job("call", **call), *unnamed)
        wait_until(lambda: not sql("SELECT 1 FROM raftsman_outbox WHERE error IS NULL"), "all rows are rejected")
        sql("UPDATE raftsman_outbox SET created_at = '2020-01-01' WHERE job = %s", job("old", kind="digest"))

        cluster.restart_with("outbox.node_groups=shop=*", "outbox.kinds=shop=*+raftsman.http", "auth.script_kinds=python")
        sql.insert(job("last", kind="invented", failure_handler="invented.failed"))
        wait_until(lambda: "last" in cluster.submits(), "the last row is submitted", tolerate=(OSError,))
        cluster.wait_for_submits("script", "new", "bank", "call", "last")
        assert len(sql("SELECT 1 FROM raftsman_outbox WHERE error IS NOT NULL")) == 1 + len(unnamed)


SCENARIOS: list[Callable[[Server], None]] = [
    commit_gives_one_job_in_any_order_and_rollback_none,
    payload_arrives_unchanged,
    rejected_row_stays_with_its_error_and_blocks_nothing,
    full_node_group_delays_only_its_own_rows_and_keeps_their_order,
    row_that_outlives_its_submit_gives_no_second_job,
    row_merges_only_into_a_job_that_does_its_work,
    row_gets_its_own_job_after_a_cancelled_one,
    star_allows_all_but_scripts_and_a_new_scope_retries_recent_rows,
]


def main() -> None:
    exit_on_signals()
    binary, kind = Path(sys.argv[1]), sys.argv[2]
    with running_server(binary, kind) as server:
        for scenario in SCENARIOS + connections.scenarios_for(server):
            began = time.monotonic()
            scenario(server)
            print(f"{kind}: {scenario.__name__}: ok after {time.monotonic() - began:.1f} s", flush=True)


if __name__ == "__main__":
    main()
