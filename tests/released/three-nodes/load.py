"""The client, worker and feedback listener of rolling.py. It submits jobs until the file `enough` exists."""

import itertools
import threading
import time
from functools import partial
from pathlib import Path

from raftsman import JobClient, JobContext, TaskTracker

tracker = TaskTracker("python", concurrency=4)


def note(file: str, line: str) -> None:
    with Path(file).open("a") as lines:
        lines.write(f"{line}\n")


@tracker.job("order")
def order(ctx: JobContext) -> None:
    """Executes twice, so that the checkpoint must prevent a second effect."""
    ctx.once("note", partial(note, "python", ctx.task_id))
    ctx.wait("cool-off", "200ms")


client = JobClient(request_timeout=120)
listener = client.listen("orders", lambda feedback: note("feedback", feedback.task_id))
threading.Thread(target=listener.run, daemon=True).start()
with tracker:
    for number in itertools.takewhile(lambda _: not Path("enough").exists(), itertools.count()):
        client.submit(order, task_id=f"python-{number}", feedback="orders")
        script = f"sleep 0.1; echo shell-{number} >> shell".encode()
        client.submit("sh", script, node_group="shell", task_id=f"shell-{number}")
        time.sleep(0.05)
        note("submitted", str(number))
    note("ended", "")
    threading.Event().wait()
