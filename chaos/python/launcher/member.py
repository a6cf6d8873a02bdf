"""A member with its own ports, data directory and log, and its command line."""

import signal
import ssl
import subprocess
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, Self

from launcher.ports import Ports, reserve_ports
from launcher.process import PATIENCE_SECONDS, Process, with_variables


class Refused(Exception):
    """A member has refused a request or a command."""


class Member:
    """Without further flags, a cluster of one. A `with` block starts it, waits for it, and stops it.

    The attributes can be changed before each start.
    """

    def __init__(self, program: Path, folder: Path, name: str = "member", ports: Ports | None = None) -> None:
        self.program, self.folder, self.name = program, folder, name
        self.port, self.peer_port = (ports.take() if ports else reserve_ports() for _ in range(2))
        self.data = folder / name
        self.flags: list[str] = []
        self.environment = with_variables({})
        """Of the member and of its command line."""
        self.tls: ssl.SSLContext | None = None
        """How a script connects to a member with TLS."""
        self.patience_seconds = PATIENCE_SECONDS
        self.is_paused = False
        self._process: Process | None = None
        folder.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        self.start()
        try:
            self.wait_until_ready()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"

    @property
    def process(self) -> Process:
        assert self._process is not None, f"{self.name} has not been started"
        return self._process

    def pid(self) -> int:
        return self.process.pid

    def has_ended(self) -> bool:
        return self._process is None or self._process.poll() is not None

    def start(self, *wrapper: str, **options: Any) -> None:
        """Starts the process, below a program such as valgrind if one is given, and returns at once."""
        flags = [f"--name={self.name}", f"--data-dir={self.data}", "--log-level=warn", *self.flags]
        flags += [f"--listen-client-urls={self.url}", f"--listen-peer-urls=http://127.0.0.1:{self.peer_port}"]
        command = [*wrapper, str(self.program), "server", *flags]
        options.setdefault("env", self.environment)
        self._process = Process(command, self.folder / f"{self.name}.log", **options)

    def connection(self, seconds: float) -> HTTPConnection:
        if self.tls:
            return HTTPSConnection("127.0.0.1", self.port, timeout=seconds, context=self.tls)
        return HTTPConnection("127.0.0.1", self.port, timeout=seconds)

    def is_ready(self, query: str = "") -> bool:
        """Whether the member serves requests, secrets included."""
        with closing(self.connection(2.0)) as connection, suppress(OSError, HTTPException):
            connection.request("GET", f"/readyz{query}")
            return connection.getresponse().status == 200
        return False

    def wait_until_ready(self, query: str = "") -> None:
        self.process.wait_until("its readiness", lambda: self.is_ready(query), self.patience_seconds)

    def attempt(
        self, *words: str | Path, given: str = "", variables: dict[str, str] | None = None, **options: Any
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command against this member, unless the variables name other endpoints."""
        environment = self.environment | {"MERIDIAN_ENDPOINTS": self.url} | (variables or {})
        options |= {"input": given, "env": environment, "timeout": self.patience_seconds}
        return subprocess.run([self.program, *words], capture_output=True, text=True, check=False, **options)

    def run(self, *words: str | Path, **options: Any) -> str:
        """The same for a command that must succeed. Returns its output."""
        done = self.attempt(*words, **options)
        if done.returncode != 0:
            raise Refused(f"meridian {' '.join(map(str, words))}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def pause(self) -> None:
        """Freezes the process; its sockets stay open."""
        self.is_paused = True
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)
        self.is_paused = False

    def stop(self) -> int:
        """Shuts down in order, and returns the exit code."""
        self.resume()
        return self.process.stop(self.patience_seconds)

    def kill(self) -> None:
        if self._process is not None:
            self.resume()
            self._process.kill()
