"""Evaluations by a member, and their last results for the time in which none answers.

Requests run in threads of the client, so that a caller can stop waiting and a late answer is still remembered. While the members are away,
no caller waits; at most one evaluation per second is sent in the background to find out whether they are back. A last
result ends with the definitions that the program had when it asked.
"""

import copy
import dataclasses
import hashlib
import json
import logging
import threading
import time
from collections import OrderedDict
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode

from ..address import Address
from ..errors import MeridianError, PermissionDenied, Unauthenticated, Unavailable, closed, error_of_answer
from ..request import Request
from .result import Result
from .usage import Usage

if TYPE_CHECKING:
    from ..session import Session

log = logging.getLogger("meridian")

# In place of a name, asks for the values of all flags. They are too large to be remembered.
ALL_FLAGS = ""

_RESULTS_MAX = 10_000
_REQUESTS_MAX = 1_000
_TIMEOUT_SECONDS = 2.0
# How long a caller waits if there is a last result.
_PATIENCE_SECONDS = 0.3
_PROBE_SECONDS = 1.0

# The number of the definitions, a flag, and the hash of a context, which is empty for all contexts.
_Key = tuple[int, str, bytes]


def ofrep_path(address: Address, operation: str) -> str:
    place = [quote(part, safe="") for part in (address.application, address.target.environment) if part]
    query = urlencode({name: value for name, value in address.target.parameters().items() if name != "environment"})
    return f"/flags/{'/'.join(place)}/ofrep/v1/{operation}" + (f"?{query}" if query else "")


@dataclass(frozen=True)
class Question:
    """An evaluation that waits for a member."""

    answer: "Future[Result | MeridianError]"
    key: _Key
    last: Result | None
    seconds: float
    """How long the caller should wait for the answer."""


class Remote:
    """Asks the members for the flags of one application."""

    def __init__(self, session: "Session", address: Address, usage: Usage) -> None:
        self._session = session
        self._address = address
        self._usage = usage
        self._results: OrderedDict[_Key, Result] = OrderedDict()
        self._version: object = None
        self._number = 0
        # Why no caller waits for the members.
        self._outage: MeridianError | None = None
        self._is_warned = False
        self._probe_at = 0.0
        self.after_fork()

    def after_fork(self) -> None:
        self._lock = threading.Lock()
        self._asked: dict[_Key, Future[Result | MeridianError]] = {}
        # Whether a request is overdue. Then only callers without a last result wait.
        self._is_slow = False

    def use_definitions(self, version: object) -> None:
        """Forgets the results of other definitions, also those that are under way."""
        with self._lock:
            if version != self._version:
                self._version, self._number = version, self._number + 1
                self._results.clear()

    def away(self, error: MeridianError) -> None:
        """Notes that no member answers."""
        if self._outage is None:
            self._probe_at = time.monotonic() + _PROBE_SECONDS
        self._outage = error
        self._warn(error)

    def back(self) -> None:
        self._outage, self._is_slow, self._is_warned = None, False, False

    def _warn(self, error: MeridianError) -> None:
        if not self._is_warned and not self._session.is_closed:
            self._is_warned = True
            log.warning("%s: flags keep their last values until a member answers: %s", self._address, error)

    def ask(self, name: str, sent: dict[str, Any], attributes: list[str] | None) -> Result | Question:
        """Starts a request, or answers at once. Raises `MeridianError` if there is neither a member nor a last result."""
        digest = _digest(sent, attributes)
        with self._lock:
            key = (self._number, name, digest)
            last = self._last((self._number, name, b"")) or self._last(key)
            obstacle = self._obstacle()
            if obstacle is None and not (last and self._is_slow):
                return Question(
                    self._start(key, sent), key, last, _PATIENCE_SECONDS if last else _TIMEOUT_SECONDS + 0.5
                )
            if obstacle in (None, self._outage) and not self._asked and time.monotonic() >= self._probe_at:
                self._probe_at = time.monotonic() + _PROBE_SECONDS
                self._start(key, sent)
        if last is None:
            raise copy.copy(obstacle or closed())
        self._usage.counter(name, last.variant)()
        return _stale(last)

    def conclude(self, question: Question) -> Result:
        """The result after the caller has waited."""
        if question.answer.done():
            answer = question.answer.result()
        else:
            self._is_slow = True
            answer = Unavailable(
                f"no member answered in time at {self._session.members.addresses()}", code="UNAVAILABLE"
            )
        if isinstance(answer, Result):
            return answer
        last = question.last if question.key[0] == self._number else None
        if last is not None and not isinstance(answer, PermissionDenied) and answer.status != 404:
            return _stale(last)
        raise copy.copy(answer)

    def _obstacle(self) -> MeridianError | None:
        if self._session.is_closed:
            return closed()
        try:
            self._session.members.choose()
        except Unavailable as refusal:
            return refusal
        if len(self._asked) >= _REQUESTS_MAX:
            return Unavailable(f"{_REQUESTS_MAX} evaluations are waiting for a member", code="UNAVAILABLE")
        return self._outage

    def _last(self, key: _Key) -> Result | None:
        if key in self._results:
            self._results.move_to_end(key)
        return self._results.get(key)

    def _start(self, key: _Key, context: dict[str, Any]) -> "Future[Result | MeridianError]":
        if (future := self._asked.get(key)) is None:
            self._asked[key] = future = Future()
            # Several callers can wait for it, so none may cancel it.
            future.set_running_or_notify_cancel()
            self._session.evaluations.submit(future, lambda: self._complete(key, context))
        return future

    def _complete(self, key: _Key, context: dict[str, Any]) -> None:
        answer: Result | MeridianError
        try:
            answer = self._request(key[1], context)
            self.back()
        except MeridianError as error:
            answer = error.with_traceback(None)
            if error.retry_after:
                # The pause is known, and may recur every second.
                self._warn(error)
            elif isinstance(error, Unavailable | Unauthenticated) or error.status >= 500:
                self.away(error)
            else:
                self.back()
        except Exception as error:
            answer = MeridianError(f"an unexpected answer: {type(error).__name__}", code="INVALID_ANSWER")
        with self._lock:
            if isinstance(answer, Result) and key[1] != ALL_FLAGS:
                self._remember(key, answer)
            future = self._asked.pop(key)
        future.set_result(answer)

    def _request(self, name: str, context: dict[str, Any]) -> Result:
        path = ofrep_path(self._address, f"evaluate/flags/{quote(name, safe='')}")
        field = "flags" if name == ALL_FLAGS else "reason"
        request = Request("POST", path, {"context": context}, expects=field, accept=(400, 404), is_hasty=True)
        answer = self._session.request(request, _TIMEOUT_SECONDS)
        fields = answer.json()
        if answer.status != 200 and "errorCode" not in fields:
            # It is not about the flag, for example because the agent does not serve the application.
            raise error_of_answer(answer.status, fields)
        if "flags" in fields:
            return Result({one["key"]: one["value"] for one in fields["flags"] if "value" in one}, reason="UNKNOWN")
        return Result.of_answer(fields)

    def _remember(self, key: _Key, result: Result) -> None:
        for_all = (key[0], key[1], b"")
        self._results.pop(key, None)
        if not result.error or result.error == "FLAG_NOT_FOUND":
            self._results.pop(for_all, None)
        if not result.error:
            self._results[for_all if result.reason in ("STATIC", "DISABLED") else key] = result
        if len(self._results) > _RESULTS_MAX:
            self._results.popitem(last=False)


def _digest(context: dict[str, Any], attributes: list[str] | None) -> bytes:
    """Attributes that the flag does not read, such as the id of a request, must not hide its last result."""
    if attributes is not None:
        names = {attribute.partition(".")[0] for attribute in attributes}
        context = {name: value for name, value in context.items() if name.partition(".")[0] in names}
    return hashlib.blake2b(json.dumps(context, sort_keys=True).encode(), digest_size=16).digest()


def _stale(result: Result) -> Result:
    return dataclasses.replace(result, reason="STALE")
