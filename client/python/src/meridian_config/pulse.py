"""The last sign of life of a stream. A state is compared with it whenever the program reads it, so it needs no running thread."""

import dataclasses
import time

from .errors import Unavailable
from .status import State, Status

# How long the answer to a request counts, until a stream has taken over.
ANSWER_SECONDS = 3.0


class Pulse:
    """Until when the values of a stream count as connected, on the monotonic clock."""

    def __init__(self) -> None:
        self.until = 0.0

    def beat(self, seconds: float) -> None:
        self.until = time.monotonic() + seconds


def checked(status: Status, until: float) -> Status:
    """The status, which is stale if its last confirmation has ended."""
    if status.state is not State.CONNECTED or (silence := time.monotonic() - until) < 0:
        return status
    since = max(status.since, time.time() - silence)
    return dataclasses.replace(status, state=State.STALE, since=since, trouble=status.trouble or silent())


def silent() -> Unavailable:
    return Unavailable("this process receives no heartbeats from a member", code="UNAVAILABLE")
