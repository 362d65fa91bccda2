"""Runs the start and stop hooks of a process that executes jobs."""

from __future__ import annotations

import contextlib
import inspect
import logging
from collections.abc import Coroutine, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Callable

from ..errors import WorkerSetupError

if TYPE_CHECKING:
    from ..tasktracker import TaskTracker

logger = logging.getLogger("raftsman")

Hook = Callable[[], object]


@contextlib.contextmanager
def process_hooks(trackers: Sequence[TaskTracker], run_coroutine: Callable[[Coroutine[Any, Any, Any]], object]) -> Iterator[None]:
    """Runs the start hooks before the block and, if all succeeded, the stop hooks after it in reverse order."""

    def run(hook: Hook, stage: str) -> str | None:
        try:
            if inspect.iscoroutine(result := hook()):
                run_coroutine(result)
        except (Exception, SystemExit) as error:
            failure = f"the {stage} hook {getattr(hook, '__qualname__', hook)} failed: {type(error).__name__}: {error}"
            logger.exception("%s", failure)
            return failure
        return None

    for hook in _distinct([hook for tracker in trackers for hook in tracker._start_hooks]):
        if failure := run(hook, "start"):
            raise WorkerSetupError(failure)
    try:
        yield
    finally:
        for hook in reversed(_distinct([hook for tracker in trackers for hook in tracker._stop_hooks])):
            run(hook, "stop")


def check_hook(hook: Hook) -> Hook:
    """Reports a wrong hook where it is registered. A stop hook would otherwise fail only at the shutdown."""
    try:
        with contextlib.suppress(ValueError):  # A built-in function may have no signature.
            inspect.signature(hook).bind()
    except TypeError:
        raise TypeError(f"invalid hook {hook!r}; use a function without arguments") from None
    return hook


def _distinct(hooks: list[Hook]) -> list[Hook]:
    return [hook for index, hook in enumerate(hooks) if hook not in hooks[:index]]
