"""Follows docs/tutorial.md with an installed program, and compares what it prints."""

import os
import re
import shutil
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "meridian/tests/recipes"))
sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import reserve_ports
from page import Check, steps
from terminal import Terminal

REPOSITORY = Path(__file__).resolve().parents[3]
PATIENCE_SECONDS = 60
# The lines of the program in the background stand below the command that causes them.
BACKGROUND_LINE = re.compile(r"^shop\.py: .*\n", re.MULTILINE)


def expect(check: Check, printed: Callable[[], str], seconds: float = 0) -> None:
    """Ends the run unless the output matches in time."""
    deadline = time.monotonic() + seconds
    while not check.matches(found := printed()):
        if time.monotonic() >= deadline:
            sys.exit(f"tutorial: {check.command}\nprinted:\n{found}\nexpected:\n{check.output}")
        time.sleep(0.1)


def enter(terminal: Terminal, step: Check) -> None:
    """Runs one command."""
    command = step.command
    if command.endswith(" &"):
        terminal.run(f"{command.removesuffix(' &')} >>shop.log 2>&1 &")
    elif command.startswith(("export ", "unset ")):
        terminal.run(command)
    # Each command has its own shell, which knows no jobs. They end with the terminal.
    elif not command.startswith("kill %"):
        expect(Check(command, BACKGROUND_LINE.sub("", step.output)), lambda: terminal.output(command))


def follow(programs: Path, folder: Path) -> None:
    """Works in a new folder that has only the SDK for Python."""
    for part in ("client/python/src", "client/python/examples"):
        shutil.copytree(REPOSITORY / part, folder / part)
    (folder / "shop.log").touch()
    blocks = re.findall(r"^```console\n.*?^```\n", (REPOSITORY / "docs/tutorial.md").read_text(), re.MULTILINE | re.DOTALL)
    port = reserve_ports(2)
    variables = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(folder), "MERIDIAN_ENDPOINTS": f"http://127.0.0.1:{port}"}
    with closing(Terminal(folder, variables)) as terminal:
        terminal.run(f"meridian dev --port {port} &")
        expect(Check("meridian dev", "...is ready..."), lambda: terminal.read("terminal.log"), PATIENCE_SECONDS)
        background = ""
        for step in steps("".join(blocks)):
            assert isinstance(step, Check)
            enter(terminal, step)
            background += "".join(BACKGROUND_LINE.findall(step.output))
            expect(Check(step.command, background), lambda: terminal.read("shop.log"), PATIENCE_SECONDS)
        if not background:
            sys.exit("the tutorial has not started its program")
