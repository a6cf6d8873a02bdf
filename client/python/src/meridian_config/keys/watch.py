"""Watches: list the keys at one revision, follow them from the next, and list again when that history has ended."""

import logging
import time
from collections.abc import Iterator

from ..errors import MeridianError, RevisionError, Unavailable, with_cache_trouble
from ..pulse import ANSWER_SECONDS
from ..request import older_copy
from ..status import State
from .cached import CachedKeys
from .entry import Entry, KeyEvent, ResetReason
from .gateway import Gateway, Pages, Range
from .key_stream import KeyStream
from .map import KeyMap

log = logging.getLogger("meridian")

KEYS_MAX = 100_000
# Progress moves the revision from which a watch resumes.
_PROGRESS_SECONDS = 30.0
# How long a start waits for members if it has an alternative.
_PATIENCE_SECONDS = 2.0


class Watch(KeyStream):
    """Keeps a map equal to a range of keys."""

    def __init__(self, gateway: Gateway, keys: Range, keys_max: int, cache: str = "") -> None:
        self.map = KeyMap(gateway.session, str(keys))
        self._cache = CachedKeys(gateway.session, cache, keys, self.map) if cache else None
        self._keys_max = keys_max
        # Why the keys have to be listed again; empty if they do not.
        self._reason = ""
        self._wants_load = False
        super().__init__(gateway, keys, _PROGRESS_SECONDS)

    @property
    def revision(self) -> int:
        return self.map.revision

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

    def begin(self, *, may_start_empty: bool = False) -> None:
        """Finds the first keys: those of the cluster, or with a cache the last stored ones."""
        stored, is_away = self._cache and self._cache.read(), self._members.is_away
        if not stored and not may_start_empty:
            try:
                self.load(ResetReason.INITIAL)
            except MeridianError as error:
                raise with_cache_trouble(error, self.map.cache_trouble) from None
            return

        try:
            if stored and is_away:
                raise Unavailable(f"no member answers at {self._members.addresses()}", code="UNAVAILABLE")
            # Slow members are better than an empty map.
            self.load(ResetReason.INITIAL, _PATIENCE_SECONDS if stored or is_away else None)
        except MeridianError as error:
            if not isinstance(error, Unavailable) and error.status < 500:
                raise
            self.map.replace(*(stored or ({}, 0)), ResetReason.INITIAL)
            self.map.set_state(State.STALE, error)
            self._reason = ResetReason.CACHE

    def catch_up(self, deadline: float) -> None:
        """Waits until the keys were read again. A stream does not say when it has sent all earlier changes."""
        with self._condition:
            self._wants_load = True
            self._renew()
            self._condition.wait_for(lambda: not self._wants_load or self._is_closed, deadline - time.monotonic())

    def load(self, reason: str, timeout: float | None = None) -> None:
        """Replaces the map by the present keys."""
        entries: dict[bytes, Entry] = {}
        is_reload, allows_stale = reason != ResetReason.INITIAL, not self.map.revision
        for page in Pages(self._gateway, self.keys, timeout=timeout, allows_stale=allows_stale, is_reserved=is_reload):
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
            self._reason = ResetReason.TOO_MANY_KEYS
            message = f"there are more than {self._keys_max} {self.keys}: watch a longer prefix, or raise `max_keys`"
            raise MeridianError(message, code="TOO_MANY_KEYS")

    def _lost(self, error: MeridianError) -> None:
        self.map.set_state(State.STALE, error)

    def _connected(self) -> None:
        self.map.set_state(State.CONNECTED)

    def _follow(self, generation: int) -> Iterator[None]:
        if self._reason or self._wants_load:
            self.load(self._reason or ResetReason.FORK)
        yield from super()._follow(generation)

    def _interrupted(self, error: RevisionError) -> None:
        if error.code == "COMPACTED":
            self._reason, why = ResetReason.COMPACTED, "changes were removed by a compaction"
        else:
            self._reason, why = ResetReason.RESTORED, "the cluster has another history"
        log.warning("%s: %s; the keys are read again", self.keys, why)

    def _changed(self, revision: int, events: list[KeyEvent]) -> None:
        if not events:
            self.map.advance(revision)
            return

        changes = [(event.key, event.entry) for event in events]
        growth = sum((entry is not None) - (key in self.map.entries) for key, entry in changes)
        self._check_size(len(self.map.entries) + growth)
        self.map.apply(revision, changes)
        if self._cache is not None:
            self._cache.keep()
