"""One stream with a watch for each registered key of a client.

It only says when a key has to be read again: after a change, and after each new stream. So it needs no revisions, and neither a
compaction nor a restore affects it.
"""

import json
import logging
import time
from collections.abc import Callable, Iterator, Set
from typing import Any

from ..errors import MeridianError, PermissionDenied, Unavailable
from ..follower import Follower
from ..members import Members
from ..request import Request
from .entry import Entry
from .gateway import Range, entry_of
from .key_stream import result_of

log = logging.getLogger("meridian")

# Each change of the keys needs a new stream, so keys that are registered together wait for each other.
_GATHER_SECONDS, _GATHER_TOTAL_SECONDS = 0.05, 1.0
# Further keys are read with each renewal.
_WATCHES_MAX = 4_096
_OLD_PROGRESS_SECONDS = 15.0

# Keys that may have changed, with their new entries if they are known.
Changes = list[tuple[bytes, Entry | None]]


class ClaimWatch(Follower):
    """Calls a function when keys may have changed."""

    def __init__(self, members: Members, changed: Callable[[Changes], None]) -> None:
        self.watched: set[bytes] = set()
        """The keys whose changes arrive at present."""
        self._keys: Set[bytes] = frozenset()
        self._changed = changed
        super().__init__(members, "meridian-registrations")

    def follow(self, keys: Set[bytes]) -> None:
        with self._condition:
            is_new, self._keys = not keys <= self._keys, keys
            if is_new or not keys:
                self._renew()
        if is_new:
            self.start()

    def _prepare(self) -> bool:
        with self._condition:
            deadline = time.monotonic() + _GATHER_TOTAL_SECONDS
            while self._keys and not self._is_closed:
                if not self._condition.wait(_GATHER_SECONDS) or time.monotonic() >= deadline:
                    return True
            if not self._is_closed:
                self._thread = None
            return False

    def _lost(self, error: MeridianError) -> None:
        log.debug("registered keys are not watched: %s", error)

    def _follow(self, generation: int) -> Iterator[None]:
        keys = dict(enumerate(sorted(self._keys)[:_WATCHES_MAX], 1))
        creations = [
            Range(key).message() | {"watch_id": str(number), "progress_notify": number == 1}
            for number, key in keys.items()
        ]
        body = "\n".join(json.dumps({"create_request": creation}) for creation in creations).encode()
        headers = {"Meridian-Progress-Interval-Ms": str(int(_OLD_PROGRESS_SECONDS * 1_000))}
        stream = self._open(Request("POST", "/v3/watch", body, headers), generation)
        unanswered = len(keys)
        try:
            for line in filter(bytes.strip, stream.lines(_OLD_PROGRESS_SECONDS)):
                result = self._result(json.loads(line))
                if result.get("created"):
                    if not result.get("canceled"):
                        self.watched.add(keys[int(result["watch_id"])])
                    if (unanswered := unanswered - 1) == 0:
                        self._changed([(key, None) for key in self.watched])
                elif result.get("canceled"):
                    return
                self._changed(changes_of(result.get("events", ())))
                yield
        except Unavailable:
            self._members.leave(stream.endpoint)
            raise
        finally:
            self.watched = set()

    def _result(self, line: dict[str, Any]) -> dict[str, Any]:
        try:
            return result_of(line, self._members)
        except PermissionDenied:
            if "result" not in line:
                raise
            # The other keys stay watched.
            return dict(line["result"])


def changes_of(events: list[dict[str, Any]]) -> Changes:
    entries = [(entry_of(event["kv"]), event.get("type") == "DELETE") for event in events]
    return [(entry.key, None if is_deleted else entry) for entry, is_deleted in entries]
