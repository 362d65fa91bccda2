"""Reserves loopback ports, so that concurrent tests never choose the same one."""

import socket
import sys

HOST = "127.0.0.1"


def reserve_port() -> int:
    """Returns a free port. On Linux, it stays reserved until this process exits, so a server can also restart on it.

    The reservation is a socket that is bound with `SO_REUSEADDR` and never listens. The kernel does not assign its port to any other
    socket, but a server that sets `SO_REUSEADDR` can bind it by number. Connections are refused while no server listens.
    """
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind((HOST, 0))
        port: int = reservation.getsockname()[1]
        # Other systems would reject the server's bind.
        if sys.platform == "linux":
            reservation.detach()
        return port


def reserve_address() -> str:
    """Returns `host:port` with a reserved port."""
    return f"{HOST}:{reserve_port()}"


def accepts_connections(port: int) -> bool:
    try:
        socket.create_connection((HOST, port), timeout=1).close()
    except OSError:
        return False
    return True
