"""Interrupts a job between two passes of the loop that has saved a cursor.

An exception from `save` itself would skip the rest of the pass, such as a commit or the save of a second cursor. A trace function
therefore waits until one of the calling frames jumps backwards. It is installed only when the job has to stop.
"""

from __future__ import annotations

import inspect
import sys
import traceback
from types import FrameType
from typing import Any, Callable

#: The loops of these packages, such as the one over commit hooks, are not the job's.
_LIBRARIES = ("raftsman", "django", "contextlib")


def call_after_pass(action: Callable[[], None]) -> None:
    """Calls `action`, which may raise, before the innermost loop around the caller continues. Debuggers take precedence."""
    if sys.gettrace() or sys.exc_info()[0]:  # Leaving an exception handler can also be a backward jump.
        return
    calls: dict[FrameType, int] = {}

    def on_event(frame: FrameType, event: str, _: Any) -> Any:
        if event == "line" and frame.f_lasti <= calls[frame]:
            for caller in calls:
                caller.f_trace = None
            cancel()
            action()
        return frame.f_trace

    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = frame.f_globals.get("__name__", "")
        if module == "raftsman._runtime._job_function":
            break
        if module.partition(".")[0] not in _LIBRARIES:
            calls[frame], frame.f_trace = frame.f_lasti, on_event
            if frame.f_code.co_flags & inspect.CO_GENERATOR:  # One of its passes can span many passes of its consumer.
                break
    sys.settrace(_ignore_call)


def cancel() -> None:
    """Removes the trace function from this thread."""
    if sys.gettrace() is _ignore_call:
        sys.settrace(None)


def _ignore_call(*_: Any) -> None:
    pass
