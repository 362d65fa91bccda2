"""The client of the Python SDK and of Celery. ../../client.py describes its arguments and commands.

The worker runs in a child process, so that it does not share the producers' GIL.
"""

import base64
import itertools
import multiprocessing
import os
import random
import sys
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

Payload = dict[str, Any]
#: Runs the worker, and submits a job.
Roles = tuple[Callable[[], object], Callable[[Payload], object]]

SYSTEM, ADDRESS, GROUP = sys.argv[1:4]
PRODUCERS, CONCURRENCY, BACKLOG, PAD_BYTES, LOG_LINES = map(int, sys.argv[4:])

forking = multiprocessing.get_context("fork")
backlog, started, id_sum = forking.Semaphore(BACKLOG), forking.Value("q"), forking.RawValue("q")
# Celery writes to the standard output.
output = os.dup(1)
os.dup2(2, 1)


def respond(*values: object) -> None:
    os.write(output, f"{' '.join(map(str, values))}\n".encode())


def handle(job: Any) -> None:
    if job["sent"]:
        respond((time.monotonic() - job["sent"]) * 1000)
    if len(job["pad"]) != PAD_BYTES:
        raise ValueError(f"job {job['id']} has a damaged payload")
    with started.get_lock():
        id_sum.value += job["id"]
        started.value += 1
    backlog.release()


def raftsman_roles() -> Roles:
    import raftsman

    def handle_and_log(job: Any) -> None:
        handle(job)
        if context := raftsman.current_job():
            for _ in range(LOG_LINES):
                context.log("INFO", "a line of the job's log")

    def work() -> None:
        tracker = raftsman.TaskTracker(GROUP, concurrency=CONCURRENCY, access=raftsman.Access(addresses=ADDRESS))
        tracker.job("noop")(handle_and_log)
        tracker.run()

    client = raftsman.JobClient(ADDRESS)
    return work, lambda job: client.submit("noop", job, node_group=GROUP)


def celery_roles() -> Roles:
    """Celery's guide to optimizing advises one process per core, a large prefetch for short tasks, and no results unless needed."""
    import celery

    app = celery.Celery("bench", broker=f"redis://{ADDRESS}")
    app.conf.update(task_default_queue=GROUP, task_acks_late=True, task_ignore_result=True)
    app.conf.update(worker_prefetch_multiplier=CONCURRENCY, broker_pool_limit=PRODUCERS)
    noop = app.task(name="noop")(handle)
    options = ["--loglevel=WARNING", "--without-gossip", "--without-mingle", "--without-heartbeat"]
    return lambda: app.worker_main(["worker", *options]), noop.delay


def waiting_celery_roles() -> Roles:
    from python_harness.replica_wait import wait_for_replica_after_pushes

    wait_for_replica_after_pushes()
    return celery_roles()


def main() -> None:
    work, submit = {"raftsman": raftsman_roles, "celery": celery_roles, "celery-wait": waiting_celery_roles}[SYSTEM]()
    forking.Process(target=work).start()
    noise, ids = base64.b64encode(random.randbytes(6 << 20)).decode(), itertools.count()

    def send(sent: float) -> None:
        backlog.acquire()
        number = next(ids)
        offset = number * PAD_BYTES % (len(noise) - PAD_BYTES)
        submit({"id": number, "sent": sent, "pad": noise[offset : offset + PAD_BYTES]})

    def produce() -> None:
        while is_loading:
            send(0)

    def drain() -> int:
        nonlocal ids
        while producers:
            producers.pop().result()
        submitted = next(ids)
        ids = itertools.count(submitted)
        while started.value < submitted:
            time.sleep(0.01)
        return submitted

    threads, is_loading = ThreadPoolExecutor(PRODUCERS), False
    # The start of a first job shows that the worker runs.
    producers: list[Future[None]] = [threads.submit(send, 0)]
    drain()
    respond("ready")
    for command in map(str.strip, sys.stdin):
        if command == "load":
            is_loading = True
            producers += [threads.submit(produce) for _ in range(PRODUCERS)]
        elif command == "count":
            respond(started.value)
        elif command == "drain":
            is_loading = False
            respond(drain(), started.value, id_sum.value)
        elif command == "probe":
            producers.append(threads.submit(lambda: send(time.monotonic())))
        elif command == "heap":
            respond(0)


if __name__ == "__main__":
    main()
