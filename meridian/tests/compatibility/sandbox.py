"""Runs the program in a temporary folder, with its own environment."""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Process
from launcher import reserve_ports as reserve_ports

# Only a broken program reaches this limit, so it can be generous.
PATIENCE_SECONDS = 180


@dataclass(frozen=True)
class Outcome:
    exit_code: int
    stdout: str
    stderr: str


@dataclass(frozen=True)
class Background:
    """A process that runs beside the steps. Its output goes to files."""

    process: Process
    stdout: Path
    stderr: Path

    def wait(self) -> Outcome:
        exit_code = self.process.wait(PATIENCE_SECONDS)
        stdout, stderr = (path.read_text(errors="replace") for path in (self.stdout, self.stderr))
        return Outcome(exit_code, stdout, stderr)


class Sandbox:
    def __init__(self, program: Path, folder: Path, cleanup: ExitStack) -> None:
        self.folder = folder
        self._program = program
        self._cleanup = cleanup

        # Nothing is inherited: no MERIDIAN_* variable, stored login or proxy reaches the program.
        self._environment = {"PATH": os.defpath, "TZ": "UTC", "NO_COLOR": "1"}
        homes = [f"XDG_{kind}_HOME" for kind in ("CONFIG", "CACHE", "DATA", "STATE")]
        for name in ["HOME", "TMPDIR", "XDG_RUNTIME_DIR", *homes]:
            (folder / name.lower()).mkdir(mode=0o700)
            self._environment[name] = str(folder / name.lower())

    def run(
        self, arguments: Sequence[str], stdin: str = "", variables: dict[str, str] | None = None
    ) -> Outcome:
        # A new session has no terminal, so the program cannot ask the person who runs the test.
        done = subprocess.run(
            [self._program, *arguments],
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            cwd=self.folder,
            env=self._environment | (variables or {}),
            start_new_session=True,
            timeout=PATIENCE_SECONDS,
        )
        return Outcome(done.returncode, done.stdout, done.stderr)

    def start(self, name: str, arguments: Sequence[str]) -> Background:
        """Starts a process, which ends with the sandbox at the latest."""
        stdout, stderr = self.folder / f"{name}.out", self.folder / f"{name}.log"
        stderr.unlink(missing_ok=True)
        with stdout.open("wb") as out:
            process = Process(
                [self._program, *arguments],
                stderr,
                stdout=out,
                cwd=self.folder,
                env=self._environment,
                start_new_session=True,
            )

        # SIGTERM comes first, so that it can end the processes that it started.
        self._cleanup.callback(process.stop)
        return Background(process, stdout, stderr)


@contextmanager
def create(program: Path) -> Iterator[Sandbox]:
    with TemporaryDirectory(prefix="compatibility-") as folder, ExitStack() as cleanup:
        yield Sandbox(program.resolve(), Path(folder).resolve(), cleanup)
