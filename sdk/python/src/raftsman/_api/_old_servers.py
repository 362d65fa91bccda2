"""Recognizes JobTrackers that are too old for a worker of this SDK, which happens if workers are upgraded first."""

from collections.abc import Mapping

from ._request import Request, Sender

#: The feature level that the leader's release must support.
LEADER_LEVEL_MIN = 21

UPGRADE_ADVICE = "upgrade the JobTrackers first"
OLD_LEADER = f"the leader is older than this SDK, so this worker takes no jobs; {UPGRADE_ADVICE}"

_WORKER_TARGETS = ("/v1/poll", "/v1/report", "/v1/complete", "/v1/return")


def unknown_field(request: Request, violations: Mapping[str, str]) -> str | None:
    """Returns a field that the worker itself has written, if the JobTracker does not know it.

    Released servers have no code for this, so only the description shows it.
    """
    if request.sender is Sender.CLIENT or request.target not in _WORKER_TARGETS:
        return None
    return next((field for field, description in violations.items() if description.startswith("is unknown")), None)
