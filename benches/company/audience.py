"""Open consoles and running programs."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import Refused
from connection import Connection
from console import first_page


class OpenConsole:
    """A browser on the first page, which reloads after each event."""

    def __init__(self, port: int, token: str) -> None:
        self._stream, self._requests = Connection(port, token), Connection(port, token)
        self._events = self._stream.events("/v1/events")
        next(self._events)
        self._loading = threading.Lock()
        self._thread = ThreadPoolExecutor(1)
        self._following = self._thread.submit(self._follow)

    def wait_until_loaded(self) -> None:
        with self._loading:
            if self._following.done():
                raise Refused(f"a console has stopped: {self._following.exception()}")

    def close(self) -> None:
        self._stream.interrupt()
        self._thread.shutdown()
        self._stream.close()
        self._requests.close()

    def _follow(self) -> None:
        for event in self._events:
            with self._loading:
                first_page(self._requests, json.loads(event.partition(b"data: ")[2])["topics"])


class RunningProgram:
    """Follows a document in `prod` as an SDK does. Earlier members ignore the header for differences."""

    def __init__(self, port: int, token: str, application: str, document: str) -> None:
        body = {"target": {"environment": "prod"}, "documents": [{"application": application, "document": document}]}
        headers = {"Meridian-Flags": "flagd", "Meridian-Differences": "true"}
        self._stream = Connection(port, token)
        self._events = self._stream.events("/v1/config/watch", body, headers)
        self.receive()

    def receive(self) -> int:
        """Waits for the next version, and returns the size of its events in bytes."""
        size = 0
        for event in self._events:
            if b"event: missing" in event or b"event: end" in event:
                raise Refused(event.decode())
            if b"event: revision" not in event:
                size += len(event)
            elif size > 0:
                return size + len(event)
        raise Refused("the stream of a program has ended")

    def close(self) -> None:
        self._stream.close()
