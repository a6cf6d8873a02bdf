"""The stream of changes of a range of keys, which live maps and watches from a saved revision share.

After a failure, it resumes behind the last complete revision. Subclasses decide what happens if that is impossible.
"""

import itertools
import json
import re
from abc import abstractmethod
from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import RevisionError, Unavailable, error_of_answer
from ..follower import Follower
from ..members import Members
from ..request import Request
from ..status import Origin
from ..steps import complete
from .entry import KeyEvent
from .gateway import Gateway, Range, entry_of, history_of, revision_of

# For members without heartbeats, progress is also the sign of life.
_OLD_PROGRESS_SECONDS = 1.0
_STATUSES = {"PermissionDenied": 403, "Unauthenticated": 401, "InvalidArgument": 400, "ResourceExhausted": 429}


class KeyStream(Follower):
    """Passes on each revision that changes the keys, once and in order."""

    def __init__(self, gateway: Gateway, keys: Range, progress_seconds: float, *, has_previous: bool = False) -> None:
        self.keys = keys
        self.has_previous = has_previous
        self._gateway = gateway
        self._progress_seconds = progress_seconds
        # The epoch and cluster of `revision`; None until a member has answered.
        self._history: tuple[int, int] | None = None
        self._expects_heartbeats = True
        super().__init__(gateway.session.members, "meridian-watch")

    @property
    @abstractmethod
    def revision(self) -> int:
        """All changes up to this revision have been passed on."""

    @abstractmethod
    def _changed(self, revision: int, events: list[KeyEvent]) -> None:
        """Takes all changes of the next revision. Without changes, only the revision advances."""

    @abstractmethod
    def _interrupted(self, error: RevisionError) -> None:
        """Notes that the changes after `revision` are not available."""

    @abstractmethod
    def _connected(self) -> None:
        """Notes that the stream works."""

    def close(self) -> None:
        super().close()
        with self._gateway.session.lock:
            self._gateway.session.watches.discard(self)

    def _follow(self, generation: int) -> Iterator[None]:
        interval = self._progress_seconds if self._expects_heartbeats else _OLD_PROGRESS_SECONDS
        create = self.keys.message() | {"start_revision": str(self.revision + 1), "progress_notify": True}
        if self.has_previous:
            create["prev_kv"] = True
        headers = {"Meridian-Progress-Interval-Ms": str(int(interval * 1_000))}
        stream = self._open(Request("POST", "/v3/watch", {"create_request": create}, headers), generation)

        for line in stream.lines(interval):
            expected, self._expects_heartbeats = self._expects_heartbeats, stream.has_heartbeats()
            if expected and not stream.has_heartbeats():
                return
            if not line.strip():
                continue

            try:
                result = result_of(json.loads(line), self._members)
            except Unavailable:
                self._members.leave(stream.endpoint)
                raise
            if (error := self._interruption(result, stream.headers)) is not None:
                self._interrupted(error)
                return

            self.apply(result)
            self._connected()
            yield

    def _interruption(self, result: dict[str, Any], headers: Mapping[str, str]) -> RevisionError | None:
        if result.get("created"):
            history = history_of(headers, result)
            self._history = self._history or history
            if history != self._history or (revision_of(result) < self.revision and self._has_gone_back()):
                why = "the cluster was restored, or the revision is of another cluster or tenant"
                return self._unavailable(why, "RESTORED")
        if oldest := int(result.get("compact_revision", 0)):
            return self._unavailable(f"after a compaction or restore, the history begins at {oldest}", "COMPACTED")
        return None

    def _unavailable(self, why: str, code: str) -> RevisionError:
        what = f"the changes of the {self.keys} after revision {self.revision} are not available"
        return RevisionError(f"{what}: {why}; read the keys again, and watch from that revision", code=code)

    def _has_gone_back(self) -> bool:
        """Distinguishes a restored cluster from a member that is behind: a linearizable read has every revision that was seen."""
        answer = complete(self._gateway.read(Range(self.keys.key).message(), is_reserved=True))
        if (trouble := Origin.of_answer(answer).trouble) is not None:
            raise trouble
        return revision_of(answer.json()) < self.revision

    def apply(self, result: dict[str, Any]) -> None:
        """Applies a response. It has all events of its revisions."""
        events = [self._event_of(event) for event in result.get("events", ())]
        if not events and not result.get("created") and revision_of(result) > self.revision:
            self._changed(revision_of(result), [])
        for revision, group in itertools.groupby(events, key=lambda event: event.revision):
            if revision > self.revision:
                self._changed(revision, list(group))

    def _event_of(self, event: dict[str, Any]) -> KeyEvent:
        entry = entry_of(event["kv"])
        previous = entry_of(event["prev_kv"]) if self.has_previous and event.get("prev_kv") else None
        return KeyEvent(entry.key, entry.revision, None if event.get("type") == "DELETE" else entry, previous)


def result_of(line: dict[str, Any], members: Members) -> dict[str, Any]:
    """Raises the reason why a member ends the watch."""
    if "error" in line:
        raise members.explained(error_of_answer(int(line["error"].get("http_code", 503)), line))
    result: dict[str, Any] = line["result"]
    if result.get("canceled") and not int(result.get("compact_revision", 0)):
        reason = result.get("cancel_reason") or "the member has canceled the watch"
        found = re.fullmatch(r"rpc error: code = (\w+) desc = (.*)", reason, re.DOTALL)
        status, message = (_STATUSES.get(found[1], 503), found[2]) if found else (503, reason)
        raise members.explained(error_of_answer(status, {"message": message}))
    return result
