"""Events for experiments, sent in batches."""

import json
import logging
import math
import secrets
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .. import fork
from ..address import Address
from ..errors import MeridianError, Unavailable
from ..request import Request
from .context import InvalidContext, for_member, to_json
from .remote import ofrep_path

if TYPE_CHECKING:
    from ..session import Session

log = logging.getLogger("meridian")

_WAITING_BYTES_MAX = 64 << 20
# Members accept requests of 1 MiB.
_BATCH_BYTES_MAX = 256 << 10
_DELAY_SECONDS, _RETRY_SECONDS = 1.0, 5.0
_TIMEOUT_SECONDS = 10.0


class Tracking:
    """The events that wait for a member. Above the limit, new ones are dropped."""

    def __init__(self, session: "Session", address: Address) -> None:
        self._session = session
        self._address = address
        self._is_warned = False
        self.after_fork()

    def after_fork(self) -> None:
        """The parent sends its own events."""
        self._events: deque[bytes] = deque()
        self._bytes = self._dropped = 0
        # Reentrant, because a signal handler may add an event.
        self._lock = threading.RLock()
        self._is_due = False
        # A flush also waits for the batch that another thread is sending.
        self._sending = threading.Lock()

    def add_named(self, name: str, context: object, value: float | None) -> None:
        try:
            details = {} if value is None else {"details": {"value": to_json(value)}}
            is_valid = value is None or math.isfinite(value)
        except InvalidContext, TypeError, ValueError, OverflowError:
            is_valid = False
        if is_valid:
            self.add({"name": name} | details, context)
        else:
            self._warn("the value is not a finite number")

    def add(self, event: dict[str, Any], context: object) -> None:
        fork.notice()
        if not self._address.target.environment:
            self._warn("experiments need an environment")
            return
        if self._session.is_closed:
            self._warn("the client is closed")
            return
        try:
            sent = for_member(context, has_text_key=True)
        except InvalidContext as error:
            self._warn(str(error))
            return

        # With its id, a repeated event counts once.
        known = {"id": secrets.token_hex(12), "timestamp": int(time.time() * 1_000), "context": sent}
        text = json.dumps(event | known, default=str).encode()
        with self._lock:
            if self._bytes + len(text) > _WAITING_BYTES_MAX:
                self._dropped += 1
            else:
                self._events.append(text)
                self._bytes += len(text)
        self._send_after(_DELAY_SECONDS)

    def _send_after(self, seconds: float) -> None:
        if not self._is_due:
            self._is_due = True
            self._session.background.submit(self, self._send_in_background, seconds)

    def _send_in_background(self) -> None:
        self.send(lambda: _TIMEOUT_SECONDS)

    def send(self, seconds_left: Callable[[], float]) -> bool:
        """Sends the events that are waiting now. Returns false if some of them still wait for a member."""
        self._is_due = is_sent = False
        while not (has_turn := self._sending.acquire(timeout=seconds_left())) and seconds_left() > 0:
            pass
        if has_turn:
            try:
                is_sent = self._send_batches(seconds_left)
            finally:
                self._sending.release()

        with self._lock:
            dropped, self._dropped = self._dropped, 0
        self._log_loss(dropped, "too many were waiting for a member; call `flush` regularly")
        if not is_sent and (self._session.is_closed or self._session.is_exiting):
            self._log_loss(len(self._events), "the client has ended before a member had them; call `flush` earlier")
        elif not is_sent:
            self._send_after(_RETRY_SECONDS)
        return is_sent

    def _send_batches(self, seconds_left: Callable[[], float]) -> bool:
        left = len(self._events)
        while left > 0:
            batch = self._next_batch()
            body = b'{"events":[%b]}' % b",".join(batch)
            request = Request("POST", ofrep_path(self._address, "track"), body, expects="counted")
            try:
                outcomes = self._session.request(request, seconds_left()).fields() or {}
                self._log_loss(outcomes.get("invalid", 0), outcomes.get("errorDetails", ""))
            except Unavailable:
                return False
            except MeridianError as error:
                self._warn(str(error))

            self._session.events_sent_at = time.monotonic()
            left -= len(batch)
            with self._lock:
                sent_bytes = sum(len(self._events.popleft()) for _ in batch)
                self._bytes -= sent_bytes
            if seconds_left() <= 0:
                break
        return left <= 0

    def _next_batch(self) -> list[bytes]:
        batch: list[bytes] = []
        room = _BATCH_BYTES_MAX
        # By index, because other threads append meanwhile.
        for at in range(len(self._events)):
            room -= len(self._events[at])
            if batch and room < 0:
                break
            batch.append(self._events[at])
        return batch

    def _log_loss(self, count: int, reason: str) -> None:
        if count:
            log.warning("%s: %d events for experiments are dropped: %s", self._address, count, reason)

    def _warn(self, problem: str) -> None:
        if not self._is_warned:
            self._is_warned = True
            log.warning("%s: events for experiments are dropped: %s", self._address, problem)
