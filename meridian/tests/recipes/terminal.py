"""The terminal of a reader: a folder, exported variables, and programs in the background."""

import contextlib
import os
import signal
import subprocess
import time
from pathlib import Path

# Only a failing run waits this long.
TIMEOUT_SECONDS = 600
STOP_SECONDS = 10
NOBODY = 65534


class Terminal:
    def __init__(self, folder: Path, variables: dict[str, str]) -> None:
        self.folder = folder
        self.variables = variables
        self._user: int | None = None
        # Its process group contains all commands, and keeps its id until `close`.
        self._leader = subprocess.Popen(["sleep", "infinity"], process_group=0)

    def leave_root(self) -> None:
        """Runs further commands as an ordinary user."""
        if os.geteuid() == 0:
            self._user = NOBODY
            self.variables["TMPDIR"] = str(self.folder)
            os.chown(self.folder, NOBODY, NOBODY)

    def restore_user(self) -> None:
        """Undoes `leave_root`."""
        self._user = None

    def _bash(self, script: str, output: int) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["bash", "-ec", script],
            cwd=self.folder,
            env=self.variables,
            user=self._user,
            group=self._user,
            process_group=self._leader.pid,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_SECONDS,
        )

    def run(self, script: str) -> None:
        """Runs commands that must succeed, and keeps the variables that they export."""
        with (self.folder / "terminal.log").open("a") as log:
            done = self._bash(f"{script}\n(umask 077; env -0 > .variables)", log.fileno())
        assert done.returncode == 0, f"exit code {done.returncode} of:\n{script}"
        self.variables = dict(entry.split("=", 1) for entry in self.read(".variables").split("\0") if entry)
        (self.folder / ".variables").unlink()

    def output(self, command: str) -> str:
        """Everything that a command prints, even if it fails."""
        return self._bash(command, subprocess.PIPE).stdout.strip()

    def read(self, name: str) -> str:
        return (self.folder / name).read_text()

    def close(self) -> None:
        """Stops everything that was started here."""
        os.killpg(self._leader.pid, signal.SIGTERM)
        self._leader.wait()
        deadline = time.monotonic() + STOP_SECONDS
        with contextlib.suppress(ProcessLookupError):
            while time.monotonic() < deadline:
                os.killpg(self._leader.pid, 0)
                time.sleep(0.1)
            os.killpg(self._leader.pid, signal.SIGKILL)
