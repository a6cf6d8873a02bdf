"""The adapter of a language: a process that the scenarios drive with JSON lines (``README.md``)."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

sys.path.append(str(Path(__file__).resolve().parents[2] / "chaos/python"))

from launcher import Failed as Failed
from launcher import with_variables as with_variables

T = TypeVar("T")

# On a busy host everything takes longer. All time limits are multiplied by this.
PATIENCE = float(os.environ.get("CONFORMANCE_PATIENCE", "1"))
_ANSWER_SECONDS = 30.0


class NotApplicable(Exception):
    """The language cannot have this scenario."""


@dataclass(frozen=True)
class Language:
    """How the adapter of a language is started."""

    name: str
    folder: Path
    command: tuple[str, ...]
    exceptions: dict[str, str]
    """Why the client does not have a scenario, by its number."""
    built: Path
    """The folder with the results of the adapter's build."""

    @classmethod
    def load(cls, file: Path, scratch: Path) -> "Language":
        """Builds the adapter that a file ``conformance.json`` describes."""
        described = json.loads(file.read_text())
        scratch.mkdir(parents=True, exist_ok=True)

        def filled(command: list[str]) -> tuple[str, ...]:
            return tuple(part.replace("{scratch}", str(scratch)) for part in command)

        if "build" in described:
            subprocess.run(filled(described["build"]), cwd=file.parent, check=True)
        return cls(file.parent.name, file.parent, filled(described["run"]), described.get("exceptions", {}), scratch)


class Adapter:
    """A running adapter."""

    def __init__(self, language: Language, variables: dict[str, str], errors: Path) -> None:
        self.events: list[dict[str, Any]] = []
        self._answers: dict[int, dict[str, Any]] = {}
        self._number = 0
        self._changed = threading.Condition()
        self._has_ended = False
        with errors.open("ab") as log:
            self.process = subprocess.Popen(
                language.command,
                cwd=language.folder,
                env=with_variables(variables),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
            )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            try:
                found = json.loads(line)
            except ValueError:
                found = {"event": "invalid", "text": line.decode(errors="replace")}
            with self._changed:
                if "n" in found:
                    self._answers[found["n"]] = found
                else:
                    self.events.append(found | {"at": time.monotonic()})
                self._changed.notify_all()
        with self._changed:
            self._has_ended = True
            self._changed.notify_all()

    def send(self, command: str, **fields: Any) -> int:
        """Sends a command without waiting for its answer."""
        assert self.process.stdin is not None
        self._number += 1
        line = {"n": self._number, "command": command} | fields
        self.process.stdin.write(json.dumps(line).encode() + b"\n")
        self.process.stdin.flush()
        return self._number

    def answer(self, number: int, seconds: float = _ANSWER_SECONDS) -> dict[str, Any]:
        """Waits for the answer to a command."""
        with self._changed:
            if not self._changed.wait_for(lambda: number in self._answers or self._has_ended, seconds * PATIENCE):
                raise Failed(f"no answer to command {number} within {seconds:g} s")
            if number not in self._answers:
                raise Failed("the adapter has ended")
            return self._answers.pop(number)

    def has_answered(self, number: int) -> bool:
        with self._changed:
            return number in self._answers

    def ask(self, command: str, seconds: float = _ANSWER_SECONDS, **fields: Any) -> dict[str, Any]:
        """Sends a command and returns its answer."""
        return self.answer(self.send(command, **fields), seconds)

    def do(self, command: str, **fields: Any) -> dict[str, Any]:
        """The same for a command that must succeed."""
        answer = self.ask(command, **fields)
        ensure("code" not in answer, f"`{command}` fails: {answer}")
        return answer

    def open(self, document: str, kind: str = "limits", id: str = "a", **fields: Any) -> dict[str, Any]:
        """Opens a document such as ``shop/limits`` for the environment prod. Fields that are None are left out."""
        application, name = document.split("/")
        fields = {field: value for field, value in ({"environment": "prod"} | fields).items() if value is not None}
        return self.ask("open", id=id, application=application, document=name, type=kind, **fields)

    def value(self, id: str = "a") -> Any:
        return self.ask("get", id=id)["value"]

    def status(self, id: str = "a") -> dict[str, Any]:
        return self.ask("status", id=id)

    def wait_for_state(self, state: str, seconds: float, id: str = "a") -> None:
        eventually(seconds, f"the state of {id!r} is `{state}`", lambda: self.status(id)["state"] == state)

    def find(self, event: str, **fields: Any) -> list[dict[str, Any]]:
        """The events so far that have these fields."""
        with self._changed:
            found = [one for one in self.events if one.get("event") == event]
        return [one for one in found if all(one.get(name) == value for name, value in fields.items())]

    def wait_for(self, event: str, seconds: float, **fields: Any) -> dict[str, Any]:
        """Waits for an event with these fields."""
        deadline = time.monotonic() + seconds * PATIENCE
        while True:
            if found := self.find(event, **fields):
                return found[0]
            with self._changed:
                if self._has_ended or time.monotonic() >= deadline:
                    raise Failed(f"no event {event!r} with {fields} within {seconds:g} s")
                self._changed.wait(min(0.05, max(0.0, deadline - time.monotonic())))

    def logged(self) -> str:
        """All lines of the client's log."""
        return "\n".join(str(one.get("text")) for one in self.find("log"))

    def end(self) -> None:
        """Ends the input. The adapter must close its client and return by itself."""
        assert self.process.stdin is not None
        self.process.stdin.close()
        try:
            code = self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Failed("the program does not exit after `close`") from None
        if code != 0:
            raise Failed(f"the adapter ended with exit code {code}")

    def kill(self) -> None:
        """Ends the adapter and its child processes."""
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except ProcessLookupError:
            return
        self.process.wait()

    def _established(self) -> Iterator[tuple[str, int]]:
        """The identity and the remote port of each open connection."""
        links = set()
        for name in os.listdir(f"/proc/{self.process.pid}/fd"):
            with contextlib.suppress(OSError):
                links.add(os.readlink(f"/proc/{self.process.pid}/fd/{name}"))
        for table in ("tcp", "tcp6"):
            for line in Path(f"/proc/net/{table}").read_text().splitlines()[1:]:
                columns = line.split()
                is_established = columns[3] == "01"
                if is_established and f"socket:[{columns[9]}]" in links:
                    yield columns[9], int(columns[2].split(":")[1], 16)

    def connections(self) -> list[int]:
        """The ports to which the adapter has open connections."""
        # The kernel can repeat lines of its table while other processes open sockets.
        return list(dict(self._established()).values())

    def answer_counting(self, number: int, seconds: float) -> tuple[dict[str, Any], int]:
        """Waits for an answer. Also returns the highest number of connections to one port that was seen meanwhile."""
        most, deadline = 0, time.monotonic() + seconds * PATIENCE
        while not self._has_ended and time.monotonic() < deadline:
            # Sampled once more after the answer, because a short burst can fall between two samples.
            is_last = self.has_answered(number)
            most = max([most, *Counter(self.connections()).values()])
            if is_last:
                break
            time.sleep(0.1)
        return self.answer(number, 0.0), most

    def sockets(self) -> set[str]:
        """Identifies the open connections."""
        return {identity for identity, _ in self._established()}

    def memory(self) -> int:
        """The resident memory in bytes."""
        return int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")


def eventually(seconds: float, what: str, check: Callable[[], T]) -> T:
    """Repeats a check until its result is true."""
    deadline = time.monotonic() + seconds * PATIENCE
    while True:
        if found := check():
            return found
        if time.monotonic() >= deadline:
            raise Failed(f"not within {seconds:g} s: {what}")
        time.sleep(0.02)


def ensure_fast(seconds: float, limit: float, what: str) -> None:
    """Fails if something takes too long."""
    ensure(seconds < limit * PATIENCE, f"{what} takes {seconds:.3f} s; the limit is {limit:g} s")


def expect(found: object, expected: object, what: str) -> None:
    """Fails if a result differs."""
    if found != expected:
        raise Failed(f"{what}: expected {expected!r}, found {found!r}")


def ensure(condition: object, what: str) -> None:
    """Fails if a condition does not hold."""
    if not condition:
        raise Failed(what)
