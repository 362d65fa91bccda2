"""Short-lived programs, which have no size."""

import json
from functools import partial

from sweep.api import job
from sweep.languages import BUILDS, Language
from sweep.measuring import Floor, Sweep

REPEATS = 5


def startup(sweep: Sweep) -> None:
    """Programs that start, make at most one call, and exit"""
    cluster = sweep.cluster
    job_id, empty = cluster.api.submit(job("none")), Floor("true", partial(cluster.run, "true"))
    body = json.dumps(job("none", task_id="replaced", on_conflict="REPLACE"))
    curl_submit = partial(cluster.curl, "/v1/jobs", "--header", "content-type: application/json", "--data", body)
    for feature, words, floor in (
        ("import", ["--version"], empty),
        ("submit one and exit", ["job", "submit", "noop", "-g", "none"], Floor("curl", curl_submit)),
        ("job get", ["job", "get", job_id], Floor("curl", partial(cluster.curl, f"/v1/jobs/{job_id}"))),
        ("cluster status", ["cluster", "status"], Floor("curl", partial(cluster.curl, "/v1/cluster"))),
        ("cron preview", ["cron", "preview", "0 3 * * *", "--tz", "Europe/Berlin"], empty),
    ):
        sweep.measure(feature, "CLI", 1, partial(cluster.cli, *words), floor=floor, repeats=REPEATS)
    poll = {"node_group": "first", "identity": "first", "start_number": 7, "no_wait": True}
    sweep.measure("a worker's first poll (wall time)", "HTTP", 1, partial(cluster.api.call, "/v1/poll", poll))
    sweep.for_each_language(start_and_stop)


def start_and_stop(sweep: Sweep, language: Language) -> None:
    cluster, name = sweep.cluster, language.name
    empty = Floor("empty program", partial(cluster.run, *language.empty_program))
    for feature, mode in (("import", "import"), ("submit one and exit", "one")):
        sweep.measure(feature, name, 1, partial(cluster.run, *language.program, mode), floor=empty, repeats=REPEATS)
    if name == "TypeScript":
        bullmq = partial(cluster.run, "env", "-C", BUILDS / "typescript", "node", "--input-type=module", "-e", "import 'bullmq'")
        sweep.measure("import BullMQ instead", name, 1, bullmq, floor=empty, repeats=REPEATS)
    feature = "an idle worker stops (wall time)"
    if sweep.selects(feature, name):
        worker = cluster.start_worker(name, language.worker(name))
        cluster.api.run(job(name))
        sweep.measure(feature, name, 1, partial(cluster.terminate, worker))
