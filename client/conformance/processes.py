"""Programs that run beside members and adapters: agents, proxies and frameworks."""

import contextlib
import os
import signal
import socket
import subprocess
from pathlib import Path

from adapter import Failed, eventually, with_variables

_running: set["Process"] = set()


class Process:
    """A program in a process group of its own, so that its workers end with it."""

    def __init__(self, command: list[str], folder: Path, variables: dict[str, str], log: Path) -> None:
        self._name = log.stem
        self._log = log
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                command,
                cwd=folder,
                env=with_variables(variables),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        _running.add(self)

    def wait_for_port(self, port: int) -> None:
        """Waits until the program accepts connections."""

        def accepts() -> bool:
            if self._process.poll() is not None:
                raise self._failure("has ended")
            try:
                socket.create_connection(("127.0.0.1", port), timeout=1.0).close()
            except OSError:
                return False
            return True

        eventually(10.0, f"{self._name} accepts connections", accepts)

    def wait_for_success(self, seconds: float) -> None:
        try:
            code = self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise self._failure(f"has not ended within {seconds:g} s") from None
        if code != 0:
            raise self._failure(f"has ended with exit code {code}")

    def kill(self) -> None:
        if self in _running:
            _running.discard(self)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()

    def _failure(self, what: str) -> Failed:
        last_lines = self._log.read_text(errors="replace").splitlines()[-40:]
        return Failed("\n".join([f"{self._name} {what}", *last_lines]))


def kill_all() -> None:
    for process in list(_running):
        process.kill()
