"""A program in the background: its environment, its log, its start and its end."""

import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

# Only a broken program reaches this limit, so it can be generous.
PATIENCE_SECONDS = 120.0


class Failed(AssertionError):
    """A program behaves differently than a test expects."""


def with_variables(variables: dict[str, str], without: tuple[str, ...] = ()) -> dict[str, str]:
    """An environment without the user's settings for Meridian, or others with these prefixes."""
    prefixes = ("MERIDIAN_", "ETCD_", *without)
    return {name: value for name, value in os.environ.items() if not name.startswith(prefixes)} | variables


def until(what: str, is_true: Callable[[], object], seconds: float = PATIENCE_SECONDS) -> None:
    """Waits for a condition. The pauses grow, because a check can be as expensive as a command."""
    deadline, pause = time.monotonic() + seconds, 0.02
    while not is_true():
        if time.monotonic() > deadline:
            raise Failed(f"waited in vain for {what}")
        time.sleep(pause := min(pause * 1.2, 1))


class Process(subprocess.Popen[bytes]):
    """Takes the options of `Popen`, and appends its output to a log. A `with` block stops it.

    With `start_new_session`, its workers are killed with it, but Ctrl-C does not reach it.
    """

    def __init__(self, command: Sequence[str | Path], log: Path, **options: Any) -> None:
        self.log = log
        self._has_group = bool(options.get("start_new_session"))
        options.setdefault("env", with_variables({}))
        with log.open("ab") as output:
            streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            super().__init__(command, **streams | options)

    def __exit__(self, *_: object) -> None:
        self.stop()

    def wait_until(self, what: str, is_true: Callable[[], object], seconds: float = PATIENCE_SECONDS) -> None:
        """Like `until`, but gives up when the process ends, and shows its log."""
        with suppress(Failed):
            until(what, lambda: self.poll() is not None or is_true(), seconds)
            if self.returncode is None:
                return
        state = "still runs" if self.returncode is None else f"has ended with exit code {self.returncode}"
        raise self.failure(f"{state}; waited in vain for {what}")

    def wait_for_port(self, port: int, seconds: float = PATIENCE_SECONDS, host: str = "127.0.0.1") -> None:
        def accepts() -> bool:
            with suppress(OSError), socket.create_connection((host, port), timeout=1.0):
                return True
            return False

        self.wait_until(f"port {port}", accepts, seconds)

    def failure(self, what: str) -> Failed:
        last_lines = self.log.read_text(errors="replace").splitlines()[-40:]
        return Failed("\n".join([f"{self.log.stem} {what}", *last_lines]))

    def stop(self, seconds: float = 30) -> int:
        """Shuts down in order, kills the process if that takes too long, and returns its exit code."""
        self.terminate()
        try:
            return self.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            return self.returncode

    def kill(self) -> None:
        """Ends the process as a power failure does, and waits for that."""
        if self._has_group:
            # Only once, because the id of the group can be reused afterwards.
            self._has_group = False
            with suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        super().kill()
        self.wait()
