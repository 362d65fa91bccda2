"""Keeps each system away from other hosts, with a minimal environment and, for root, private network and mount namespaces."""

import fcntl
import os
import socket
import struct
from pathlib import Path

from python_harness.ports import HOST
from python_harness.processes import output

from .installation import PEERS
from .settings import ALL_PORTS, SERVER_PORTS, Settings

UNSHARE = ("unshare", "--net", "--mount", "--propagation", "private")
RESTATE_NEEDS_NAMESPACE = "Restate's release check cannot be switched off, so it runs only in a private network namespace (as root)"
SIOCSIFFLAGS, IFF_UP = 0x8914, 0x1


def can_unshare() -> bool:
    try:
        output(*UNSHARE, "true")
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
        "PYTHONPATH": f"{Path(__file__).resolve().parents[1]}:{settings.options.sdk}",
        "RAFTSMAN_PEERS": str(PEERS),
        "DO_NOT_TRACK": "1",
        "TEMPORAL_VERSION_CHECK_DISABLED": "1",
    }


def configure_namespaces(settings: Settings) -> None:
    """Brings loopback up, and keeps assigned ports in the benchmark's range and name lookups on loopback. It never changes the host's."""
    if not is_isolated(settings):
        return
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    first = settings.options.port
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text(f"{first + SERVER_PORTS} {first + ALL_PORTS - 1}")
    resolver = Path(settings.folder) / "resolv.conf"
    resolver.write_text(f"nameserver {HOST}\n")
    output("mount", "--no-mtab", "--bind", resolver, "/etc/resolv.conf")
