"""Warnings about evaluations. A caller that gets its default sees no error, so mistakes would go unnoticed."""

import logging
from collections.abc import Callable

log = logging.getLogger("meridian")

# Reports a problem of one flag. The text has no values of the context.
Warn = Callable[[str], None]

NO_KEY = "the context identifies no user; set `targetingKey`, in this spelling, to a text or an integer"
_WARNINGS_MAX = 100


class Mistakes:
    """Logs the first problem of each flag."""

    def __init__(self, place: str) -> None:
        self._place = place
        self._warned: set[str] = set()

    def warn(self, flag: str, problem: str) -> None:
        if flag not in self._warned and len(self._warned) < _WARNINGS_MAX:
            self._warned.add(flag)
            log.warning("%s: flag %s: %s", self._place, flag, problem)
