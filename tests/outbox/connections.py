"""The scenarios about reaching an outbox's table: claims, TLS, moves of the database, and settings that hide rows."""

import re
import signal
import socket
from collections.abc import Callable
from pathlib import Path

from databases import MySql, Postgres, Server
from outbox_cluster import OutboxCluster, job, outbox_cluster, shop, wait_until_empty
from python_kit import HOST, Process, reserve_port, run, wait_until


def wait_for_failure(cluster: OutboxCluster, text: str) -> None:
    """The text of a raised alarm changes only once a minute, so the cause is read from the log."""

    def last_state() -> str:
        return "".join(re.findall(r"(?:cannot drain|draining) the outbox.*", cluster.jobtrackers[0].output())[-1:])

    wait_until(lambda: text in last_state(), f"the log says '{text}'")
    cluster.wait_for_alarm("outbox_unreachable")
    assert not cluster.passes_health_check("--outbox")


def create_certificate(folder: Path, name: str, *options: object) -> tuple[Path, Path]:
    """Like the certificates that the databases and their manuals create, it has its name only in the subject."""
    files = folder / f"{name}.crt", folder / f"{name}.key"
    run("openssl", "req", "-new", "-x509", "-nodes", "-subj", f"/CN={name}", "-out", files[0], "-keyout", files[1], *options)
    return files


def second_cluster_takes_nothing_until_the_claim_moves(server: Server) -> None:
    with shop(server) as (first, sql, name), outbox_cluster(server.binary, server.url(name)) as second:
        first.kill(0)
        sql.insert(job("waits"))
        assert "raftsman outbox claim" in second.wait_for_alarm("outbox_claimed")
        assert second.doctor() == "wrong: another cluster has claimed its table"
        second.jobtrackers[0].wait_for_output(f"raftsman outbox claim --url-file {second.url_file}")
        assert second.passes_health_check("--ready") and not second.passes_health_check("--outbox")
        assert (second.submits(), sql.rows_left()) == ({}, 1)
        first.start_again(0)
        wait_until_empty(sql)

        second.output("outbox", "claim", "--url-file", second.url_file)
        sql.insert(job("later"))
        second.wait_for_submits("later")
        wait_until(lambda: second.passes_health_check("--outbox"), "the second cluster is healthy")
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
        server.url(name, host="localhost", query=f"?sslrootcert={other_ca}/ca.pem"): "untrusted CA",
        server.url(name, query=f"?sslrootcert={server.ca_file}"): "is for localhost, not for",
        server.url(name, host="localhost", query="?sslmode=require"): "parameter sslrootcert",
        server.url(name, query="?pgbouncer=true"): "parameter pgbouncer",
    }
    with outbox_cluster(server.binary, next(iter(failures))) as cluster, server.connect(name) as sql:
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
    with server.pgbouncer() as port, outbox_cluster(server.binary, server.url(name, port=port)) as cluster, server.connect(name) as sql:
        sql.insert(job("small"), job("large", payload="x" * 100_000), "{")
        cluster.wait_for_submits("small", "large")
        cluster.wait_for_alarm("outbox_rejected")
        assert sql.rows_left() == 1
        assert "cannot drain" not in cluster.jobtrackers[0].output()


def verify_ca_checks_the_issuer_and_not_the_name(server: Server) -> None:
    name, (ca, ca_key) = server.create_database(), create_certificate(server.folder, "generated-ca")
    issued = ("-CA", ca, "-CAkey", ca_key, "-addext", "basicConstraints=CA:FALSE")
    server.present(*create_certificate(server.folder, "generated", *issued))
    with outbox_cluster(server.binary, server.url(name, query=f"?sslrootcert={ca}")) as cluster, server.connect(name) as sql:
        sql.insert(job("waits"))
        wait_for_failure(cluster, "has no subject alternative name")
        named = server.folder / "named.pem"
        named.write_bytes(server.ca_file.read_bytes())
        cluster.url_file.write_text(server.url(name, query=f"?sslmode=verify-ca&sslrootcert={named}"))
        wait_for_failure(cluster, "untrusted CA")
        named.write_bytes(ca.read_bytes())
        cluster.wait_for_submits("waits")
    server.present(server.certificate, server.key)


def drain_follows_its_url_while_the_old_database_stays_up(server: Server) -> None:
    with shop(server) as (cluster, _, _), server.connect(new := server.create_database()) as sql:
        sql.insert(job("moved"))
        cluster.url_file.write_text(server.url(new))
        cluster.wait_for_submits("moved")
        assert "cannot drain" not in cluster.jobtrackers[0].output()


def demoted_server_is_a_failure_without_any_row(server: Server) -> None:
    with shop(server) as (cluster, sql, _):
        server.set_read_only(True)
        wait_for_failure(cluster, "the database is read-only")
        server.set_read_only(False)
        cluster.wait_for_state("draining")
        sql("REVOKE UPDATE ON raftsman_outbox FROM drain")
        cluster.url_file.touch()
        wait_for_failure(cluster, "denied")


def follower_tries_its_own_connection(server: Server) -> None:
    url = server.url(server.create_database())
    with outbox_cluster(server.binary, url, nodes=2) as cluster:
        wait_until(lambda: sorted(map(cluster.state, cluster.nodes)) == ["draining", "standby"], "both nodes have connected")
        assert "could drain it as the leader" in cluster.doctor()
        cluster.url_file.write_text(url.replace("hunter2", "hunter3"))
        wait_until(lambda: set(map(cluster.state, cluster.nodes)) == {"unreachable"}, "both nodes have failed")
        assert cluster.doctor().count("cannot use its URL or its database") == 2


def self_signed_certificate_is_accepted_if_it_is_the_trusted_one(server: Server) -> None:
    name, (other, _) = server.create_database(), create_certificate(server.folder, "other")
    certificate, key = create_certificate(server.folder, "localhost")
    server.present(certificate, key)
    url = server.url(name, host="localhost", query=f"?sslmode=verify-ca&sslrootcert={other}")
    with outbox_cluster(server.binary, url) as cluster, server.connect(name) as sql:
        wait_for_failure(cluster, "is self-signed")
        for host, mode in (("localhost", "verify-full"), (HOST, "verify-ca")):
            cluster.url_file.write_text(server.url(name, query=f"?sslrootcert={certificate}"))
            wait_for_failure(cluster, "has no subject alternative name")
            sql.insert(job(mode))
            cluster.url_file.write_text(server.url(name, host=host, query=f"?sslmode={mode}&sslrootcert={certificate}"))
            wait_until_empty(sql)
    server.present(server.certificate, server.key)


def row_level_security_is_a_failure_unless_every_row_passes(server: Server) -> None:
    guide = Path("docs/guides/outbox.md").read_text().splitlines()
    policy = next(line for line in guide if line.startswith("CREATE POLICY")).replace("TO raftsman ", "TO drain ")
    with shop(server) as (cluster, sql, _):
        sql("CREATE POLICY readers ON raftsman_outbox FOR SELECT USING (true)")
        sql("CREATE POLICY owners ON raftsman_outbox TO postgres USING (true)")
        sql("CREATE POLICY tenants ON raftsman_outbox USING (job LIKE '%tenant%')")
        for hide, show in (
            ("ALTER TABLE raftsman_outbox ENABLE ROW LEVEL SECURITY", policy),
            ("CREATE POLICY few ON raftsman_outbox AS RESTRICTIVE USING (seq < 0)", "DROP POLICY few ON raftsman_outbox"),
        ):
            sql(hide)
            sql.insert(job("hidden"))
            wait_for_failure(cluster, "row-level security")
            sql(show)
            wait_until_empty(sql)
            wait_until(lambda: not cluster.alarms(), "the alarm recovers")


def host_that_never_responds_leaves_time_for_the_next(server: Server) -> None:
    name = server.create_database()
    with socket.create_server((HOST, 0)) as frozen, server.connect(name) as sql:
        sql.insert(job("waits"))
        with outbox_cluster(server.binary, server.url(name, host=f"{HOST}:{frozen.getsockname()[1]},{HOST}")) as cluster:
            cluster.wait_for_submits("waits")


def failed_handshakes_become_rarer(server: Server) -> None:
    url = server.url(server.create_database(), host="localhost", query="?sslmode=verify-full")
    with outbox_cluster(server.binary, url) as cluster:
        wait_for_failure(cluster, "attempts become rarer")


def scenarios_for(server: Server) -> list[Callable[[Server], None]]:
    common: list[Callable[[Server], None]] = [
        second_cluster_takes_nothing_until_the_claim_moves,
        all_development_clusters_share_one_claim,
        failures_are_reported_without_the_password_and_tls_is_verified,
        verify_ca_checks_the_issuer_and_not_the_name,
        drain_follows_its_url_while_the_old_database_stays_up,
        demoted_server_is_a_failure_without_any_row,
        follower_tries_its_own_connection,
    ]
    if isinstance(server, MySql):
        return [*common, failed_handshakes_become_rarer]
    return [
        *common,
        drain_works_through_pgbouncer,
        self_signed_certificate_is_accepted_if_it_is_the_trusted_one,
        row_level_security_is_a_failure_unless_every_row_passes,
        host_that_never_responds_leaves_time_for_the_next,
    ]
