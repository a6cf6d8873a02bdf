"""Programs that end without closing their client."""

import subprocess
import sys

from scripted import WithMember, Write, document, heartbeats, revision

_PROGRAM = """
import atexit, contextlib, os, pickle, sys, threading
last = []
atexit.register(lambda: [run() for run in last])

from meridian_config import Client

client = Client(sys.argv[1], instance="job")
limits = client.config("checkout").document("limits")
live = limits.live()
"""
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
