"""The attempts on this worker. After a lost lease, a run can return to a worker that is executing it or has finished it."""

from typing import Any, NamedTuple

from ..context import Parked
from ._execution import Execution

#: How many successes are kept until the cluster accepts them. A forgotten one only makes its job run again.
_SUCCESSES_MAX = 1_000
#: The fields of a push that can change what a job does, besides its payload and params.
_INPUT_FIELDS = ("kind", "content_type", "planned_time", "checkpoint_scope")


class _Success(NamedTuple):
    execution: str
    input_hash: int
    outcome: dict[str, Any]


class Attempts:
    """The caller holds the session's lock."""

    def __init__(self) -> None:
        self._running: dict[str, Execution] = {}
        self._successes: dict[str, _Success] = {}

    def is_running(self, run_id: str) -> bool:
        """An attempt that has parked its run does not count, because the job may have caught that and never end."""
        earlier = self._running.get(run_id)
        return earlier is not None and not isinstance(earlier.job._ending(), Parked)

    def has_succeeded(self, run_id: str) -> bool:
        return run_id in self._successes

    def start(self, execution: Execution) -> None:
        if execution.run_id:
            self._running[execution.run_id] = execution

    def end(self, execution: Execution, result: dict[str, Any]) -> None:
        if self._running.get(execution.run_id) is not execution:
            return
        del self._running[execution.run_id]
        if result["action"] == "EXECUTE_SUCCESS" and execution.is_result_reusable:
            outcome = {name: value for name, value in result.items() if name.startswith(("action", "result"))}
            self._successes[execution.run_id] = _Success(execution.id, _input_hash(execution), outcome)
            if len(self._successes) > _SUCCESSES_MAX:
                del self._successes[next(iter(self._successes))]

    def take_success(self, execution: Execution) -> dict[str, Any] | None:
        """Returns the outcome of an earlier attempt that has done the work of this execution."""
        success = self._successes.pop(execution.run_id, None)
        return success.outcome if success and success.input_hash == _input_hash(execution) else None

    def forget(self, result: dict[str, Any]) -> None:
        """Is called for a result that the cluster has accepted."""
        success = self._successes.get(run_id := result.get("run_id", ""))
        if success and success.execution == result["execution"]:
            del self._successes[run_id]


def _input_hash(execution: Execution) -> int:
    """`hashlib` would release the GIL for a large payload, while the session's lock is held."""
    push = execution.job._push
    return hash((execution.job.payload, repr([*map(push.get, _INPUT_FIELDS), sorted(push.get("params", {}).items())])))
