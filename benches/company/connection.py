"""Requests and event streams. Connections are kept, so that accepting them is no part of a measurement."""

import json
import select
import socket
from collections.abc import Iterator
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse
from typing import Any

from cluster import Refused

PATIENCE_SECONDS = 600


class Connection:
    def __init__(self, port: int, token: str = "") -> None:
        self.token = token
        self._http = HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)

    def get(self, path: str) -> Any:
        return self.send("GET", path)

    def post(self, path: str, body: object = None) -> Any:
        return self.send("POST", path, body)

    def send(self, method: str, path: str, body: object = None) -> Any:
        return json.loads(self._open(method, path, body, {}).read())

    def events(self, path: str, body: object = None, headers: dict[str, str] | None = None) -> Iterator[bytes]:
        """The complete text of each server-sent event, without heartbeats."""
        event, headers = b"", {"Accept": "text/event-stream", **(headers or {})}
        for line in self._open("POST" if body else "GET", path, body, headers):
            event += line
            if not line.strip():
                if b"data: " in event:
                    yield event
                event = b""

    def interrupt(self) -> None:
        """Ends a read of another thread."""
        if self._http.sock:
            with suppress(OSError):
                self._http.sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._http.close()

    def _open(self, method: str, path: str, body: object, headers: dict[str, str]) -> HTTPResponse:
        if self._was_closed_by_member():
            self.close()
        headers = {"Content-Type": "application/json", **headers}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        self._http.request(method, path, None if body is None else json.dumps(body).encode(), headers)

        response = self._http.getresponse()
        if response.status != 200:
            raise Refused(f"{method} {path}: {response.status} {response.read().decode()}")
        return response

    def _was_closed_by_member(self) -> bool:
        poll = select.poll()
        if self._http.sock:
            poll.register(self._http.sock, select.POLLIN)
        return bool(poll.poll(0))
