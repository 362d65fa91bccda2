"""The sessions that continue after their worker has stopped, because a job has ignored the drain timeout.

Such a job may still commit its work, so no other worker must get its run while this process lives. At the exit, which ends
its daemon thread, the run goes back to the cluster.
"""

import atexit
import contextlib
import os
import threading
import time
from collections.abc import Sequence

from ._session import Session

#: How long, in seconds, the exit of the process waits for a cluster that does not respond.
_EXIT_WAIT = 2.0

#: Each session with the id of its process, because a fork inherits none of their threads.
_sessions: dict[Session, int] = {}


def close_after(sessions: Sequence[Session], resources: contextlib.ExitStack[bool | None]) -> None:
    """Closes the resources once none of the sessions is detached. It does not wait for that."""
    detached = [session for session in sessions if session.is_detached]
    if not detached:
        resources.close()
        return

    def wait_and_close() -> None:
        with resources:
            for session in detached:
                session.stopped.wait()
                del _sessions[session]

    _sessions.update(dict.fromkeys(detached, os.getpid()))
    threading.Thread(target=wait_and_close, name="raftsman-detached", daemon=True).start()


def holds_identity(identity: str) -> bool:
    """Whether a detached session still uses the identity."""
    return any(session.identity["identity"] == identity for session in _sessions.copy())


@atexit.register
def _hand_back() -> None:
    """Python calls this after all other threads than daemons have ended, and after the exit handlers that came later."""
    sessions = [session for session, pid in _sessions.copy().items() if pid == os.getpid()]
    deadline = time.monotonic() + _EXIT_WAIT
    for session in sessions:
        session.hand_back()
    for session in sessions:
        session.stopped.wait(max(deadline - time.monotonic(), 0))
