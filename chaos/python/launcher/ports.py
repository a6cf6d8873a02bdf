"""Loopback ports that nobody takes before a process listens on them, also after a restart."""

import socket
import sys
import threading
from contextlib import ExitStack, suppress

_reservations = ExitStack()


def reserve_ports(count: int = 1) -> int:
    """Reserves consecutive ports until the script ends, and returns the first one.

    Linux gives a bound port to nobody who asks for a free one. A server can still listen on it,
    because both sockets have SO_REUSEADDR and this one does not listen.
    """
    while True:
        with ExitStack() as holders:
            first = _bind(holders, 0)
            with suppress(OSError, OverflowError):
                for port in range(first + 1, first + count):
                    _bind(holders, port)
                # Other systems would also refuse the port to the server.
                if sys.platform == "linux":
                    _reservations.push(holders.pop_all())
                return first


def _bind(holders: ExitStack, port: int) -> int:
    holder = holders.enter_context(socket.socket())

    # The option is set afterwards, so that a port which another test has reserved is refused.
    holder.bind(("127.0.0.1", port))
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return int(holder.getsockname()[1])


class Ports:
    """The free ports after a chosen one, which should be below those of outgoing connections."""

    def __init__(self, first: int) -> None:
        self._next = first
        self._lock = threading.Lock()

    def take(self) -> int:
        with self._lock:
            while True:
                self._next += 1
                with socket.socket() as probe, suppress(OSError):
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    probe.bind(("127.0.0.1", self._next))
                    return self._next
