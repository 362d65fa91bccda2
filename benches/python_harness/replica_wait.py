"""Makes Celery on Redis acknowledge a task as Raftsman does: once a second copy has it."""

import importlib
from typing import Any


def wait_for_replica_after_pushes() -> None:
    """kombu publishes with LPUSH. WAIT covers the writes of its own connection, so both share one round trip."""

    def lpush(client: Any, *arguments: object) -> Any:
        return client.pipeline(transaction=False).execute_command("LPUSH", *arguments).execute_command("WAIT", 1, 0).execute()[0]

    # Only the environments of the peers have this package.
    importlib.import_module("redis").Redis.lpush = lpush
