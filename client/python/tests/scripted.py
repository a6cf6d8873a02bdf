"""A member that answers as each test says, for what the conformance program cannot make a real one do."""

import json
import logging
import threading
import time
import unittest
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import meridian_config as meridian

Write = Callable[[str], None]
# Gets the number of the stream, the id that the client knows, and a function that sends text.
Script = Callable[[int, str, Write], None]


@dataclass(frozen=True)
class Reply:
    status: int
    body: Any
    headers: dict[str, str] = field(default_factory=dict)


class Member(ThreadingHTTPServer):
    """Unless ``replies`` has something else for a path, every document is 1 and streams follow the script."""

    daemon_threads = True

    def __init__(self, stream: Script) -> None:
        super().__init__(("127.0.0.1", 0), _Answers)
        self.stream = stream
        self.streams = 0
        self.epoch = 0
        self.paths: list[str] = []
        # Of each last report; None if it names none.
        self.exit_codes: list[str | None] = []
        self.replies: dict[str, Callable[[Any], Reply | None]] = {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, *_: Any) -> None:
        """Clients close their connections at any time."""


class _Answers(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Member

    def log_message(self, *_: Any) -> None:
        """Requests are not logged."""

    def _begin(self, status: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in ({"Meridian-Epoch": str(self.server.epoch), "Meridian-Cluster": "c1"} | headers).items():
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        if "Meridian-Probe" not in self.headers:
            self.server.paths.append(self.path)
        if self.command == "PUT" and request.get("documents") == []:
            self.server.exit_codes.append(self.headers["Meridian-Exit-Code"])
        reply = self.server.replies.get(self.path, lambda _: None)(request)
        if reply is None and self.headers["Accept"] == "text/event-stream":
            self.server.streams += 1
            self._begin(200, {"Connection": "close"})
            known = request.get("documents", [{}])[0].get("known", "")
            self.server.stream(self.server.streams, known, self._write)
            return
        reply = reply or Reply(200, 1 if self.command == "GET" else {})
        text = json.dumps(reply.body)
        self._begin(reply.status, reply.headers | {"Content-Length": str(len(text))})
        self._write(text)

    do_PUT = do_POST = do_GET  # noqa: N815

    def _write(self, text: str) -> None:
        self.wfile.write(text.encode())


def document(value: int, **fields: Any) -> str:
    """The event with a document."""
    data = {"application": "checkout", "document": "limits", "id": f"{value}-0000000{value}", "content": value} | fields
    return f"event: document\ndata: {json.dumps(data)}\n\n"


def revision(number: int) -> str:
    """The event that completes a revision."""
    return f'event: revision\ndata: {{"read_revision":{number}}}\n\n'


def heartbeats(write: Write) -> None:
    """Keeps a stream open."""
    while True:
        time.sleep(0.01)
        write(":\n\n")


def eventually(condition: Callable[[], object]) -> None:
    """Waits for a condition."""
    deadline = time.monotonic() + 10
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(0.002)


class WithMember(unittest.TestCase):
    def setUp(self) -> None:
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)

    def member(self, stream: Script = lambda _, __, write: heartbeats(write)) -> Member:
        member = Member(stream)
        self.addCleanup(member.server_close)
        self.addCleanup(member.shutdown)
        return member

    def connect(self, *members: Member, instance: str = "", timeout: float = 10.0) -> meridian.Client:
        client = meridian.Client([member.url for member in members], instance=instance, timeout=timeout)
        self.addCleanup(client.close)
        return client

    def client(self, stream: Script, instance: str = "") -> tuple[Member, meridian.Client]:
        member = self.member(stream)
        return member, self.connect(member, instance=instance)
