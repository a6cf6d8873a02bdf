"""The content of a live map, and the batches that its callbacks have not seen yet.

Each subscriber has a queue. If it overflows, it is replaced by the entries that the subscriber has last seen of the changed keys, from
which one batch with the differences is made. So the memory is limited, and no change copies the whole map.
"""

import dataclasses
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from ..callback import Callback
from ..errors import MeridianError
from ..pulse import Pulse, checked
from ..status import State, Status
from .entry import Batch, Entry, KeyEvent, ResetReason, Snapshot, differences

if TYPE_CHECKING:
    from ..session import Session

log = logging.getLogger("meridian")

_EVENTS_MAX = 10_000


class Subscription:
    """The batches for one callback or iterator. The lock of the map protects it."""

    def __init__(self, callback: Callback | None = None, wake: Callable[[], None] | None = None) -> None:
        self.callback = callback
        self.wake = wake
        self._batches: deque[Batch] = deque()
        self._events = 0
        self._revision = 0
        # After an overflow: what the subscriber knows of each key that has changed since.
        self._known: dict[bytes, Entry | None] | None = None

    def add(self, batch: Batch) -> bool:
        """Returns whether the queue has overflowed with this batch."""
        # A fork can interrupt a batch, which the child then receives again.
        if batch.revision <= self._revision and not batch.reset:
            return False
        self._revision = batch.revision
        overflows = bool(self._batches) and self._events + _weight(batch) > _EVENTS_MAX
        self._batches.append(batch)
        self._events += _weight(batch)
        if overflows or self._known is not None:
            self._known = known = self._known or {}
            for event in (event for skipped in self._batches for event in skipped.events):
                if known.setdefault(event.key, event.previous) == event.entry:
                    del known[event.key]
            self._batches.clear()
            self._events = 0
        return overflows

    def take(self, entries: dict[bytes, Entry], revision: int) -> Batch | None:
        if self._known is not None:
            known, self._known = self._known, None
            return Batch(revision, differences(known, entries, revision), True, ResetReason.OVERFLOW)
        if not self._batches:
            return None
        self._events -= _weight(self._batches[0])
        return self._batches.popleft()


def _weight(batch: Batch) -> int:
    """The whole content must leave room for the changes that follow it."""
    return min(len(batch.events) + 1, _EVENTS_MAX // 10) if batch.reset else len(batch.events)


class KeyMap:
    """The keys of a watch. Only the thread of the watch changes them."""

    def __init__(self, session: "Session", name: str) -> None:
        self._session = session
        self.name = name
        self.entries: dict[bytes, Entry] = {}
        self.revision = 0
        self.is_closed = False
        self.pulse: Pulse | None = None
        self.cache_trouble: str | None = None
        self._status = Status(State.CONNECTED, time.time())
        self._snapshot: Snapshot | None = None
        self._subscriptions: tuple[Subscription, ...] = ()
        self.reset()

    def reset(self) -> None:
        """For the child process after a fork."""
        self._lock = threading.Lock()

    def status(self) -> Status:
        status = self._status if self.pulse is None else checked(self._status, self.pulse.until)
        revision = self.revision
        return dataclasses.replace(status, revision=revision, read_revision=revision, cache_trouble=self.cache_trouble)

    def set_state(self, state: State, trouble: MeridianError | None = None) -> None:
        before = self._status
        if trouble is not None and (before.trouble is None or before.trouble.code != trouble.code):
            log.warning("%s cannot be followed: %s", self.name, trouble)
        elif trouble is None and before.trouble is not None:
            log.info("%s: %s", self.name, state)
        self._status = Status(state, before.since if state is before.state else time.time(), trouble=trouble)

    def snapshot(self) -> Snapshot:
        with self._lock:
            if self._snapshot is None:
                self._snapshot = Snapshot(dict(self.entries), self.revision)
            elif self._snapshot.revision != self.revision:
                self._snapshot = Snapshot(self._snapshot._entries, self.revision)
            return self._snapshot

    def subscribe(self, subscription: Subscription, *, initial: bool) -> None:
        with self._lock:
            if initial:
                content = differences(dict.fromkeys(self.entries), self.entries, self.revision)
                subscription.add(Batch(self.revision, content, True, ResetReason.INITIAL))
            self._subscriptions = (*self._subscriptions, subscription)

    def unsubscribe(self, subscription: Subscription) -> None:
        with self._lock:
            self._subscriptions = tuple(one for one in self._subscriptions if one is not subscription)

    def apply(self, revision: int, changes: Iterable[tuple[bytes, Entry | None]]) -> None:
        """Applies all changes of one revision."""
        with self._lock:
            events = []
            self._snapshot = None
            for key, entry in changes:
                events.append(KeyEvent(key, revision, entry, self.entries.get(key)))
                if entry is None:
                    self.entries.pop(key, None)
                else:
                    self.entries[key] = entry
            has_overflowed = self._publish(Batch(revision, tuple(events)))
        self._announce(has_overflowed)

    def advance(self, revision: int) -> None:
        """Nothing has changed up to this revision."""
        with self._lock:
            self.revision = max(self.revision, revision)

    def replace(self, entries: dict[bytes, Entry], revision: int, reason: str) -> None:
        with self._lock:
            before = dict.fromkeys(entries) | self.entries if self._subscriptions else {}
            self.entries, self._snapshot = entries, None
            has_overflowed = self._publish(Batch(revision, differences(before, entries, revision), True, reason))
        self._announce(has_overflowed)

    def _publish(self, batch: Batch) -> bool:
        overflows = [subscription.add(batch) for subscription in self._subscriptions]
        self.revision = batch.revision
        return any(overflows)

    def _announce(self, has_overflowed: bool) -> None:
        if has_overflowed:
            log.warning(
                "%s: a callback is over %d events behind; it gets the differences instead", self.name, _EVENTS_MAX
            )
        self.deliver()

    def take(self, subscription: Subscription) -> Batch | None:
        with self._lock:
            return subscription.take(self.entries, self.revision)

    def deliver(self) -> None:
        """Lets the subscribers take their batches."""
        for subscription in self._subscriptions:
            if subscription.wake is not None:
                subscription.wake()
            elif not self.is_closed:
                self._session.callbacks.submit(self, self._call_back)

    def _call_back(self) -> None:
        has_more = True
        while has_more:
            has_more = False
            for one in self._subscriptions:
                if one.callback is not None and not self.is_closed and (batch := self.take(one)) is not None:
                    one.callback.notify(self.name, batch, is_closed=lambda: self.is_closed)
                    has_more = True

    def close(self) -> None:
        self.is_closed = True
        self.deliver()
