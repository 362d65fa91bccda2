"""Asks a real Prometheus, which scrapes a running cluster, for every rule and every panel: `main.py RAFTSMAN`.

Each has to give data, with the labels that its legend names. That cluster speaks TLS and asks for tokens, so what `prometheus.yml` has in
comments for such a one counts; it has to reach an open cluster as it is. `scripts/test/test-monitoring.sh` brings Prometheus.
"""

import contextlib
import itertools
import json
import re
import ssl
import sys
import tempfile
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from python_kit import (
    CommandError,
    Durations,
    Node,
    Processes,
    WaitTimeoutError,
    exit_on_signals,
    join_flag,
    reserve_address,
    run,
    time_limit,
    wait_until,
)

HERE = Path(__file__).resolve().parents[2]
MONITORING = HERE / "monitoring"
# The timeouts for one step, for data of all queries, and for the whole test.
STEP_SECONDS_MAX = 30
DATA_SECONDS_MAX = 120
TEST_SECONDS_MAX = 360
# What Grafana puts in.
VARIABLES = {"$job": "raftsman", "$tasktrackers": "raftsman-tasktrackers", "$node_group": ".*", "$__rate_interval": "10s"}
COMPARISON = re.compile(r" (==|!=|<=|>=|<|>) (?!bool)")
CODE = re.compile(r'code=~?"[^"]*",?')
# A setting in a comment, and no sentence.
COMMENTED = re.compile(r"^( +)# (\w+: )", re.MULTILINE)


def wait(processes, description, condition):
    """Waits for a condition that can raise errors while the servers start."""
    return wait_until(
        condition, description, timeout_seconds=STEP_SECONDS_MAX, pause_seconds=0.2,
        tolerate=(AssertionError, CommandError, OSError), check=processes.check_running,
    )


def get(base, path, **query):
    """What an API of Prometheus answers."""
    try:
        with urllib.request.urlopen(f"{base}{path}?{urllib.parse.urlencode(query)}", timeout=5) as answer:
            return json.load(answer)["data"]
    except urllib.error.HTTPError as error:
        # It has just started: whoever waits asks again.
        if error.code == 503:
            raise
        raise SystemExit(f"{path} {query}: {error.read().decode()}") from None


def close(raftsman, into):
    """Makes certificates; returns the settings with which a JobTracker speaks TLS alone and asks for tokens."""
    for words in (["ca", "create"], ["cert", "create", "127.0.0.1"]):
        run(raftsman, "tls", *words, "--directory", into)
    files = {"ca_file": "ca.pem", "cert_file": "127.0.0.1.pem", "key_file": "127.0.0.1-key.pem"}
    settings = [f"tls.{name}={into / file}" for name, file in files.items()]
    return [*settings, "tls.client_mode=require", "tls.peer_mode=require", "auth.mode=token"]


def start_jobtrackers(raftsman, into, processes, count, settings):
    """So many that are to be one cluster. Returns their addresses for clients."""
    nodes = [Node(f"n{number + 1}") for number in range(count)]
    for node in nodes:
        processes.spawn(f"{into.name}-{node.name}", *node.command(raftsman, into, join_flag(nodes), settings=settings))
    return [node.address for node in nodes]


def make_tokens(raftsman, into, address, first):
    """Files for an admin, who has the first token, and for each of those who call by themselves."""
    (into / "admin-token").write_text(first)
    reach = ["--addr", address, "--ca-file", into / "ca.pem", "--token-file", into / "admin-token"]
    for role in ("viewer", "tasktracker"):
        (into / f"{role}-token").write_text(run(raftsman, "auth", "create", role, "--role", role, "-o", "id", *reach))


def start_prometheus(into, processes, jobtrackers, tasktracker, is_closed):
    """One that reads the configuration that ships, and finds beside it the files that are named there. Returns its address."""
    config = (MONITORING / "prometheus.yml").read_text().replace("15s", "1s")
    for old, new in {
        '["n1:5870", "n2:5870", "n3:5870"]': json.dumps(jobtrackers),
        '["w1:5880", "w2:5880"]': json.dumps([tasktracker]),
        "rules.yml": str(MONITORING / "rules.yml"),
    }.items():
        assert old in config, f"monitoring/prometheus.yml has no {old}"
        config = config.replace(old, new)
    (into / "prometheus.yml").write_text(COMMENTED.sub(r"\1\2", config) if is_closed else config)
    address = reserve_address()
    processes.spawn(
        f"{into.name}-prometheus", "prometheus", f"--config.file={into / 'prometheus.yml'}", f"--storage.tsdb.path={into / 'prometheus'}",
        f"--web.listen-address={address}", "--log.level=warn",
    )
    return f"http://{address}"


def start(raftsman, into, processes, count, is_closed):
    """So many JobTrackers, a TaskTracker and a Prometheus. Returns the address of the last and one of the first."""
    (into / "backups").mkdir(parents=True)
    tasktracker, nobody = reserve_address(), reserve_address()
    settings = [
        # An alarm that is raised at once, and a target that does not hear it.
        "alarms.evaluate_every=1s", "alarms.no_tasktracker_after=0ms", f"alarms.webhooks=ops=http://{nobody}/",
        # A full disk is no matter here.
        "limits.disk_free_min_percent=0",
        # Only a node that writes backups exports their age.
        f"backup.dir={into / 'backups'}",
    ]
    trust, secrets = [], []
    if is_closed:
        settings += close(raftsman, into)
        trust = ["--ca-file", into / "ca.pem"]
        secrets = ["--token-file", into / "tasktracker-token"]
        secrets += ["--http-cert-file", into / "127.0.0.1.pem", "--http-key-file", into / "127.0.0.1-key.pem"]
    jobtrackers = start_jobtrackers(raftsman, into, processes, count, settings)
    # One of them makes the cluster, and if it is closed, that one alone takes the command.
    asked = itertools.cycle(jobtrackers)
    said = wait(processes, "the cluster is initialized", lambda: run(raftsman, "cluster", "init", "--addr", next(asked), *trust))
    if is_closed:
        make_tokens(raftsman, into, jobtrackers[0], re.search(r"rft_\S+", said)[0])
    processes.spawn(
        f"{into.name}-tasktracker",
        raftsman, "tasktracker", "run", "--addr", jobtrackers[0], "-g", "default", "--runner", "shell", "--script-from-payload",
        "--kind", "sh", "--exit-failed", "3", "--http", tasktracker, *trust, *secrets,
    )
    return start_prometheus(into, processes, jobtrackers, tasktracker, is_closed), jobtrackers[0]


def reaches_all(prometheus):
    """Whether each target is scraped; else why not."""
    targets = get(prometheus, "/api/v1/targets")["activeTargets"]
    failed = [f"{target['scrapeUrl']}: {target['lastError'] or 'not scraped yet'}" for target in targets if target["health"] != "up"]
    assert not failed, "\n".join(failed)
    return bool(targets)


def work(raftsman, into, address):
    """Jobs that succeed, fail, are due each second and wait for nobody; and a call that is refused."""
    reach = ["--addr", address, "--ca-file", into / "ca.pem", "--token-file", into / "admin-token"]
    for job in (
        ["--cron", "* * * * * ?", "--payload", "true"],
        ["--every", "1s", "--payload", "exit 3"],
        ["--payload", "exit 1", "--retries", "9"],
        ["--payload", "true", "-g", "nobody"],
        ["--payload", "true", "--gate", "exports", "--gate-total-concurrency", "1"],
    ):
        run(raftsman, "job", "submit", "sh", *reach, *job)
    token = (into / "admin-token").read_text()
    call = urllib.request.Request(f"https://{address}/v1/jobs", headers={"authorization": f"Bearer {token}"})
    with urllib.request.urlopen(call, timeout=5, context=ssl.create_default_context(cafile=into / "ca.pem")) as answer:
        assert answer.status == 200
    run(raftsman, "job", "get", "999.0", *reach, status=3)


def queries(prometheus):
    """What has to give data: where it stands, the query, and the labels that are shown of it."""
    for group in get(prometheus, "/api/v1/rules")["groups"]:
        for rule in group["rules"]:
            # An alert that does not fire gives nothing, so its comparisons give 0 or 1 here.
            for part in re.split(r" unless (?:on \([^)]*\) )?", rule["query"]):
                yield rule["name"], COMPARISON.sub(r" \1 bool ", part), set()
    for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"]
            for name, value in VARIABLES.items():
                query = query.replace(name, value)
            yield f"panel {panel['title']}", query, set(re.findall(r"{{(\w+)}}", target["legendFormat"]))


def gives(prometheus, query, labels):
    """Whether there is data, and all of it has these labels."""
    result = get(prometheus, "/api/v1/query", query=query)["result"]
    return bool(result) and all(labels <= series["metric"].keys() for series in result)


def check(prometheus, processes):
    """Waits for data of each query; those that never have any are returned, with why not."""
    pending = wait(processes, "the rules are loaded", lambda: list(queries(prometheus)))
    print(f"{len(pending)} queries of rules and panels")

    def has_data():
        pending[:] = [query for query in pending if not gives(prometheus, *query[1:])]
        # No request fails in a healthy cluster, so a query for an error code may never have data.
        return all(CODE.search(query) for _, query, _ in pending)

    # The loop below reports the queries that timed out.
    with contextlib.suppress(WaitTimeoutError):
        wait_until(has_data, timeout_seconds=DATA_SECONDS_MAX, pause_seconds=0.5, check=processes.check_running)
    for place, query, labels in pending:
        if CODE.search(query) and gives(prometheus, CODE.sub("", query), labels):
            print(f"  {place}: no call ended with {CODE.search(query)[0].strip(',')}; of the others there is data")
        else:
            yield f"{place}: no data, or not with the labels {sorted(labels)}: {query}"


def variables(prometheus):
    """The dashboard's own variables that have no values."""
    for variable in json.loads((MONITORING / "dashboard.json").read_text())["templating"]["list"]:
        found = re.fullmatch(r"label_values\((.*), (\w+)\)", variable.get("definition", ""))
        if found:
            match = found[1].replace("$job", VARIABLES["$job"])
            if not get(prometheus, f"/api/v1/label/{found[2]}/values", **{"match[]": match}):
                yield f"variable {variable['name']}: no values"


def fires(prometheus):
    """The alarm that was provoked, as whoever is woken reads it."""
    alerts = get(prometheus, "/api/v1/alerts")["alerts"]
    return any(alert["annotations"]["summary"] == "raftsman has the alarm no_tasktracker" for alert in alerts)


def main(raftsman):
    """Everything, in a directory that is thrown away."""
    durations = Durations()
    with tempfile.TemporaryDirectory(prefix="raftsman-monitoring-") as into, Processes(Path(into)) as processes:
        into = Path(into)
        with durations.measure("Prometheus scrapes both clusters"):
            of_open, _ = start(raftsman, into / "open", processes, count=1, is_closed=False)
            prometheus, address = start(raftsman, into / "closed", processes, count=3, is_closed=True)
            wait(processes, "every target is scraped", lambda: reaches_all(of_open) and reaches_all(prometheus))
        with durations.measure("every query has data"):
            work(raftsman, into / "closed", address)
            wrong = [*check(prometheus, processes), *variables(prometheus)]
        with durations.measure("the alert fires"):
            wait(processes, "the alert fires", lambda: fires(prometheus))
        processes.check_running()
        sick = [rule for group in get(prometheus, "/api/v1/rules")["groups"] for rule in group["rules"] if rule["health"] != "ok"]
        wrong += [f"{rule['name']}: {rule.get('lastError')}" for rule in sick]
    print("\n".join(wrong) or "all of them have data")
    print(durations.report())
    return 1 if wrong else 0


if __name__ == "__main__":
    exit_on_signals()
    with time_limit("the monitoring test", TEST_SECONDS_MAX):
        sys.exit(main(Path(sys.argv[1]).resolve()))
