"""Relays the traffic between JobTrackers, and can cut one of them off from the others. Its clients and its database stay reachable."""

import contextlib
import os
import socket
import threading
from pathlib import Path

from python_kit import HOST


class PeerRelay:
    def __init__(self, routes: dict[int, int]) -> None:
        """`routes` maps each advertised port to a node's peer port."""
        self._lock = threading.Lock()
        #: The process and the peer port of the node that is cut off.
        self._isolated: tuple[int, int] | None = None
        self._connections: dict[socket.socket, tuple[int, int]] = {}
        for advertised, port in routes.items():
            threading.Thread(target=self._accept, args=(socket.create_server((HOST, advertised)), port), daemon=True).start()

    def isolate(self, pid: int, peer_port: int) -> None:
        with self._lock:
            self._isolated = pid, peer_port
            for connection, ports in self._connections.items():
                if self._is_cut(*ports):
                    with contextlib.suppress(OSError):
                        connection.shutdown(socket.SHUT_RDWR)

    def heal(self) -> None:
        with self._lock:
            self._isolated = None

    def _is_cut(self, source_port: int, port: int) -> bool:
        return self._isolated is not None and (port == self._isolated[1] or source_port in ports_of(self._isolated[0]))

    def _accept(self, listener: socket.socket, port: int) -> None:
        while True:
            source, (_, source_port) = listener.accept()
            threading.Thread(target=self._relay, args=(source, source_port, port), daemon=True).start()

    def _relay(self, source: socket.socket, source_port: int, port: int) -> None:
        with source, contextlib.suppress(OSError), socket.create_connection((HOST, port)) as target:
            with self._lock:
                if self._is_cut(source_port, port):
                    return
                self._connections[source] = source_port, port
            back = threading.Thread(target=copy, args=(target, source), daemon=True)
            back.start()
            copy(source, target)
            back.join()
            with self._lock:
                del self._connections[source]


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def ports_of(pid: int) -> set[int]:
    """Returns the local ports of a process's TCP sockets."""
    sockets = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            sockets.add(os.readlink(descriptor))
    rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text(encoding="ascii").splitlines()[1:]]
    return {int(row[1].split(":")[1], 16) for row in rows if f"socket:[{row[9]}]" in sockets}
