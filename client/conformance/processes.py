"""Programs that run beside members and adapters: agents, proxies and frameworks."""

import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "chaos/python"))

import launcher

_running: set["Process"] = set()


class Process(launcher.Process):
    """A program in a process group of its own, so that its workers end with it."""

    def __init__(self, command: list[str], folder: Path, variables: dict[str, str], log: Path) -> None:
        super().__init__(command, log, cwd=folder, env=launcher.with_variables(variables), start_new_session=True)
        _running.add(self)

    def wait_for_success(self, seconds: float) -> None:
        try:
            code = self.wait(seconds)
        except subprocess.TimeoutExpired:
            raise self.failure(f"has not ended within {seconds:g} s") from None
        if code != 0:
            raise self.failure(f"has ended with exit code {code}")

    def kill(self) -> None:
        _running.discard(self)
        super().kill()


def kill_all() -> None:
    for process in list(_running):
        process.kill()
