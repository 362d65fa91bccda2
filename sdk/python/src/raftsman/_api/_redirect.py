"""The test cluster that replaces the environment's cluster while a `DevCluster` runs."""

from __future__ import annotations

from ._transport import Transport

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
