"""Watches: list the keys at one revision, follow them from the next, and list again when that history has ended."""

import itertools
import json
import logging
import re
import time
from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import MeridianError, Unavailable, error_of_answer
from ..follower import Follower
from ..members import Members
from ..pulse import ANSWER_SECONDS
from ..request import Request, older_copy
from ..status import State
from .cached import CachedKeys
from .entry import Entry
from .gateway import Gateway, Range, entry_of, history_of, revision_of
from .map import KeyMap

log = logging.getLogger("meridian")

# Progress moves the revision from which a watch resumes. For members without heartbeats, it is also the sign of life.
_PROGRESS_SECONDS, _OLD_PROGRESS_SECONDS = 30.0, 1.0
# How long a start waits for members if it has an alternative.
_PATIENCE_SECONDS = 2.0
_STATUSES = {"PermissionDenied": 403, "Unauthenticated": 401, "InvalidArgument": 400, "ResourceExhausted": 429}


class Watch(Follower):
    """Keeps a map equal to a range of keys."""

    def __init__(self, gateway: Gateway, keys: Range, keys_max: int, cache: str = "") -> None:
        self.keys = keys
        self.map = KeyMap(gateway.session, str(keys))
        self._cache = CachedKeys(gateway.session, cache, keys, self.map) if cache else None
        self._gateway = gateway
        self._keys_max = keys_max
        self._history = (0, 0)
        # Why the keys have to be listed again; empty if they do not.
        self._reason = ""
        self._wants_load = False
        self._expects_heartbeats = True
        super().__init__(gateway.session.members, "meridian-watch")

    def reset(self) -> None:
        super().reset()
        self.map.reset()

    def start(self) -> None:
        self.map.pulse = self.pulse
        super().start()
        self.map.deliver()

    def close(self) -> None:
        super().close()
        self.map.close()
        with self._gateway.session.lock:
            self._gateway.session.watches.discard(self)

    def begin(self) -> None:
        """Finds the first keys: those of the cluster, or with a cache the last stored ones."""
        if self._cache is None:
            self.load("initial")
            return
        stored, is_away = self._cache.read(), self._members.is_away
        try:
            if stored and is_away:
                raise Unavailable(f"no member answers at {self._members.addresses()}", code="UNAVAILABLE")
            # Slow members are better than an empty map.
            self.load("initial", _PATIENCE_SECONDS if stored or is_away else None)
        except MeridianError as error:
            if not isinstance(error, Unavailable) and error.status < 500:
                raise
            self.map.replace(*(stored or ({}, 0)), "initial")
            self.map.set_state(State.STALE, error)
            self._reason = "cache"

    def catch_up(self, deadline: float) -> None:
        """Waits until the keys were read again. A stream does not say when it has sent all earlier changes."""
        with self._condition:
            self._wants_load = True
            self._renew()
            self._condition.wait_for(lambda: not self._wants_load or self._is_closed, deadline - time.monotonic())

    def load(self, reason: str, timeout: float | None = None) -> None:
        """Replaces the map by the present keys."""
        entries: dict[bytes, Entry] = {}
        for page in self._gateway.pages(self.keys, timeout=timeout, allows_stale=not self.map.revision):
            self._check_size(len(entries) + max(page.remaining, len(page.entries)))
            entries |= {entry.key: entry for entry in page.entries}
        if page.origin.is_cut_off() and self._cache is not None:
            _, cached_revision = self._cache.read() or ({}, 0)
            if page.revision < cached_revision:
                raise older_copy()
        if page.origin.trouble is not None:
            # An agent without members has answered from its memory, which can be older than the map.
            if self.map.revision:
                raise page.origin.trouble
            self.map.set_state(State.STALE, page.origin.trouble)
        self._history = page.history
        self.map.replace(entries, page.revision, reason)
        self.pulse.beat(ANSWER_SECONDS)
        with self._condition:
            self._reason, self._wants_load = "", False
            self._condition.notify_all()
        if self._cache is not None:
            self._cache.keep(at_once=True)

    def _check_size(self, size: int) -> None:
        if size > self._keys_max:
            self._reason = "size"
            message = f"there are more than {self._keys_max} {self.keys}: watch a longer prefix, or raise `max_keys`"
            raise MeridianError(message, code="TOO_MANY_KEYS")

    def _lost(self, error: MeridianError) -> None:
        self.map.set_state(State.STALE, error)

    def _follow(self, generation: int) -> Iterator[None]:
        if self._reason or self._wants_load:
            self.load(self._reason or "fork")
        interval = _PROGRESS_SECONDS if self._expects_heartbeats else _OLD_PROGRESS_SECONDS
        create = self.keys.message() | {"start_revision": str(self.map.revision + 1), "progress_notify": True}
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
            if self._has_ended(result, stream.headers):
                return
            self.apply(result)
            self.map.set_state(State.CONNECTED)
            yield

    def _has_ended(self, result: dict[str, Any], headers: Mapping[str, str]) -> bool:
        """Whether the changes after the revision of the map are not available."""
        if result.get("created") and history_of(headers, result) != self._history:
            # The client has logged the restore.
            self._reason, why = "restore", "the cluster has another history"
        elif result.get("created") and revision_of(result) < self.map.revision and self._has_gone_back():
            self._reason, why = "restore", "the cluster was restored or recovered"
        elif int(result.get("compact_revision", 0)):
            self._reason, why = "compaction", "changes were removed by a compaction"
        else:
            return False
        log.warning("%s: %s; the keys are read again", self.keys, why)
        return True

    def _has_gone_back(self) -> bool:
        """Distinguishes a restored cluster from a member that is behind: a linearizable read has every revision that was seen."""
        return revision_of(self._gateway.read(self.keys.message() | {"count_only": True}).json()) < self.map.revision

    def apply(self, result: dict[str, Any]) -> None:
        """Applies a response. It has all events of its revisions."""
        events = [(entry_of(event["kv"]), event.get("type") == "DELETE") for event in result.get("events", ())]
        if not events and not result.get("created"):
            self.map.advance(revision_of(result))
        for revision, group in itertools.groupby(events, key=lambda event: event[0].revision):
            if revision > self.map.revision:
                changes = [(entry.key, None if is_deleted else entry) for entry, is_deleted in group]
                growth = sum((entry is not None) - (key in self.map.entries) for key, entry in changes)
                self._check_size(len(self.map.entries) + growth)
                self.map.apply(revision, changes)
                if self._cache is not None:
                    self._cache.keep()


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
