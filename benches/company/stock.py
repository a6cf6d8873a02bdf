"""Data directories with built companies. Members only run on copies, so each run begins with the same state."""

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster import Ports
from company import COMPANIES, build
from server import Server, start

# Duties of the leader begin a moment after its start.
_QUIET_SECONDS = 2.0


@dataclass(frozen=True)
class Stock:
    """The companies that one program builds."""

    builder: Path
    folder: Path

    def provide(self, name: str, ports: Ports) -> Path:
        """Builds a company unless it exists."""
        built, partial = self.folder / name, self.folder / f"{name}.partial"
        if not built.exists():
            print(f"building {built}", file=sys.stderr)
            shutil.rmtree(partial, ignore_errors=True)
            with start(self.builder, partial, ports) as server:
                build(server, COMPANIES[name])
                server.stop()
            partial.rename(built)
        return built

    @contextmanager
    def serve(self, name: str, program: Path, ports: Ports) -> Iterator[Server]:
        """Runs a program on a copy. If another program has built the company, the upgrade is finished."""
        with tempfile.TemporaryDirectory() as folder:
            # Unlike Python's functions, `cp` does not fill the holes of preallocated files.
            subprocess.run(["cp", "-a", f"{self.provide(name, ports)}/.", folder], check=True)
            with start(program, Path(folder), ports) as server:
                server.sign_in()
                if program != self.builder:
                    server.command("upgrade finish --yes", server.root)
                server.wait_until_idle(_QUIET_SECONDS)
                yield server
