"""Redis and PostgreSQL, on which the peers of the comparisons run. install-servers.sh installs them."""

import os
import statistics
import tempfile
import time
from pathlib import Path
from typing import Any

from python_kit import HOST, CommandError, Processes, reserve_port, run, wait_until

#: The installed peers, and the data of running systems.
PEERS = Path(os.environ.get("RAFTSMAN_PEERS") or Path.home() / ".cache/raftsman/peers").resolve()
PROGRAMS = PEERS / "servers/bin"

#: PostgreSQL refuses to run as root, so root starts it as this unprivileged user.
POSTGRES_UID = 65534
AS_POSTGRES_USER: dict[str, Any] = {"user": POSTGRES_UID, "group": POSTGRES_UID, "extra_groups": []} if os.geteuid() == 0 else {}


def reason_to_skip(server: str) -> str | None:
    """Explains why `redis-server` or `postgres` cannot run."""
    program = PROGRAMS / server
    if not program.exists():
        return f"{program} is missing; run benches/python_harness/install-servers.sh, which needs micromamba"
    if server == "postgres":
        try:
            run(program, "--version", cwd=PEERS, **AS_POSTGRES_USER)
        except PermissionError:
            return f"PostgreSQL's user cannot run {program}; install into a RAFTSMAN_PEERS that all users can read"
    return None


def redis_version() -> str:
    return "Redis " + run(PROGRAMS / "redis-server", "--version").split()[2].removeprefix("v=")


def start_redis(servers: Processes, port: int, fsync: str = "always") -> None:
    spawn_redis(servers, "redis", port, fsync)


def add_redis_replicas(servers: Processes, port: int, count: int) -> None:
    """Each replica syncs its own file, but the primary does not wait for it."""
    # The first transfer would otherwise wait five seconds for more replicas.
    query_redis(port, "config", "set", "repl-diskless-sync-max-replicas", str(count))
    for number in range(count):
        spawn_redis(servers, f"replica{number}", reserve_port(), "always", "--replicaof", HOST, port)
    wait_until(
        lambda: query_redis(port, "info", "replication").count("state=online") == count,
        "the replicas are online",
        pause_seconds=0.1,
        check=servers.check_running,
    )


def spawn_redis(servers: Processes, name: str, port: int, fsync: str, *options: object) -> None:
    data = servers.folder / name
    data.mkdir(exist_ok=True)
    storage = ("--dir", data, "--appendonly", "yes", "--appendfsync", fsync, "--save", "")
    servers.spawn(name, PROGRAMS / "redis-server", "--bind", HOST, "--port", port, *storage, *options)
    servers.wait_for_port(port)


def query_redis(port: int, *command: str) -> str:
    return run(PROGRAMS / "redis-cli", "-h", HOST, "-p", port, *command)


def postgres_version() -> str:
    return "PostgreSQL " + run(PROGRAMS / "postgres", "--version").split()[-1]


def start_postgres(servers: Processes, port: int) -> None:
    """Starts it with default settings. The user and the database are both named `bench`."""
    data, address = postgres_folder(servers, "postgres"), ("-h", HOST, "-p", port)
    run(PROGRAMS / "initdb", "-D", data, "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C", cwd=data, **AS_POSTGRES_USER)
    servers.spawn("postgres", PROGRAMS / "postgres", "-D", data, *address, "-k", "", **AS_POSTGRES_USER)
    wait_until(
        lambda: run(PROGRAMS / "createdb", *address, "-U", "bench", "--echo", "bench"),
        "the database is created",
        pause_seconds=0.1,
        tolerate=(CommandError,),
        check=servers.check_running,
    )


def add_postgres_standbys(servers: Processes, port: int, count: int) -> None:
    """Each commit then waits until a majority of all copies has synced it."""
    for number in range(count):
        data = postgres_folder(servers, f"standby{number}")
        source = ("-h", HOST, "-p", port, "-U", "bench", "--checkpoint=fast", "--create-slot", "--slot", data.name)
        run(PROGRAMS / "pg_basebackup", *source, "-D", data, "--write-recovery-conf", cwd=data, **AS_POSTGRES_USER)
        servers.spawn(data.name, PROGRAMS / "postgres", "-D", data, "-h", HOST, "-p", reserve_port(), "-k", "", **AS_POSTGRES_USER)
    query_postgres(port, f"ALTER SYSTEM SET synchronous_standby_names = 'ANY {(count + 1) // 2} (*)'")
    query_postgres(port, "SELECT pg_reload_conf()")
    wait_until(
        lambda: int(query_postgres(port, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'")) == count,
        "the standbys are in the quorum",
        pause_seconds=0.1,
        check=servers.check_running,
    )


def postgres_folder(servers: Processes, name: str) -> Path:
    data = servers.folder / name
    data.mkdir(mode=0o700)
    if AS_POSTGRES_USER:
        servers.folder.chmod(0o755)
        os.chown(data, POSTGRES_UID, POSTGRES_UID)
    return data


def query_postgres(port: int, statement: str) -> str:
    return run(PROGRAMS / "psql", "-h", HOST, "-p", port, "-U", "bench", "-XAtc", statement)


def describe_host() -> str:
    """The cores, their load, and the median time to sync 4 KiB on the disk that holds the systems' data."""
    PEERS.mkdir(parents=True, exist_ok=True)
    times_ms = []
    with tempfile.TemporaryFile(dir=PEERS, buffering=0) as file:
        for _ in range(100):
            file.write(bytes(4096))
            began = time.monotonic()
            os.fdatasync(file.fileno())
            times_ms.append((time.monotonic() - began) * 1000)
    return f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f} at the start, fdatasync p50 {statistics.median(times_ms):.2f} ms"
