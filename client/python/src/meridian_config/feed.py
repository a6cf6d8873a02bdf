"""Feeds: one stream of events for all documents of a target. That of the first target also has the secrets.

The feed's thread replaces all values of one revision before the callbacks see the first of them. Members of versions without
``/v1/config/watch`` have one stream for each document.
"""

import copy
import json
import logging
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from .address import SECRETS, Address, Content, Kind
from .binding import Binding
from .difference import Differences
from .errors import MeridianError, Unavailable, closed, error_of_answer
from .follower import Follower
from .request import ALLOW_STALE, Request, older_copy
from .status import DIRECT, Origin
from .stream import Event

if TYPE_CHECKING:
    from .session import Session

log = logging.getLogger("meridian")

# New documents wait for each other, because each change of the list needs a new stream. If members need long to open one, they wait longer.
_GATHER_SECONDS = (0.02, 1.0)
_GATHER_TOTAL_SECONDS = (0.2, 4.0)
# The longest wait for a switch of all instances. The clock of this host may be wrong.
_SWITCH_SECONDS_MAX = 10.0
_DOCUMENTS_MAX = 4_096


@dataclass
class _Followed:
    """A document of a feed."""

    address: Address
    bindings: tuple[Binding[Any], ...] = ()
    event: str = ""
    """The id of the last event."""
    known: str = ""
    """The id of the committed document that the live values use. Empty to receive the document again."""
    content: Content | None = None
    base: str = field(default="", repr=False)
    """The text to which the next difference applies."""
    is_refused: bool = False
    """Whether the last event said that the caller may not read the document."""


@dataclass(frozen=True)
class _Found:
    """A document of an event."""

    followed: _Followed
    id: str
    content: Content
    is_prepared: bool
    switch_at: float
    """When to use it, in seconds since 1970; zero: now."""


@dataclass
class _Round:
    """The documents of one revision, until the event that completes them."""

    documents: list[_Found] = field(default_factory=list)
    missing: list[tuple[_Followed, MeridianError]] = field(default_factory=list)


class Feed(Follower):
    """Follows documents of one target."""

    def __init__(self, session: "Session", *, is_single: bool) -> None:
        """With ``is_single``, the feed has one document and uses the stream of that document."""
        self._session = session
        self._is_single = is_single
        self._followed: dict[tuple[str, str], _Followed] = {}
        self._differences = Differences()
        self._read_revision = 0
        # How long it took until the last stream had sent its documents.
        self._opening_seconds = 0.0
        self._origin = DIRECT
        self._trouble: MeridianError | None = None
        # The generation of the last stream that has sent its documents.
        self._complete = -1
        super().__init__(session.members, "meridian-feed")

    def reset(self) -> None:
        super().reset()
        # Held while live values accept a document, so that an older one cannot replace it.
        self._offering = threading.RLock()
        # A child that only starts another program is gone before its stream opens.
        self._changed_at = time.monotonic()
        # The parent process may have received documents that these live values do not have.
        for followed in self._followed.values():
            followed.known = ""

    def add(self, binding: Binding[Any], address: Address) -> None:
        """Follows a document for a live value."""
        names = (address.application, address.document)
        with self._condition:
            if names not in self._followed and len(self._followed) >= _DOCUMENTS_MAX:
                message = f"a client follows at most {_DOCUMENTS_MAX} documents of a target"
                raise MeridianError(message, code="TOO_MANY_DOCUMENTS")
            followed = self._followed.setdefault(names, _Followed(address))
            if binding not in followed.bindings:
                followed.bindings = (*followed.bindings, binding)
            binding.pulse = self.pulse
            is_known = followed.content is not None
            if not is_known:
                self._renew()
        if is_known:
            self._share(binding, followed)
        self.start()

    def _share(self, binding: Binding[Any], followed: _Followed) -> None:
        """Passes the document on that another value follows already."""
        with self._offering:
            content = followed.content
            if content is None or content.read_revision < binding.status.read_revision:
                return
            is_new = binding.offer(content)
            binding.connected(self._origin)
            if self._trouble is not None:
                binding.lost(self._trouble)
            if is_new:
                self._session.show([binding])

    def remove(self, binding: Binding[Any], address: Address) -> None:
        """Ends this for a live value."""
        names = (address.application, address.document)
        with self._condition:
            if (followed := self._followed.get(names)) is not None:
                followed.bindings = tuple(one for one in followed.bindings if one is not binding)
                if not followed.bindings:
                    del self._followed[names]
                    self._renew()

    def bindings(self) -> list[Binding[Any]]:
        """All live values."""
        with self._condition:
            return [binding for followed in self._followed.values() for binding in followed.bindings]

    def reconnect(self) -> int:
        """Opens a new stream. Returns the number for `wait_for`."""
        with self._condition:
            self._renew()
            return self._generation

    def wait_for(self, generation: int, deadline: float) -> None:
        """Waits until the stream with this number, or a later one, has sent its documents."""

        def has_ended() -> bool:
            return self._complete >= generation or self._is_closed or not self._followed

        with self._condition:
            is_complete = self._condition.wait_for(has_ended, deadline - time.monotonic())
        if self._session.is_closed:
            raise closed()
        if not is_complete or self._origin.trouble:
            late = Unavailable(f"no member answered in time at {self._members.addresses()}", code="UNAVAILABLE")
            raise copy.copy(self._trouble or self._origin.trouble or late)

    def _renew(self) -> None:
        self._changed_at = time.monotonic()
        super()._renew()

    def _prepare(self) -> bool:
        with self._condition:
            began = time.monotonic()
            quiet = _within(_GATHER_SECONDS, self._opening_seconds)
            longest = _within(_GATHER_TOTAL_SECONDS, 4 * self._opening_seconds)
            while not self._is_closed and self._followed:
                wait = min(self._changed_at + quiet, began + longest) - time.monotonic()
                if wait <= 0:
                    return True
                self._condition.wait(wait)
            if not self._is_closed:
                # The next document starts a new thread.
                self._thread = None
            return False

    def _lost(self, error: MeridianError) -> None:
        with self._condition:
            all_followed = list(self._followed.values())
        if (error.code == "NO_SUCH_PATH" or error.status == 405) and not self._is_single:
            self._session.separate(self, [one.address for one in all_followed], is_single=True)
            return
        is_mixed = len({one.address.kind is Kind.SECRET for one in all_followed}) > 1
        # Earlier agents and members have no code for these refusals.
        if is_mixed and (SECRETS in str(error) or "separate streams" in str(error)):
            self._session.separate_secrets(self)
            return
        if error.status == 400 and SECRETS in str(error):
            message = "following secrets needs members and agents of version 0.2: upgrade them, or use `secret_get`"
            error = MeridianError(message, code=error.code, status=error.status)
        elif len(all_followed) > 1 and (causes := _causes(error, all_followed)):
            self._session.separate(self, causes, is_single=False)
            return
        self._trouble = error
        for binding in self.bindings():
            binding.lost(error)

    def _request(self) -> Request | None:
        with self._condition:
            all_followed = list(self._followed.values())
        if not all_followed:
            return None
        first = next((one for one in all_followed if one.address.kind is not Kind.SECRET), all_followed[0])
        headers = self._session.stream_headers(first.address) | ALLOW_STALE
        if self._is_single:
            known = {"Last-Event-ID": first.known} if first.known else {}
            return Request("GET", first.address.path(), headers=headers | known)
        if any(one.address.kind is Kind.FLAGS for one in all_followed):
            headers["Meridian-Flags"] = "flagd"
        headers |= self._differences.headers()
        listed = [
            {"application": one.address.application, "document": one.address.document}
            | ({"known": one.known} if one.known else {})
            for one in all_followed
        ]
        return Request(
            "POST", "/v1/config/watch", {"target": first.address.target.message(), "documents": listed}, headers
        )

    def _follow(self, generation: int) -> Iterator[None]:
        began = time.monotonic()
        if (request := self._request()) is None:
            return
        self._origin = DIRECT
        is_first = True
        now = _Round()
        for event in self._open(request, generation).events():
            if event.name == "end":
                raise self._reason(event)
            if event.name == "source":
                source = json.loads(event.data)
                self._origin = Origin.of(source["source"], source.get("code"), source.get("message"))
                if not is_first:
                    self._connected()
                continue
            if event.name in ("document", "missing"):
                self._collect(event, now)
            if event.name == "revision" or self._is_single:
                revision = json.loads(event.data).get("read_revision") if event.data else None
                self._use(now, None if revision is None else int(revision), is_first)
                if is_first:
                    self._opened(generation, time.monotonic() - began)
                is_first = is_first and revision is None
                now = _Round()
                yield

    def _opened(self, generation: int, seconds: float) -> None:
        self._opening_seconds = seconds
        with self._condition:
            is_new, self._complete = not self._is_single or self._complete != generation, generation
            self._condition.notify_all()
        if is_new:
            # The member may have restarted, or be another one.
            self._session.report()

    def _reason(self, event: Event) -> MeridianError:
        """Why a member ends a stream."""
        answer = json.loads(event.data)
        status = int(answer.get("status") or 503)
        if answer.get("retry", status in (429, 503)):
            status = 503
            if self._stream is not None:
                self._members.leave(self._stream.endpoint)
        return self._members.explained(error_of_answer(status, answer))

    def _collect(self, event: Event, into: _Round) -> None:
        values = {name: (value, text) for name, value, text in fields(event.data)}

        def value(name: str, default: Any) -> Any:
            return values[name][0] if name in values else default

        number = value("id", "") or event.id
        with self._condition:
            if self._is_single:
                followed = next(iter(self._followed.values()), None)
            else:
                followed = self._followed.get((value("application", ""), value("document", "")))
            if followed is None:
                return
            # The stream can end before the document is used. The next one must send it again then.
            followed.event, followed.known = number, ""
            followed.is_refused = event.name == "missing" and int(value("status", 404)) != 404
        if event.name == "missing":
            problem = value("problem", "CONFIG_NOT_FOUND")
            message = value("message", "") or f"{followed.address} is not available: {problem}"
            error = error_of_answer(int(value("status", 404)), {"code": problem, "message": message})
            followed.base = ""
            into.missing.append((followed, error))
            return
        rollout = value("rollout", None) or {}
        if "difference" in values:
            text = self._differences.apply(value("difference", None), followed.base)
        else:
            text = values["document" if self._is_single else "content"][1]
        if not rollout.get("prepare"):
            followed.base = text

        content = Content(
            text=text,
            revision=int(value("revision", 0)),
            sha256=value("sha256", "") or value("masked_sha256", ""),
            has_secrets=bool(value("has_secrets", False)) or followed.address.kind is Kind.SECRET,
            masked=tuple(value("masked", ())),
            binary=tuple(value("binary", ())),
            rollout=rollout.get("change"),
        )
        switch_at = int(rollout.get("from_unix_ms") or 0) / 1_000
        into.documents.append(_Found(followed, number, content, bool(rollout.get("prepare")), switch_at))

    def _use(self, found: _Round, read_revision: int | None, is_first: bool) -> None:
        """Uses the documents of one revision: first all values, then the callbacks."""
        if read_revision is not None:
            self._reject_older_copy(read_revision)
            if read_revision < self._read_revision:
                if not is_first:
                    raise Unavailable("the member is behind", code="UNAVAILABLE")
                log.warning("the cluster was restored or recovered; live values follow it")
            self._read_revision = read_revision
        self._trouble = None
        now = time.time()
        documents = [
            replace(one, content=replace(one.content, read_revision=self._read_revision)) for one in found.documents
        ]
        for switch_at in {one.switch_at for one in documents if one.switch_at > now}:
            together = [one for one in documents if one.switch_at == switch_at]
            self._switch_later(together, min(switch_at - now, _SWITCH_SECONDS_MAX))
        changed = [binding for one in documents if one.switch_at <= now for binding in self._offer(one)]
        for followed, error in found.missing:
            followed.content = None
            for binding in followed.bindings:
                if error.status == 404:
                    binding.missing(self._read_revision, error)
                    binding.connected(self._origin)
                else:
                    binding.lost(error)
        if is_first:
            self._connected()
        self._session.show(changed)

    def _reject_older_copy(self, read_revision: int) -> None:
        """A member that is cut off can lack what another one has sent. That is no restore."""
        if not self._origin.is_cut_off():
            return
        for binding in self.bindings():
            if use_newer_cache := binding.use_newer_cache:
                use_newer_cache(read_revision)
        if read_revision < max([self._read_revision, *(one.status.read_revision for one in self.bindings())]):
            if self._stream is not None:
                self._members.leave(self._stream.endpoint)
            raise older_copy()

    def _connected(self) -> None:
        with self._condition:
            allowed = [binding for one in self._followed.values() if not one.is_refused for binding in one.bindings]
        for binding in allowed:
            binding.connected(self._origin)

    def _offer(self, found: _Found) -> list[Binding[Any]]:
        """Returns the live values that have to be replaced."""
        followed, content = found.followed, found.content
        with self._offering:
            if found.is_prepared:
                for binding in followed.bindings:
                    binding.prepare(content)
                return []
            with self._condition:
                followed.content, bindings = content, followed.bindings
            changed = [binding for binding in bindings if binding.offer(content)]
            for binding in bindings:
                binding.connected(self._origin)
            # Documents of rollouts are not committed. Each stream sends them again.
            followed.known = found.id if content.rollout is None else ""
        return changed

    def _switch_later(self, documents: list[_Found], seconds: float) -> None:
        def switch() -> None:
            with self._offering:
                # A newer document may have arrived, for example because the rollout was aborted.
                current = [one for one in documents if one.followed.event == one.id]
                changed = [binding for one in current for binding in self._offer(one)]
            self._session.show(changed)

        key = ("switch", self, tuple((one.followed.address, one.id) for one in documents))
        self._session.background.submit(key, switch, seconds)


def _causes(error: MeridianError, all_followed: list[_Followed]) -> list[Address]:
    """The documents because of which a whole stream was refused: with an invalid name, or one that an old agent does not serve."""
    if error.code != "NOT_SERVED" and error.status != 400:
        return []
    words = {word.strip("`;,") for word in str(error).split()}

    def is_named(address: Address) -> bool:
        is_quoted = any(f'"{name}"' in str(error) for name in (address.application, address.document))
        return is_quoted or f"{address.application}/{address.document}".removeprefix(f"{SECRETS}/") in words

    unanswered = [one.address for one in all_followed if not one.event]
    named = [one.address for one in all_followed if is_named(one.address)]
    return named or (unanswered if len(unanswered) < len(all_followed) else [])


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
