"""Lets the pool ask the worker's main process for a task's at-most-once mark, which then shares a request with results.

The pool asks only when it is about to start the task. Without a confirmation, it sends the mark itself.
"""

import contextlib
import functools
import os
import socket
import threading
import time
import weakref

from .._broker._session import Delivery

#: How long, in seconds, a task waits for the main process. Its own request is safer during an outage, because it has a deadline.
_TIMEOUT = 0.25
_CLAIM_BYTES_MAX = 1024

#: The main process's end and the pool's end. A process that was not forked from the worker has neither.
_sockets: tuple[socket.socket, socket.socket] | None = None
_deliveries: weakref.WeakValueDictionary[bytes, Delivery] = weakref.WeakValueDictionary()


def open_channel() -> None:
    """Is called in the main process, before the pool starts."""
    global _sockets  # noqa: PLW0603
    if _sockets is None:
        _sockets = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        _sockets[1].setblocking(False)


def offer(delivery: Delivery) -> bool:
    """Returns whether a task that goes to the pool should ask. A lone task has nothing to share, and would start later."""
    if _sockets is None or not delivery.session.has_other_work(delivery):
        return False
    _start_serving(_sockets[0])
    _deliveries[_encode(delivery.claim)] = delivery
    delivery.session.reporter.expect_mark(delivery.id)
    return True


def ask(claim: dict[str, str], timeout: float) -> bool:
    """Returns whether the main process has confirmed the mark."""
    if _sockets is None:
        return False
    with contextlib.suppress(OSError):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            socket.send_fds(_sockets[1], [_encode(claim)], [theirs.fileno()])
            ours.settimeout(min(timeout, _TIMEOUT))
            return ours.recv(1) == b"1"
    return False


@functools.cache
def _start_serving(requests: socket.socket) -> None:
    threading.Thread(target=_serve, args=(requests,), name="raftsman-marks", daemon=True).start()


def _serve(requests: socket.socket) -> None:
    while True:
        claim, descriptors, _, _ = socket.recv_fds(requests, _CLAIM_BYTES_MAX, 1)
        for descriptor in descriptors:
            reply = functools.partial(_reply, descriptor)
            if delivery := _deliveries.pop(claim, None):
                delivery.session.reporter.queue_mark(delivery.id, time.monotonic() + _TIMEOUT, reply)
            else:
                reply(False)


def _reply(descriptor: int, is_marked: bool) -> None:
    with contextlib.suppress(OSError):  # The task may have stopped waiting.
        os.write(descriptor, b"1" if is_marked else b"0")
    os.close(descriptor)


def _encode(claim: dict[str, str]) -> bytes:
    return f"{claim['node_group']} {claim['identity']} {claim['execution']}".encode()
