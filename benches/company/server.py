"""A member with encryption, the people who use it, and its processor time."""

import ctypes
import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from cluster import Cluster, Ports
from connection import PATIENCE_SECONDS, Connection

PASSWORD = "only-for-benchmarks"
_SESSION_SECONDS = 120
# A member is idle if it uses less than this share of a core during one interval.
_IDLE_SHARE, _IDLE_SECONDS = 0.1, 0.01


class Server:
    def __init__(self, cluster: Cluster) -> None:
        self.program, self.folder, self.member = cluster.program, cluster.folder, cluster.members[0]
        self.port = self.member.port
        self.member.patience_seconds = PATIENCE_SECONDS
        self.root, self.editor, self.approver = (Connection(self.port) for _ in range(3))
        self._renew_at = 0.0

        # Unlike the files in /proc, this clock has nanoseconds and includes threads that have ended.
        clock = ctypes.c_int()
        if error := ctypes.CDLL(None).clock_getcpuclockid(self.member.pid(), ctypes.byref(clock)):
            raise OSError(error, os.strerror(error))
        self._clock = clock.value

    def sign_in(self) -> None:
        """Renews the sessions if they are old. Checking passwords is expensive, so call it between measurements."""
        if time.monotonic() < self._renew_at:
            return
        self._renew_at = time.monotonic() + _SESSION_SECONDS
        for name, person in (("root", self.root), ("ann", self.editor), ("bob", self.approver)):
            person.token = ""
            person.token = person.post("/v3/auth/authenticate", {"name": name, "password": PASSWORD})["token"]

    def token(self, *roles: str) -> str:
        request = {"holder": "benchmark", "roles": [{"role": role} for role in roles], "ttl_seconds": 86_400}
        return str(self.root.post("/v1/access/token/issue", request)["secret"])

    def command(self, line: str, person: Connection | None = None) -> None:
        """Runs a command of the member's own version in its folder, by default as the editor."""
        variables = {"MERIDIAN_TOKEN": (person or self.editor).token}
        self.member.run(*line.split(), f"--timeout={PATIENCE_SECONDS}s", variables=variables, cwd=self.folder)

    def seconds_of(self, operation: Callable[[], object]) -> float:
        """The member's processor time for an operation, including the work that follows its answer."""
        before = self.wait_until_idle()
        operation()
        return (self.wait_until_idle() - before) / 1e9

    def wait_until_idle(self, seconds: float = _IDLE_SECONDS) -> int:
        """Returns the processor time up to then, in nanoseconds."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            before = time.clock_gettime_ns(self._clock)
            time.sleep(seconds)
            now = time.clock_gettime_ns(self._clock)
            if now - before < _IDLE_SHARE * seconds * 1e9 and not self._has_runnable_thread():
                return now
        raise TimeoutError("the member works although it has no requests")

    def _has_runnable_thread(self) -> bool:
        """On a busy machine, a member with work can wait for a core during a whole interval."""
        # A thread can end at any time.
        with suppress(OSError):
            return any(") R " in path.read_text() for path in Path(f"/proc/{self.member.pid()}/task").glob("*/stat"))
        return True

    def stop(self) -> None:
        """Shuts down in order, so that the next start has nothing to recover."""
        for person in (self.root, self.editor, self.approver):
            person.close()
        self.member.stop()


@contextmanager
def start(program: Path, folder: Path, ports: Ports) -> Iterator[Server]:
    """Runs a member until the block ends."""
    with closing(Cluster(program, folder, 1, ports)) as cluster:
        cluster.start()
        yield Server(cluster)
