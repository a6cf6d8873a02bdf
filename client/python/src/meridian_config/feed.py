"""Feeds: one stream of events for all documents of a target.

The feed's thread replaces all values of one revision before the callbacks see the first of them. Members of versions without
``/v1/config/watch`` have one stream for each document.
"""

import json
import logging
import random
import threading
import time
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import quote, urlencode

from .errors import MeridianError, Unavailable, error_of_answer
from .live import Content, Live, State
from .members import Event, Members, Pauses, Stream, requested_pause

log = logging.getLogger("meridian")

# New documents wait for each other, because each change of the list needs a new stream. If members need long to open one, they wait longer.
_GATHER_SECONDS = (0.02, 1.0)
_GATHER_TOTAL_SECONDS = (0.2, 4.0)
# The state of live values for the source that an agent names.
_STATES = {"member": State.CONNECTED, "memory": State.STALE, "disk": State.FROM_CACHE}
_PERMANENT_PAUSE_SECONDS = 5.0
# How long a stream must work until the next pause is short again.
_LASTING_SECONDS = 5.0
# The longest wait for a switch of all instances. The clock of this host may be wrong.
_SWITCH_SECONDS_MAX = 10.0
_CLOSE_SECONDS = 5.0


@dataclass(frozen=True)
class Target:
    """For whom documents are resolved."""

    environment: str = ""
    region: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    committed_only: bool = False

    def message(self) -> dict[str, Any]:
        return {"environment": self.environment, "region": self.region, "labels": dict(self.labels)}


@dataclass(frozen=True)
class Address:
    """A document of a target."""

    application: str
    document: str
    target: Target

    def path(self) -> str:
        target = self.target
        labels = ",".join(f"{name}={value}" for name, value in target.labels)
        parameters = {"environment": target.environment, "region": target.region, "labels": labels}
        query = urlencode({name: value for name, value in parameters.items() if value})
        return f"/v1/config/{quote(self.application, safe='')}/{quote(self.document, safe='')}" + (
            f"?{query}" if query else ""
        )

    def __str__(self) -> str:
        environment = self.target.environment
        return f"{self.application}/{self.document}" + (f" ({environment})" if environment else "")


@dataclass
class _Followed:
    """A document of a feed."""

    lives: tuple[Live[Any], ...] = ()
    event: str = ""
    """The id of the last event."""
    known: str = ""
    """The id of the committed document that the live values use. Empty to receive the document again."""
    content: Content | None = None


@dataclass(frozen=True)
class _Found:
    """A document of an event."""

    address: Address
    id: str
    content: Content
    is_prepared: bool
    switch_at: float
    """When to use it, in seconds since 1970; zero: now."""


@dataclass
class _Round:
    """The documents of one revision, until the event that completes them."""

    documents: list[_Found] = field(default_factory=list)
    missing: dict[Address, MeridianError] = field(default_factory=dict)


class Feed:
    """Follows the documents of one target, or one document."""

    def __init__(
        self,
        members: Members,
        headers: dict[str, str],
        show: Callable[[list[Live[Any]]], None],
        later: Callable[[Hashable, Callable[[], None], float], None],
        split: Callable[["Feed"], None],
        document: Address | None = None,
    ) -> None:
        self._members = members
        self._headers = headers
        # Replaces the accepted values together.
        self._show = show
        self._later = later
        # Replaces this feed by one for each document.
        self._split = split
        # Set if the feed has one document only.
        self._document = document
        self._followed: dict[Address, _Followed] = {}
        self._read_revision = 0
        # How long it took until the last stream had sent its documents.
        self._opening_seconds = 0.0
        self._state = State.CONNECTED
        self._stream: Stream | None = None
        self.reset(headers)

    def reset(self, headers: dict[str, str]) -> None:
        """Forgets the thread, for the child process after a fork. Closes the copy of its socket."""
        if self._stream is not None:
            self._stream.abandon()
        self._stream = None
        self._headers = headers
        self._condition = threading.Condition()
        # Held while live values accept a document, so that an older one cannot replace it.
        self._offering = threading.RLock()
        # The parent process may have received documents that these live values do not have.
        for followed in self._followed.values():
            followed.known = ""
        self._thread: threading.Thread | None = None
        self._is_closed = False
        self._changed_at = 0.0

    def add(self, live: Live[Any], address: Address) -> None:
        """Follows a document for a live value."""
        with self._condition:
            followed = self._followed.setdefault(address, _Followed())
            followed.lives = (*followed.lives, live)
            if followed.content is None:
                self._renew()
        with self._offering:
            content = followed.content
            if content is not None and content.read_revision >= live.status().read_revision:
                # Another value of the same document is followed already.
                if live._offer(content):
                    self._show([live])
                live._connected(self._state)
        self.start()

    def remove(self, live: Live[Any], address: Address) -> None:
        """Ends this for a live value."""
        with self._condition:
            followed = self._followed.get(address)
            if followed is None:
                return
            followed.lives = tuple(one for one in followed.lives if one is not live)
            if not followed.lives:
                del self._followed[address]
                self._renew()

    def lives(self) -> list[Live[Any]]:
        """All live values."""
        with self._condition:
            return [live for followed in self._followed.values() for live in followed.lives]

    def start(self) -> None:
        """Starts the thread if it does not run."""
        with self._condition:
            if self._thread is None and not self._is_closed and self._followed:
                self._thread = threading.Thread(target=self._run, name="meridian-feed", daemon=True)
                self._thread.start()

    def close(self) -> None:
        """Ends the thread."""
        with self._condition:
            self._is_closed = True
            self._renew()
            thread = self._thread
        if thread is not None and thread is not threading.current_thread():
            thread.join(_CLOSE_SECONDS)

    def _renew(self) -> None:
        """Ends the present stream, because the list of documents has changed."""
        self._changed_at = time.monotonic()
        self._condition.notify_all()
        if self._stream is not None:
            self._stream.close()

    def _gather(self) -> bool:
        """Waits for documents. Returns false when the feed is closed."""
        with self._condition:
            began = time.monotonic()
            quiet = _within(_GATHER_SECONDS, self._opening_seconds)
            longest = _within(_GATHER_TOTAL_SECONDS, 4 * self._opening_seconds)
            while not self._is_closed:
                now = time.monotonic()
                quiet_at = min(self._changed_at + quiet, began + longest)
                if self._followed and now >= quiet_at:
                    return True
                self._condition.wait(quiet_at - now if self._followed else None)
            return False

    def _sleep(self, seconds: float) -> None:
        with self._condition:
            if not self._is_closed:
                self._condition.wait(seconds)

    def _run(self) -> None:
        # Streams that have failed since a member has sent something, and that have ended since one has lasted.
        failures = 0
        ended, pauses = 0, Pauses()
        has_new_token = False
        while self._gather():
            changed_at = self._changed_at
            works_since: float | None = None
            try:
                for _ in self._follow():
                    works_since = works_since or time.monotonic()
                    failures, has_new_token = 0, False
                continue
            except MeridianError as caught:
                error = caught
            except Exception as caught:
                error = MeridianError(f"an unexpected answer: {type(caught).__name__}", code="INVALID_ANSWER")
            if works_since and time.monotonic() - works_since >= _LASTING_SECONDS:
                ended, pauses = 0, Pauses()
            if self._changed_at != changed_at or self._is_closed:
                continue
            if error.status == 401 and not has_new_token:
                # The file with the token may have been replaced.
                has_new_token = True
                continue
            if error.status in (404, 405) and self._document is None:
                self._split(self)
                return
            failures += 1
            ended += 1
            if isinstance(error, Unavailable):
                # The first failure ends a stream that worked; another member may answer at once.
                if failures > 1:
                    self._lost(error)
                self._sleep(requested_pause(error) + (pauses.next() if ended > len(self._members) else 0.01))
            else:
                self._lost(error)
                self._sleep(_PERMANENT_PAUSE_SECONDS * random.uniform(0.5, 1.5))

    def _lost(self, error: MeridianError) -> None:
        for live in self.lives():
            live._lost(error)

    def _open(self) -> Stream:
        document = self._document
        if document is not None:
            with self._condition:
                known = self._followed[document].known if document in self._followed else ""
            headers = self._headers | {"Grpc-Metadata-Hasleader": "true"}
            return self._members.stream(document.path(), None, headers | ({"Last-Event-ID": known} if known else {}))
        with self._condition:
            listed = [
                {"application": address.application, "document": address.document}
                | ({"known": followed.known} if followed.known else {})
                for address, followed in self._followed.items()
            ]
            target = next(iter(self._followed)).target if self._followed else Target()
        return self._members.stream(
            "/v1/config/watch", {"target": target.message(), "documents": listed}, self._headers
        )

    def _follow(self) -> Iterator[None]:
        """Reads one stream to its end, and yields after each complete revision."""
        changed_at = self._changed_at
        began = time.monotonic()
        self._state = State.CONNECTED
        stream = self._open()
        with self._condition:
            self._stream = stream
            if self._changed_at != changed_at or self._is_closed:
                stream.close()
        is_first = True
        now = _Round()
        try:
            for event in stream:
                if event.name == "end":
                    self._end(event)
                elif event.name == "source":
                    self._state = _STATES.get(json.loads(event.data)["source"], State.CONNECTED)
                    for live in self.lives():
                        live._connected(self._state)
                elif event.name == "revision" or (self._document and event.name in ("", "document", "missing")):
                    if event.name != "revision" and event.data:
                        self._collect(event, now)
                    revision = json.loads(event.data).get("read_revision") if event.data else None
                    self._use(now, None if revision is None else int(revision), is_first)
                    if is_first:
                        self._opening_seconds = time.monotonic() - began
                    is_first = is_first and revision is None
                    now = _Round()
                    yield
                elif event.data:
                    self._collect(event, now)
        finally:
            with self._condition:
                self._stream = None
        self._members.leave(stream.endpoint)
        raise Unavailable(f"{stream.endpoint} has ended the stream", code="UNAVAILABLE")

    def _end(self, event: Event) -> None:
        """Raises the reason why a member ends a stream."""
        answer = json.loads(event.data)
        status = int(answer.get("status") or 503)
        if answer.get("retry", status in (429, 503)):
            status = 503
        raise error_of_answer(status, answer)

    def _collect(self, event: Event, into: _Round) -> None:
        values = {name: (value, text) for name, value, text in fields(event.data)}

        def value(name: str, default: Any) -> Any:
            return values[name][0] if name in values else default

        address = self._document
        if address is None:
            with self._condition:
                names = (value("application", ""), value("document", ""))
                address = next((one for one in self._followed if (one.application, one.document) == names), None)
        if address is None:
            return
        number = value("id", "") or event.id
        with self._condition:
            if address in self._followed:
                # The stream can end before the document is used. The next one must send it again then.
                self._followed[address].event, self._followed[address].known = number, ""
        if event.name == "missing":
            problem = value("problem", "CONFIG_NOT_FOUND")
            answer = {"code": problem, "message": value("message", "") or f"{address} is not available: {problem}"}
            into.missing[address] = error_of_answer(int(value("status", 404)), answer)
            return
        rollout = value("rollout", None) or {}
        content = Content(
            text=values["content" if self._document is None else "document"][1],
            revision=int(value("revision", 0)),
            sha256=value("sha256", "") or value("masked_sha256", ""),
            has_secrets=bool(value("has_secrets", False)),
            masked=tuple(value("masked", ())),
            binary=tuple(value("binary", ())),
            rollout=rollout.get("change"),
        )
        switch_at = int(rollout.get("from_unix_ms") or 0) / 1_000
        into.documents.append(_Found(address, number, content, bool(rollout.get("prepare")), switch_at))

    def _use(self, found: _Round, read_revision: int | None, is_first: bool) -> None:
        """Uses the documents of one revision: first all values, then the callbacks."""
        if read_revision is not None:
            if read_revision < self._read_revision:
                if not is_first:
                    raise Unavailable("the member is behind", code="UNAVAILABLE")
                log.warning("the cluster went back to an older state, as after a restore; live values follow it")
            self._read_revision = read_revision
        now = time.time()
        changed: list[Live[Any]] = []
        for one in found.documents:
            document = replace(one, content=replace(one.content, read_revision=self._read_revision))
            if one.switch_at > now:
                self._switch_later(document, min(one.switch_at - now, _SWITCH_SECONDS_MAX))
            else:
                changed += self._offer(document)
        for address, error in found.missing.items():
            with self._condition:
                if address in self._followed:
                    self._followed[address].content = None
            for live in self._lives_of(address):
                if error.status == 404:
                    live._missing(self._read_revision, str(error))
                    live._connected(self._state)
                else:
                    live._lost(error)
        if is_first:
            for live in self.lives():
                if live.address not in found.missing:
                    live._connected(self._state)
        self._show(changed)

    def _lives_of(self, address: Address) -> tuple[Live[Any], ...]:
        with self._condition:
            return self._followed[address].lives if address in self._followed else ()

    def _offer(self, found: _Found) -> list[Live[Any]]:
        """Returns the live values that have to be replaced."""
        content = found.content
        with self._offering:
            with self._condition:
                followed = self._followed.get(found.address)
                if followed is None:
                    return []
                if not found.is_prepared:
                    followed.content = content
                lives = followed.lives
            if found.is_prepared:
                for live in lives:
                    live._prepare(content)
                return []
            changed = [live for live in lives if live._offer(content)]
            for live in lives:
                live._connected(self._state)
            # Documents of rollouts are not committed. Each stream sends them again.
            followed.known = found.id if content.rollout is None else ""
        return changed

    def _switch_later(self, found: _Found, seconds: float) -> None:
        def switch() -> None:
            with self._offering:
                with self._condition:
                    followed = self._followed.get(found.address)
                    if followed is None or followed.event != found.id:
                        # A newer document has arrived, for example because the rollout was aborted.
                        return
                changed = self._offer(found)
            self._show(changed)

        self._later(("switch", found.address, found.id), switch, seconds)


def _within(limits: tuple[float, float], value: float) -> float:
    return min(max(value, limits[0]), limits[1])


def fields(text: str) -> Iterator[tuple[str, Any, str]]:
    """The fields of a JSON object: name, value, and the text of the value, in which numbers are not rounded."""
    decoder = json.JSONDecoder()

    def skip(at: int, more: str = " \t\r\n") -> int:
        while at < len(text) and text[at] in more:
            at += 1
        return at

    at = skip(skip(0) + 1)
    while at < len(text) and text[at] != "}":
        name, at = decoder.raw_decode(text, at)
        start = skip(at, " \t\r\n:")
        value, at = decoder.raw_decode(text, start)
        yield name, value, text[start:at]
        at = skip(at, " \t\r\n,")
