"""Rate-limits warnings about operations that are retried every second."""

import logging
import time

logger = logging.getLogger("raftsman")

_INTERVAL = 60.0


class ThrottledLog:
    """Logs at most one warning per minute."""

    def __init__(self, level: int = logging.WARNING) -> None:
        self._level, self._next_warning_at = level, 0.0

    def warn(self, message: str, *arguments: object) -> None:
        """Logs a warning unless another one was logged within the last minute."""
        now = time.monotonic()
        if now >= self._next_warning_at:
            self._next_warning_at = now + _INTERVAL
            logger.log(self._level, message, *arguments)
