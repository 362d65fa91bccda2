"""The test cluster that replaces the environment's cluster while a `DevCluster` runs."""

from __future__ import annotations

from ._link import Link

_links: list[Link] = []


def current() -> Link | None:
    """The link to the innermost test cluster, if one runs."""
    return _links[-1] if _links else None


def add(link: Link) -> None:
    """Redirects existing clients that took their address from the environment."""
    _links.append(link)


def remove(link: Link) -> None:
    """Ends a redirect."""
    _links.remove(link)
    link.close()
