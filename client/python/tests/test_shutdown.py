"""Programs that end without closing their client."""

import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from scripted import Reply, WithMember, Write, document, heartbeats, revision

_PROGRAM = """
import atexit, contextlib, os, pickle, sys, threading
last = []
atexit.register(lambda: [run() for run in last])

from meridian_config import Client

client = Client(sys.argv[1], instance="job")
limits = client.config("checkout").document("limits")
live = limits.live()
"""
_JOB = """
config = client.config("checkout", environment="prod")
for user in range(20_000):
    config.track("purchase", {"targetingKey": str(user)})
os._exit(0)
"""
_TRACK = "/flags/checkout/prod/ofrep/v1/track"
# The end of the program, its exit code, and the exit codes in its last reports.
_ENDS: list[tuple[str, int, list[str | None]]] = [
    ("last += [limits.get, client.close]", 0, ["0"]),
    ("with contextlib.suppress(SystemExit): sys.exit(2)", 0, ["0"]),
    ("threading.Timer(0.1, sys.exit, [2]).start(); sys.exit()", 0, ["0"]),
    ("type('Command', (), {'exit': sys.exit})().exit(2)", 2, []),
    ("pickle.loads(pickle.dumps(os._exit))(status=0)", 0, ["0"]),
    ("raise SystemExit(2)", 2, [None]),
    ("client._session.lock.acquire(); os._exit(0)", 0, []),
]


def _stream(_: int, __: str, write: Write) -> None:
    write(document(1) + revision(1))
    heartbeats(write)


class Shutdown(WithMember):
    def test_the_program_ends_as_without_the_sdk_and_only_success_is_reported_as_such(self) -> None:
        for end, code, reported in _ENDS:
            with self.subTest(end):
                member = self.member(_stream)
                command = [sys.executable, "-c", _PROGRAM + end, member.url]
                ended = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
                self.assertEqual((ended.returncode, ended.stderr, member.exit_codes), (code, "", reported))

    def test_the_end_waits_for_a_backlog_while_a_member_answers(self) -> None:
        users: list[str] = []

        def receive(body: Any) -> None:
            time.sleep(0.35)
            users.extend(event["context"]["targetingKey"] for event in body["events"])

        self.assertEqual(self._log_of_job(receive), "")
        self.assertEqual(len(users), 20_000)
        self.assertTrue(users == [str(user) for user in range(20_000)])

    def test_the_log_counts_the_events_that_an_outage_loses(self) -> None:
        log = self._log_of_job(lambda _: Reply(503, {"code": "UNAVAILABLE"}))
        self.assertRegex(log, "20000 events for experiments are dropped: .*`flush`")

    def _log_of_job(self, receive: Callable[[Any], Reply | None]) -> str:
        member = self.member(_stream)
        member.replies[_TRACK] = receive
        command = [sys.executable, "-c", _PROGRAM + _JOB, member.url]
        return subprocess.run(command, capture_output=True, text=True, timeout=25, check=True).stderr
