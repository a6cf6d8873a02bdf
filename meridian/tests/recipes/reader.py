"""Follows recipes section by section. Only ports and the folder of the clone differ from the pages."""

import os
import re
import shlex
import sys
import time
from collections.abc import Callable
from pathlib import Path

from page import Check, File, Script, sections, steps
from terminal import TIMEOUT_SECONDS, Terminal

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
RECIPES = REPOSITORY / "docs/recipes"
# The ports of the pages, and then those that only scenarios use: Slack, and three for Kubernetes.
PAGE_PORTS = [2379, 2380, 4318, 5544, 6390, 6544, 8001, 8002, 8080, 8081, 8082, 8180, 9090]
PORTS = [*PAGE_PORTS, 443, 6441, 6442, 6443]


def until(what: str, is_true: Callable[[], object]) -> None:
    deadline, pause = time.monotonic() + TIMEOUT_SECONDS, 0.1
    while not is_true():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(pause := min(pause * 1.5, 2))


class Reader(Terminal):
    """`installed` has the program in `bin`, and a copy of the SDKs in `client`."""

    def __init__(self, folder: Path, installed: Path, first_port: int) -> None:
        self.program = installed / "bin/meridian"
        self._installed = installed
        self._first_port = first_port
        self._unread: dict[str, dict[str, str]] = {}
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("MERIDIAN_", "PG"))}
        variables |= {
            "PATH": f"{self.program.parent}:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "MERIDIAN_ENDPOINTS": self.url(2379),
            "XDG_STATE_HOME": str(folder / "state"),
        }
        super().__init__(folder, variables)

    def port(self, on_page: int) -> int:
        return self._first_port + PORTS.index(on_page)

    def url(self, on_page: int) -> str:
        return f"http://127.0.0.1:{self.port(on_page)}"

    def local(self, text: str) -> str:
        """A text with the ports and folders of this run."""
        text = text.replace("meridian dev ", "meridian dev --port 2379 ")
        text = re.sub(rf"\b({'|'.join(map(str, PAGE_PORTS))})\b", lambda port: str(self.port(int(port[0]))), text)
        return text.replace("~/meridian", str(self._installed))

    def follow(self, page: str, *headings: str) -> None:
        """Performs the next sections of a page."""
        unread = self._unread.setdefault(page, sections(self.local((RECIPES / f"{page}.md").read_text())))
        for heading in headings:
            assert heading == next(iter(unread), None), f"{page} continues with {list(unread)}, not with {heading}"
            for step in steps(unread.pop(heading)):
                match step:
                    case File(name, content):
                        (self.folder / name).write_text(content)
                    case Script(commands):
                        self.run(commands)
                    case Check(command, output):
                        self.expect(command, output)

    def start_member(self) -> None:
        self.follow("README", "Start a member")

    def expect(self, command: str, output: str) -> None:
        """Repeats a command until it has this output, because changes arrive a moment after they are written."""

        def has_output() -> bool:
            printed = self.output(command)
            (self.folder / "last-check.log").write_text(f"$ {command}\n{printed}\n")
            return Check(command, output).matches(printed)

        until(f"this output of `{command}`:\n{output}", has_output)

    def finish(self) -> None:
        """Checks that no section was left out, and lints the Python files of the pages."""
        left = {page: list(unread) for page, unread in self._unread.items() if unread}
        assert not left, f"the scenario leaves out {left}"
        if any(self.folder.glob("*.py")):
            self.run(f"ruff check --quiet --no-cache --config {shlex.quote(str(HERE))}/ruff.toml *.py")
            self.run(f"mypy --strict --python-executable python3 --cache-dir {shlex.quote(sys.prefix)}/mypy *.py")
