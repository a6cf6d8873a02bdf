"""The connections of one client in one process.

Each request in flight has its own, so the admission of calls limits their number. Threads and event
loops share the idle ones.
"""

import threading
import time
import weakref

from .admission import Admission
from .awaiting import in_thread
from .connection import BROKEN, Connection
from .errors import Unavailable
from .http1 import Response
from .settings import Endpoint, Settings
from .steps import Steps, step
from .worker import Worker

CONNECT_SECONDS = 2.0
_SHORTEST_SECONDS = 0.01
# For each endpoint. Beyond the few that stay, connections are closed after a time without use.
_IDLE_MAX, _IDLE_KEPT, _IDLE_SECONDS = 56, 2, 30.0
# For each endpoint. On a busy member, many handshakes would all time out together, and their
# repetitions would keep it busy.
_HANDSHAKES_MAX = 4


class Pool:
    """Any thread may use it."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._is_closed = False
        self._connections: weakref.WeakSet[Connection] = weakref.WeakSet()
        self._unmonitored: weakref.WeakSet[Connection] = weakref.WeakSet()
        # With the time of their last use, the most recent at the end.
        self._idle: dict[Endpoint, list[tuple[float, Connection]]] = {one: [] for one in settings.endpoints}
        self._handshakes = {one: Admission(_HANDSHAKES_MAX, _HANDSHAKES_MAX - 1) for one in settings.endpoints}
        # Names, proxies and TLS have no awaitable form that is independent of one event loop.
        self._connectors = {one: Worker("meridian-connect", _HANDSHAKES_MAX) for one in settings.endpoints}

    def abandon(self) -> None:
        """Forgets all connections without using them, for the child process after a fork."""
        for connection in list(self._connections):
            connection.abandon()

    def close(self) -> None:
        """Ends all connections, and the requests that use them."""
        with self._lock:
            self._is_closed = True
            used = list(self._connections)
        for endpoint in self._idle:
            self._handshakes[endpoint].close()
            self.close_idle(endpoint)
        for connection in used:
            connection.interrupt()

    def exchange(
        self, endpoint: Endpoint, message: bytes, seconds: float, *, is_reserved: bool
    ) -> Steps[tuple[Response, float]]:
        """Sends a request. Returns its response, and a time before the member had the request."""
        may_repeat = True
        while True:
            # Calls that already wait for a connection get the idle ones first.
            is_next = is_reserved or len(self._idle[endpoint]) > self._handshakes[endpoint].waiting()
            connection = self.take_idle(endpoint) if is_next else None
            if connection is None and is_reserved:
                arguments = (endpoint, min(seconds, CONNECT_SECONDS))
                connection = yield from step(self.connect, self._connect_async, *arguments)
            elif connection is None:
                connection = yield from step(self._obtain, self._obtain_async, endpoint, seconds)

            was_idle = connection.has_answered
            try:
                return (yield from self._exchange(connection, message, seconds))
            except BROKEN as error:
                # The member has closed the idle connection, or is silent. The others are no better.
                if was_idle:
                    self.close_idle(endpoint)
                if not was_idle or not may_repeat or isinstance(error, TimeoutError) or self._is_closed:
                    raise
                may_repeat = False

    def connect(self, endpoint: Endpoint, seconds: float) -> Connection:
        connection = Connection(endpoint, self._settings)
        with self._lock:
            self._connections.add(connection)
        try:
            connection.connect(seconds)
        except BaseException:
            connection.close()
            raise
        return connection

    def take_idle(self, endpoint: Endpoint) -> Connection | None:
        with self._lock:
            idle = self._idle[endpoint]
            for index in reversed(range(len(idle))):
                if idle[index][1].is_usable_here():
                    return idle.pop(index)[1]
        return None

    def close_idle(self, endpoint: Endpoint) -> None:
        with self._lock:
            idle, self._idle[endpoint] = self._idle[endpoint], []
        for _, connection in idle:
            connection.close()

    def end_on_failure(self, connection: Connection) -> None:
        """Lets `end_unmonitored` end a stream with rare heartbeats."""
        with self._lock:
            self._unmonitored.add(connection)

    def end_unmonitored(self, endpoint: Endpoint) -> None:
        with self._lock:
            ended = [one for one in self._unmonitored if one.endpoint == endpoint]
        for connection in ended:
            connection.interrupt()

    def _obtain(self, endpoint: Endpoint, seconds: float) -> Connection:
        """Waits until a handshake may begin. Another call may have left a connection by then."""
        handshakes = self._handshakes[endpoint]
        try:
            seconds = max(seconds - handshakes.enter(seconds), _SHORTEST_SECONDS)
        except Unavailable:
            raise TimeoutError("no connection") from None
        try:
            return self.take_idle(endpoint) or self.connect(endpoint, min(seconds, CONNECT_SECONDS))
        finally:
            handshakes.leave(is_task=False)

    async def _obtain_async(self, endpoint: Endpoint, seconds: float) -> Connection:
        handshakes = self._handshakes[endpoint]
        try:
            seconds = max(seconds - await handshakes.enter_async(seconds), _SHORTEST_SECONDS)
        except Unavailable:
            raise TimeoutError("no connection") from None
        try:
            return self.take_idle(endpoint) or await self._connect_async(endpoint, min(seconds, CONNECT_SECONDS))
        finally:
            handshakes.leave(is_task=True)

    async def _connect_async(self, endpoint: Endpoint, seconds: float) -> Connection:
        # The wait for a thread is part of the time. A timer of the loop would also count the time in
        # which the loop was blocked.
        deadline = time.monotonic() + seconds

        def connect() -> Connection:
            if (left := deadline - time.monotonic()) <= 0 or self._is_closed:
                raise TimeoutError("no connection")
            return self.connect(endpoint, left)

        return await in_thread(connect, closes=True, worker=self._connectors[endpoint])

    def _exchange(self, connection: Connection, message: bytes, seconds: float) -> Steps[tuple[Response, float]]:
        unused = [connection]
        try:
            if self._is_closed:
                raise OSError("the client is closed")
            sent_at = time.monotonic()
            response = yield from step(connection.exchange, connection.exchange_async, message, seconds)
            if response.keeps_connection:
                connection.has_answered = True
                unused = self._keep(connection)
            return response, sent_at
        finally:
            for one in unused:
                one.close()

    def _keep(self, connection: Connection) -> list[Connection]:
        """Makes a connection idle, and returns those that have to be closed."""
        now, unused = time.monotonic(), []
        with self._lock:
            if self._is_closed:
                return [connection]
            self._idle[connection.endpoint].append((now, connection))
            for idle in self._idle.values():
                if len(idle) > _IDLE_KEPT and (len(idle) > _IDLE_MAX or now - idle[0][0] > _IDLE_SECONDS):
                    unused.append(idle.pop(0)[1])
        return unused
