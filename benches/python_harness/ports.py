"""Chooses loopback ports."""

import contextlib
import random
import socket

HOST = "127.0.0.1"
#: These are below Linux's ephemeral range, so that no outgoing connection takes a port before its server binds it.
PORTS_DEFAULT = range(26_000, 27_000)


def free_ports(count: int, among: range = PORTS_DEFAULT) -> list[int]:
    found = []
    for port in random.sample(among, len(among)):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind((HOST, port))
            found.append(port)
        if len(found) == count:
            return found
    raise RuntimeError(f"fewer than {count} of the ports {among[0]} to {among[-1]} are free")
