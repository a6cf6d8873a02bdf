"""Lists the tests of the workspace, and runs one with some mutants enabled."""

import contextlib
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

# The quick tests run first and leave few mutants for these.
LONG_PROGRAMS = ["member", "processes", "faults", "model"]
# A mutant can allocate in an endless loop.
MEMORY_BYTES = 8 << 30


@dataclass(frozen=True)
class Outcome:
    passed: bool
    seconds: float
    # The ids of the enabled mutants whose functions were called, in the order of the first call.
    reached: list[str]


@dataclass(frozen=True)
class Test:
    program: Path
    folder: Path
    name: str

    def __str__(self) -> str:
        return f"{self.target}::{self.name}"

    @property
    def target(self) -> str:
        return self.program.name.rpartition("-")[0]

    @property
    def tier(self) -> int:
        """Higher tiers take longer."""
        if self.target in LONG_PROGRAMS:
            return 2 + LONG_PROGRAMS.index(self.target)
        return int(self.folder.name in {"meridian", "chaos", "benches"} or self.target == "cluster")

    def run(self, mutants: Iterable[str], limit_seconds: float) -> Outcome:
        """A test that does not end within the limit has failed."""
        began = time.monotonic()
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            reached = Path(scratch, "reached")
            reached.mkdir()
            variables = {"MUTANTS": ",".join(mutants), "REACHED_MUTANTS": str(reached), "TMPDIR": scratch}
            process = subprocess.Popen(
                ["prlimit", f"--data={MEMORY_BYTES}", "--core=0", self.program, "--exact", self.name],
                cwd=self.folder,
                env={**os.environ, **variables, "CARGO_MANIFEST_DIR": str(self.folder)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                process_group=0,
            )
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(limit_seconds)

            # The group includes the members that the test has started.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            records = sorted(reached.iterdir(), key=lambda record: record.stat().st_mtime_ns)
            return Outcome(process.wait() == 0, time.monotonic() - began, [record.name for record in records])


def tests_of(program: Path, folder: Path) -> list[Test]:
    """Includes ignored tests, which pass at once."""
    listing = subprocess.check_output([program, "--list", "--format=terse"], cwd=folder, text=True)
    return [
        Test(program, folder, line.removesuffix(": test")) for line in listing.splitlines() if line.endswith(": test")
    ]
