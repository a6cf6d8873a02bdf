"""Counts the evaluations in the program, and adds them to those that the members have counted."""

import itertools
import logging
import random
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING
from urllib.parse import quote

from ..address import Address
from ..errors import MeridianError, Unavailable
from ..request import Request

if TYPE_CHECKING:
    from ..session import Session

log = logging.getLogger("meridian")

_COUNTERS_MAX = 100_000
_FLAGS_PER_REPORT = 1_000
_INTERVAL_SECONDS = 60.0
_TIMEOUT_SECONDS = 5.0


class _Counter:
    """`itertools.count` is atomic without a lock, but can only be read by counting."""

    def __init__(self) -> None:
        self.count = itertools.count().__next__
        # The reported evaluations, and the reads.
        self.settled = 0

    def unreported(self) -> int:
        self.settled += 1
        return self.count() + 1 - self.settled


class Usage:
    """The evaluations by flag and variant. Counts stay until a member has accepted them."""

    def __init__(self, session: "Session", address: Address) -> None:
        self._session = session
        self._address = address
        self._counters: dict[tuple[str, str], _Counter] = {}
        self._interval = _INTERVAL_SECONDS
        self._sending = threading.Lock()

    def counter(self, flag: str, variant: str) -> Callable[[], object]:
        """A function that counts one evaluation."""
        if (flag, variant) not in self._counters and len(self._counters) >= _COUNTERS_MAX:
            return _Counter().count
        return self._counters.setdefault((flag, variant), _Counter()).count

    def start(self) -> None:
        self._session.background.submit(self, self._report, self._interval * random.uniform(0.9, 1.0))

    def after_fork(self) -> None:
        """The parent reports its own evaluations."""
        self._sending = threading.Lock()
        for counter in self._counters.values():
            count = counter.unreported()
            counter.settled += count

    def _report(self) -> None:
        try:
            self.send(_TIMEOUT_SECONDS)
        finally:
            self.start()

    def send(self, timeout: float) -> bool:
        """Returns false if no member has answered."""
        if not self._sending.acquire(timeout=timeout):
            return False
        try:
            flags: dict[str, list[tuple[str, int]]] = {}
            for (flag, variant), counter in self._counters.copy().items():
                if count := counter.unreported():
                    flags.setdefault(flag, []).append((variant, count))
            listed = list(flags.items())
            for first in range(0, len(listed), _FLAGS_PER_REPORT):
                self._send(listed[first : first + _FLAGS_PER_REPORT], timeout)
        except MeridianError as error:
            log.debug("the usage of %s is not reported yet: %s", self._address, error)
            return not isinstance(error, Unavailable)
        finally:
            self._sending.release()
        return True

    def _send(self, flags: list[tuple[str, list[tuple[str, int]]]], timeout: float) -> None:
        listed = [
            {"flag": flag, "variants": [{"variant": variant, "count": count} for variant, count in counts]}
            for flag, counts in flags
        ]
        path = f"/v1/applications/{quote(self._address.application, safe='')}/flag-usage"
        body = {"environment": self._address.target.environment, "flags": listed}
        answer = self._session.request(Request("POST", path, body, expects="interval_seconds", is_hasty=True), timeout)
        for flag, counts in flags:
            for variant, count in counts:
                self._counters[flag, variant].settled += count
        self._interval = float(answer.json().get("interval_seconds") or _INTERVAL_SECONDS)
