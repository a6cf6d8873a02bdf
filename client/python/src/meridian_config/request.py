"""Requests, answers, and how Meridian's answers differ from those of a proxy."""

import json
import re
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .errors import MeridianError, Unavailable

_MARKS = ("meridian-cluster", "meridian-agent", "meridian-source")
# Lets a member that is cut off from its cluster answer from its own data.
ALLOW_STALE = {"Meridian-Allow-Stale": "true"}
CUT_OFF = "MEMBER_CUT_OFF"


def older_copy() -> Unavailable:
    return Unavailable("the member is cut off, and has older data than this program", code=CUT_OFF)


@dataclass(frozen=True)
class Request:
    """A request, and how it is repeated."""

    method: str
    path: str
    body: Any = field(default=None, repr=False)
    headers: Mapping[str, str] = field(default_factory=dict)
    expects: str | None = None
    """A field of a successful answer, which identifies it if it has none of Meridian's headers."""
    accept: tuple[int, ...] = ()
    """Statuses other than 2xx that are no errors."""
    is_write: bool = False
    is_hasty: bool = False
    """Each member is asked at most once, without pauses."""
    is_urgent: bool = False
    """It is sent although the members have asked for a pause."""
    is_reserved: bool = False
    """It neither waits behind other calls, nor needs the retry budget."""
    is_expiring: bool = False
    """It grants a lease that is never renewed. Only `FakeClient` has to know that."""
    attempt_seconds_min: float = 0.0
    """For slow answers: each member gets half of the remaining time, and at least this."""

    def content(self) -> bytes | None:
        """The body as JSON, unless it is encoded already."""
        return self.body if self.body is None or isinstance(self.body, bytes) else json.dumps(self.body).encode()


@dataclass(frozen=True)
class Answer:
    """The answer to a request. Names of headers are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes = field(repr=False)
    sent_at: float = field(default_factory=time.monotonic, compare=False)
    """When the attempt that got this answer began."""

    def fields(self) -> dict[str, Any] | None:
        """The object in the body, if there is one."""
        try:
            found = json.loads(self.body)
        except ValueError:
            return None
        return found if isinstance(found, dict) else None

    def json(self) -> dict[str, Any]:
        """The object in the body. Raises `MeridianError` if there is none."""
        if (found := self.fields()) is None:
            raise MeridianError("the answer is not a JSON object", code="INVALID_ANSWER", status=self.status)
        return found

    def is_marked(self) -> bool:
        """Whether a header identifies a member or an agent."""
        return any(name in self.headers for name in _MARKS)

    def is_from_cut_off_member(self) -> bool:
        return self.headers.get("meridian-source") == "memory" and "meridian-agent" not in self.headers

    def is_meridians(self, expects: str | None) -> bool:
        """Whether a member or an agent has answered. Old agents send their headers only after they have reached a member."""
        if self.is_marked():
            return True
        fields = self.fields() or {}
        if self.status // 100 == 2:
            return self.headers.get("content-type", "").startswith("application/json") and expects in fields
        return "errorCode" in fields or re.fullmatch(r"[A-Z][A-Z0-9_]+", str(fields.get("code"))) is not None
