"""Leases, which renew themselves unless they are meant to expire.

A lease counts from the moment its last confirmed renewal was *sent*, so the program gives it up before the members do.
"""

import asyncio
import contextlib
import logging
import math
import secrets
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from .. import fork
from ..awaiting import Signal, in_thread
from ..callback import Callback
from ..errors import InvalidArgument, MeridianError, Unavailable, closed
from ..request import Request
from ..steps import Steps, complete
from .closable import Closable
from .gateway import Gateway

T = TypeVar("T")
log = logging.getLogger("meridian")

_RETRY_SECONDS = 0.5
# Limits how long a silent member delays the renewal of a long lease.
_RENEWAL_SECONDS_MAX = 10.0


def whole_seconds(ttl: float) -> int:
    if not ttl > 0:
        raise InvalidArgument("ttl is a positive number of seconds")
    return math.ceil(ttl)


def id_of(lease: "Lease | int") -> int:
    return lease.id if isinstance(lease, Lease) else lease


def new_id() -> int:
    """With an id of its own, the client also knows a lease if the answer to its grant is lost."""
    return secrets.randbits(63) or 1


def write_with_lease(
    gateway: Gateway, lease: "Lease | int", ttl: float | None, write: Callable[[int], Steps[T]]
) -> Steps[T]:
    """Runs a write with the id of the given lease, or of a new one that expires after ``ttl``.

    ``write`` has a false result if its condition fails. If the key is certainly not written, a new
    lease is revoked, because it would count towards the tenant's limit until it expires.
    """
    if ttl is None:
        return (yield from write(id_of(lease)))
    if id_of(lease):
        raise InvalidArgument("a write takes either a lease or a ttl")
    expiring = new_id()
    yield from gateway.grant(expiring, whole_seconds(ttl), is_expiring=True)

    def discard() -> Steps[None]:
        with contextlib.suppress(MeridianError):
            yield from gateway.write("lease/revoke", {"ID": str(expiring)})

    try:
        result = yield from write(expiring)
    except InvalidArgument, TypeError:
        yield from discard()
        raise
    except MeridianError as error:
        if 400 <= error.status < 500 and not isinstance(error, Unavailable) and error.code != "ALREADY_APPLIED":
            yield from discard()
        raise
    if not result:
        yield from discard()
    return result


class Closing(Closable):
    """Ends with `close`, with a ``with`` block, or with the client."""

    def __init__(self, gateway: Gateway) -> None:
        fork.notice()
        self._gateway = gateway
        self._session = gateway.session
        self._process = gateway.session.process
        self._is_closed = False

    def _is_inherited(self) -> bool:
        """Whether this is the copy in a forked process."""
        fork.notice()
        return self._process != self._session.process

    def _end(self, timeout: float | None) -> None:
        raise NotImplementedError

    def close(self) -> None:
        """Removes the keys. If no member answers, they expire."""
        self._end(None)

    async def close_async(self) -> None:
        """The awaitable form of `close`."""
        # A cancellation must not leave a lease that is renewed for ever.
        await asyncio.shield(in_thread(self.close))

    async def __aexit__(self, *_: object) -> None:
        await self.close_async()


class Lease(Closing):
    """A lease that is renewed after each third of its time, or else expires.

    Only the process that has created it renews and revokes it.
    """

    def __init__(
        self, gateway: Gateway, ttl: float, on_renewed: Callable[["Lease"], None] | None = None, *, renews: bool = True
    ) -> None:
        super().__init__(gateway)
        self.ttl = whole_seconds(ttl)
        self._on_renewed = on_renewed
        self._session.ensure_open()
        self._renews = renews
        self.id = new_id()
        self._lock = threading.Lock()
        self._ended = threading.Event()
        self._is_lost = False
        self._on_lost: list[Callback] = []
        self._waiting: set[Signal] = set()
        began = time.monotonic()
        self.ttl = complete(gateway.grant(self.id, self.ttl, is_expiring=not renews))
        if not renews:
            # The session does not own this lease, so it outlasts the client.
            self._expires = began + self.ttl
            return

        if time.monotonic() - began > self.ttl / 3:
            # The search for a member has used too much of the time.
            began = time.monotonic()
            began = self._keep_alive(self._session.settings.timeout) or began
        self._expires = began + self.ttl
        with self._session.lock:
            is_late = self._session.is_closed
            self._session.leases.add(self)
        if is_late:
            self._end(1.0)
            raise closed()
        self._renewed(began)

    @property
    def is_lost(self) -> bool:
        """Whether the members have dropped the lease, or its time has passed without a renewal. It never returns."""
        if not self._ended.is_set() and not self._is_inherited() and time.monotonic() >= self._expires:
            self._lose("no renewal was confirmed in time")
        return self._is_lost

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls a function once when the lease is lost, or has been. `close` is no loss."""
        with self._lock:
            self._on_lost.append(Callback.here(callback))
        self._notice_expiry()
        if self.is_lost:
            self._session.callbacks.submit(self, self._call_back)

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until the lease is lost or closed, and returns `is_lost`."""
        self._notice_expiry()
        self._ended.wait(timeout)
        return self.is_lost

    async def wait_lost_async(self, timeout: float | None = None) -> bool:
        """The awaitable form of `wait_lost`."""
        self._notice_expiry()
        ended = Signal()
        self._waiting.add(ended)
        try:
            if not self._ended.is_set():
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(ended.wait(), timeout)
        finally:
            self._waiting.discard(ended)
        return self.is_lost

    def __repr__(self) -> str:
        return f"<Lease {self.id:x} ttl={self.ttl} lost={self.is_lost}>"

    def _notice_expiry(self) -> None:
        """A lease without renewal gets a timer only when somebody waits for its end."""
        if not self._renews and not self._ended.is_set():
            self._session.background.submit(self, lambda: self.is_lost, self._expires - time.monotonic() + 0.001)

    def _keep_alive(self, timeout: float, attempt_seconds_min: float = 0.0) -> float | None:
        """Returns when the confirmed renewal was sent; None if the lease does not exist."""
        request = Request(
            "POST",
            "/v3/lease/keepalive",
            {"ID": str(self.id)},
            expects="result",
            is_urgent=True,
            is_reserved=True,
            attempt_seconds_min=attempt_seconds_min,
        )
        answer = self._session.request(request, timeout)
        if (result := answer.json().get("result")) is None:
            raise MeridianError("the member has not renewed the lease", code="INVALID_ANSWER")
        return answer.sent_at if int(result.get("TTL", 0)) > 0 else None

    def _renewed(self, began: float) -> None:
        self._expires = began + self.ttl
        renewals, now = self._session.renewals, time.monotonic()
        renewals.submit(self, self._renew, began + self.ttl / 3 - now)
        # A request can take longer than its timeout, for example to resolve a name.
        self._session.background.cancel(self)
        self._session.background.submit(self, lambda: self.is_lost, self._expires - now + 0.001)
        if self._on_renewed is not None:
            self._on_renewed(self)

    def _verify(self) -> None:
        """Finds out now whether the lease exists."""
        if self._keep_alive(self._session.settings.timeout) is None:
            self._lose("it has expired or was revoked")

    def _renew(self) -> None:
        left = self._expires - time.monotonic()
        if self.is_lost or self._is_closed:
            return
        try:
            # A slow member can answer, and two silent ones leave time for a third.
            sent_at = self._keep_alive(min(left, _RENEWAL_SECONDS_MAX), self.ttl / 4)
        except MeridianError as error:
            log.debug("lease %x is not renewed: %s", self.id, error)
            self._session.renewals.submit(self, self._renew, min(_RETRY_SECONDS, self.ttl / 10))
            return
        if sent_at is None:
            self._lose("it has expired or was revoked")
        elif not self.is_lost and not self._is_closed:
            self._renewed(sent_at)

    def _lose(self, why: str) -> None:
        with self._lock:
            if self._ended.is_set():
                return
            self._is_lost = True
            self._finish()
        if self._renews:
            log.warning("lease %x is lost: %s", self.id, why)
        self._session.callbacks.submit(self, self._call_back)

    def _finish(self) -> None:
        self._ended.set()
        for signal in list(self._waiting):
            signal.set()
        self._session.renewals.cancel(self)
        self._session.background.cancel(self)
        self._session.leases.discard(self)

    def _call_back(self) -> None:
        with self._lock:
            callbacks, self._on_lost = self._on_lost, []
        for callback in callbacks:
            callback.notify(f"lease {self.id:x}", is_closed=lambda: self._session.is_closed)

    def _end(self, timeout: float | None) -> None:
        if self._is_inherited():
            return
        with self._lock:
            if self._is_closed:
                return
            self._is_closed = True
            self._finish()
        self._revoke(timeout)

    def _revoke(self, timeout: float | None = None) -> None:
        timeout = timeout or min(self.ttl, self._session.settings.timeout)
        try:
            complete(self._gateway.write("lease/revoke", {"ID": str(self.id)}, timeout, is_reserved=True))
        except MeridianError as error:
            if error.code not in ("LEASE_NOT_FOUND", "ALREADY_APPLIED", "CLOSED") and not self._is_lost:
                log.warning("lease %x is not revoked, and expires in %d s: %s", self.id, self.ttl, error)
