"""A TaskTracker whose jobs create a file when they start, run for the seconds in their payload, and return "done"."""
import os
from pathlib import Path

import tasktracker


def work(job):
    job.log("begun")
    Path(os.environ["TMPDIR"], f"begun-{job.run_id.replace('/', '-')}").touch()
    job.pause(float(job.payload))
    return "done"


tasktracker.TaskTracker(os.environ["RAFTSMAN_ADDR"], "work", {"work": work}, os.environ["IDENTITY"]).run()
