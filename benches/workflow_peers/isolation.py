"""Keeps each system away from other hosts, with a minimal environment and, for root, private network and mount namespaces."""

import fcntl
import os
import socket
import struct
from pathlib import Path

from python_harness import ROOT
from python_harness.peer_servers import PEERS
from python_kit import HOST, run

from .settings import Settings

UNSHARE = ("unshare", "--net", "--mount", "--propagation", "private")
RESTATE_NEEDS_NAMESPACE = "Restate's release check cannot be switched off, so it runs only in a private network namespace (as root)"
SIOCSIFFLAGS, IFF_UP = 0x8914, 0x1


def can_unshare() -> bool:
    try:
        run(*UNSHARE, "true")
    except (OSError, RuntimeError):
        return False
    return True


def current_namespaces() -> list[str]:
    return [os.readlink(f"/proc/self/ns/{kind}") for kind in ("net", "mnt")]


def is_isolated(settings: Settings) -> bool:
    return set(current_namespaces()).isdisjoint(settings.host_namespaces)


def environment(settings: Settings) -> dict[str, str]:
    """None of the caller's variables may point an SDK at another server, proxy or collector."""
    return {
        "PATH": os.environ["PATH"],
        "HOME": settings.folder,
        "LANG": "C.UTF-8",
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONPATH": f"{ROOT}/benches:{settings.options.sdk}:{ROOT}/tests",
        "RAFTSMAN_PEERS": str(PEERS),
        "DO_NOT_TRACK": "1",
        "TEMPORAL_VERSION_CHECK_DISABLED": "1",
    }


def configure_namespaces(settings: Settings) -> None:
    """Brings loopback up, and keeps name lookups on loopback. It never changes the host's namespaces."""
    if not is_isolated(settings):
        return
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    resolver = Path(settings.folder) / "resolv.conf"
    resolver.write_text(f"nameserver {HOST}\n")
    run("mount", "--no-mtab", "--bind", resolver, "/etc/resolv.conf")
