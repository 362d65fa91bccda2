"""What replaces the environment's cluster in tests: a running `DevCluster`, or an active `RecordingTransport`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ._transport import Transport

if TYPE_CHECKING:
    from ._recording import Recorder

#: The recording transports whose `with` blocks are open. All clients use the last.
recorders: list[Recorder] = []
_transports: list[Transport] = []


def current() -> Transport | None:
    """Returns the transport of the innermost test cluster, if one is running."""
    return _transports[-1] if _transports else None


def add(transport: Transport) -> None:
    """Redirects existing clients that took their address from the environment."""
    _transports.append(transport)


def remove(transport: Transport) -> None:
    """Ends a redirect."""
    _transports.remove(transport)
    transport.close()
