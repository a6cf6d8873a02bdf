"""Events for experiments, sent in batches."""

import logging
import math
import secrets
import threading
import time
from collections import deque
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

_WAITING_MAX = 10_000
_BATCH_MAX = 200
_DELAY_SECONDS, _RETRY_SECONDS = 1.0, 5.0
_TIMEOUT_SECONDS = 10.0


class Tracking:
    """The events that wait for a member. In a long outage, the oldest ones are dropped."""

    def __init__(self, session: "Session", address: Address) -> None:
        self._session = session
        self._address = address
        self._is_warned = False
        self.after_fork()

    def after_fork(self) -> None:
        """The parent sends its own events."""
        self._events: deque[dict[str, Any]] = deque(maxlen=_WAITING_MAX)
        self._is_due = False
        # A flush also waits for the batch that another thread is sending.
        self._sending = threading.Lock()

    def add_named(self, name: str, context: object, value: float | None) -> None:
        has_value = value is not None and math.isfinite(value)
        self.add({"name": name} | ({"details": {"value": to_json(value)}} if has_value else {}), context)

    def add(self, event: dict[str, Any], context: object) -> None:
        fork.notice()
        if not self._address.target.environment:
            self._warn("experiments need an environment")
            return
        if self._session.is_closed:
            self._warn("the client is closed")
            return
        if len(self._events) == _WAITING_MAX:
            self._warn(f"more than {_WAITING_MAX} are waiting for a member")
        try:
            sent = for_member(context, has_text_key=True)
        except InvalidContext as error:
            self._warn(str(error))
            return

        # With its id, a repeated event counts once.
        known = {"id": secrets.token_hex(12), "timestamp": int(time.time() * 1_000), "context": sent}
        self._events.append(event | known)
        self._send_after(_DELAY_SECONDS)

    def _send_after(self, seconds: float) -> None:
        if not self._is_due:
            self._is_due = True
            self._session.background.submit(self, lambda: self.send(_TIMEOUT_SECONDS), seconds)

    def send(self, timeout: float) -> bool:
        """Returns false if events still wait for a member."""
        self._is_due = is_sent = False
        deadline = time.monotonic() + timeout
        if self._sending.acquire(timeout=timeout):
            try:
                is_sent = self._send_batches(deadline)
            finally:
                self._sending.release()

        if not is_sent and (self._session.is_closed or self._session.is_exiting):
            self._warn("no member has answered before the client or the program ended")
        elif not is_sent:
            self._send_after(_RETRY_SECONDS)
        return is_sent

    def _send_batches(self, deadline: float) -> bool:
        while batch := self._take():
            request = Request("POST", ofrep_path(self._address, "track"), {"events": batch}, expects="counted")
            try:
                self._session.request(request, deadline - time.monotonic())
            except Unavailable:
                self._events.extendleft(reversed(batch[: _WAITING_MAX - len(self._events)]))
                return False
            except MeridianError as error:
                self._warn(str(error))
        return True

    def _take(self) -> list[dict[str, Any]]:
        batch: list[dict[str, Any]] = []
        try:
            while len(batch) < _BATCH_MAX:
                batch.append(self._events.popleft())
        except IndexError:
            return batch
        return batch

    def _warn(self, problem: str) -> None:
        if not self._is_warned:
            self._is_warned = True
            log.warning("%s: events for experiments are dropped: %s", self._address, problem)
