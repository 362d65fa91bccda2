"""Usage: use_client.py URL

Submits a job and reads its result with the client that generate_client.py has generated.
"""

import sys

from raftsman_client import Client
from raftsman_client.api.job_service import get_job, list_jobs, submit_job, wait
from raftsman_client.models import Job, JobState, SubmitOutcome

with Client(base_url=sys.argv[1], raise_on_unexpected_status=True) as client:
    job = Job(kind="echo", node_group="default", task_id="first", payload={"order": 7})
    submitted = submit_job.sync(client=client, body=job)
    assert submitted.outcome == SubmitOutcome.ACCEPTED, submitted
    ended = wait.sync(submitted.job_id, client=client, timeout="20s")
    assert (ended.state, ended.run.result) == (JobState.SUCCEEDED, {"order": 7}), ended
    assert get_job.sync(submitted.job_id, client=client).job.spec.task_id == "first"
    assert [job.job_id for job in list_jobs.sync(client=client).jobs] == [submitted.job_id]
    rejected = submit_job.sync(client=client, body=Job(kind="echo", node_group="default", task_id="a\nb"))
    assert (rejected.error.code, rejected.error.status) == (400, "INVALID_ARGUMENT"), rejected
