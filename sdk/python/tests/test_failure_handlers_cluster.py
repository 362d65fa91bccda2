"""Tests failure handlers on a real cluster."""

import queue

import pytest

from raftsman import Failed, JobClient, JobFailed, RunFailure, TaskTracker
from raftsman.dev import DevCluster
from workers import TIMEOUT


@pytest.mark.parametrize("has_fallback", [False, True])
def test_a_handler_gets_the_payload_and_the_failure(raftsman_cluster: DevCluster, has_fallback: bool) -> None:
    tracker, failures = TaskTracker(f"handlers-{has_fallback}"), queue.SimpleQueue[tuple[int, RunFailure]]()
    client = JobClient(node_group=tracker.node_group)
    if has_fallback:
        tracker.job()(lambda: None)

    @tracker.job("convert", secret_payload=True)
    def convert(upload: int) -> None:
        raise Failed("not an image")

    @tracker.failure_handler(convert)
    def convert_failed(upload: int, failure: RunFailure) -> None:
        failures.put((upload, failure))

    with tracker:
        job = client.submit(convert, 7, task_id="upload-7")
        upload, failure = failures.get(timeout=TIMEOUT)
        with pytest.raises(JobFailed, match="submitted directly"):
            client.submit("convert.failed", 8).result(TIMEOUT)
    assert (upload, failure.job_id, failure.task_id, failure.cause) == (7, job.id, "upload-7", "FAILED")
    assert (failure.error, failure.outcome_unknown, failures.empty()) == ("not an image", False, True)


def test_a_handler_needs_the_node_group_of_its_job_and_a_valid_kind() -> None:
    tracker = TaskTracker("media")
    with pytest.raises(ValueError, match="use the TaskTracker of 'media'"):
        TaskTracker("mail").failure_handler(tracker.job("convert")(lambda: None))
    with pytest.raises(ValueError, match="pass a shorter kind"):
        tracker.failure_handler("k" * 60)
