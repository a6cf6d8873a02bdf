"""What a client consists of: its members, threads, feeds, watches, leases and reports, and what happens to them at a fork."""

import contextlib
import logging
import random
import threading
import time
from collections.abc import Callable, Hashable, Set
from functools import partial
from typing import TYPE_CHECKING, Any

from . import fork
from .address import Address, Content, Kind, Target
from .binding import Binding
from .cache import CacheError, Entry
from .cache_state import CacheStates
from .errors import MeridianError, Unavailable, closed
from .feed import Feed
from .keys.registrar import Registrar
from .keys.watch import Watch
from .members import Members
from .reports import Reports
from .request import Answer, Request
from .settings import Settings
from .steps import Steps, step
from .worker import Worker

if TYPE_CHECKING:
    from .flags.evaluation import Flags
    from .keys.key_stream import KeyStream
    from .keys.lease import Lease

log = logging.getLogger("meridian")

_CLOSE_SECONDS = 5.0
_LAST_EVENTS_SECONDS, _LAST_EVENTS_SECONDS_MAX = 2.0, 30.0
_FAREWELL_SECONDS = 1.0
_CALLBACK_THREADS_MAX = 64
_REQUEST_THREADS_MAX = 32


class Session:
    """The shared state behind a `Client`. No thread starts before it is needed."""

    def __init__(self, settings: Settings) -> None:
        # Otherwise the first use would take this client for one of the parent.
        fork.notice()
        self.settings = settings
        self.members = Members(settings)
        self.reports = Reports(self)
        self.events_sent_at = 0.0
        self.is_closed = False
        self.is_exiting = False
        self.flags: dict[Hashable, Flags] = {}
        self.watches: set[KeyStream] = set()
        self._feeds: dict[Hashable, Feed] = {}
        self._feed_of: dict[Binding[Any], Feed] = {}
        self._has_shared_streams = True
        # Secrets have no target. They use the stream of the first one, so that they change together with its documents.
        self._first_target: Target | None = None
        self._has_mixed_streams = True
        self._begin_process()
        fork.heirs.add(self)

    def _begin_process(self) -> None:
        """Creates everything that belongs to one process."""
        self.process = random.SystemRandom().getrandbits(63) or 1
        self.lock = threading.RLock()
        # Held while the values of one revision are replaced, so that a callback does not begin with a part of them.
        self.showing = threading.Lock()
        # A forked process neither renews nor revokes the leases of its parent.
        self.leases: set[Lease] = set()
        self.registrar = Registrar(self)
        # Each kind of work has its own threads, so that slow callbacks or flags delay no renewal of a lease.
        self.callbacks = Worker("meridian-callbacks", _CALLBACK_THREADS_MAX)
        self.background = Worker("meridian-background", _REQUEST_THREADS_MAX)
        self.evaluations = Worker("meridian-flags", _REQUEST_THREADS_MAX)
        self.renewals = Worker("meridian-leases", _REQUEST_THREADS_MAX)
        self.disk = Worker("meridian-cache", 1)
        self.states = CacheStates(self)

    def ensure_open(self) -> None:
        fork.notice()
        if self.is_closed:
            raise closed()

    def request(self, request: Request, timeout: float | None = None) -> Answer:
        return self.members.request(request, self.settings.timeout if timeout is None else timeout)

    async def request_async(self, request: Request, timeout: float | None = None) -> Answer:
        return await self.members.request_async(request, self.settings.timeout if timeout is None else timeout)

    def send(self, request: Request, timeout: float | None = None) -> Steps[Answer]:
        """A request as a step of an operation."""
        return step(self.request, self.request_async, request, timeout)

    def stream_headers(self, address: Address) -> dict[str, str]:
        """The headers with which a stream belongs to this instance, and takes part in rollouts."""
        instance = self.reports.instance
        if not instance or address.kind is Kind.SECRET:
            return {}
        process = {} if address.target.committed_only else {"Meridian-Process": str(self.process)}
        return {"Meridian-Instance": instance} | process

    def bindings(self) -> list[Binding[Any]]:
        with self.lock:
            return list(self._feed_of)

    def feeds(self) -> list[Feed]:
        with self.lock:
            return list(self._feeds.values())

    def follow(self, binding: Binding[Any], *, is_alone: bool = False) -> None:
        """Adds a live value to the feed of its target."""
        assert binding.source is not None
        fork.notice()
        address = binding.source.address
        # One stream cannot have both forms of the document `flags`.
        is_plain_flags = address.kind is Kind.DOCUMENT and address.document == "flags"
        with self.lock:
            self.ensure_open()
            shares = self._has_shared_streams and not is_alone and not is_plain_flags
            is_secret = address.kind is Kind.SECRET
            is_first = shares and not is_secret and self._first_target is None
            if is_first:
                self._first_target = address.target
            target = (self._first_target if self._has_mixed_streams else None) if is_secret else address.target
            key = (target if shares else address, self._has_shared_streams)
            if key not in self._feeds:
                self._feeds[key] = Feed(self, is_single=not self._has_shared_streams)
            feed = self._feed_of[binding] = self._feeds[key]
            of_secrets = self._feeds.get((None, True)) if is_first else None
        try:
            feed.add(binding, address)
        except MeridianError:
            self.forget(binding)
            raise
        if of_secrets is not None:
            self._move(of_secrets, lambda _: True, is_alone=False)

    def separate(self, feed: Feed, addresses: list[Address], *, is_single: bool) -> None:
        """Gives documents streams of their own. ``is_single``: the members have no stream for several documents."""
        self._has_shared_streams = self._has_shared_streams and not is_single
        self._move(feed, set(addresses).__contains__, is_alone=True)

    def separate_secrets(self, feed: Feed) -> None:
        """Gives the secrets a stream without documents."""
        log.warning("the agent or member sends secrets apart from documents, so they do not change together")
        self._has_mixed_streams = False
        self._move(feed, lambda address: address.kind is Kind.SECRET, is_alone=False)

    def _move(self, feed: Feed, is_moved: Callable[[Address], bool], *, is_alone: bool) -> None:
        for binding in feed.bindings():
            if binding.source is not None and is_moved(binding.source.address):
                feed.remove(binding, binding.source.address)
                if binding in self._feed_of:
                    self.follow(binding, is_alone=is_alone)

    def forget(self, binding: Binding[Any]) -> None:
        with self.lock:
            feed = self._feed_of.pop(binding, None)
        if feed is not None and binding.source is not None:
            feed.remove(binding, binding.source.address)
            self.report()

    def watch(self, watch: "KeyStream") -> None:
        """Starts to follow keys."""
        fork.notice()
        with self.lock:
            self.ensure_open()
            self.watches.add(watch)
            watch.start()

    def watch_claims(self, keys: Set[bytes]) -> None:
        """Follows the registered keys."""
        self.registrar.watch.follow(keys)

    def refresh(self, timeout: float | None, binding: Binding[Any] | None = None) -> None:
        """Waits until a live value, or all of them, have all changes up to now."""
        self.ensure_open()
        deadline = time.monotonic() + (self.settings.timeout if timeout is None else timeout)
        with self.lock:
            feeds = {feed for one, feed in self._feed_of.items() if binding in (None, one)}
        for feed, generation in [(feed, feed.reconnect()) for feed in feeds]:
            feed.wait_for(generation, deadline)

    def show(self, changed: list[Binding[Any]]) -> None:
        """Replaces values together, and then lets their callbacks run."""
        with self.showing:
            for binding in changed:
                binding.show()
        for binding in changed:
            binding.announce()
        self.states.keep()

    def report(self) -> None:
        self.reports.changed()

    def keep(self, binding: Binding[Any], content: Content) -> None:
        """Writes a document to the cache."""
        if binding.source is not None and binding.source.cache_file is not None:
            self.disk.submit(binding, partial(self._write, binding, content))

    def _write(self, binding: Binding[Any], content: Content) -> None:
        assert binding.source is not None and binding.source.cache_file is not None
        entry = Entry(content.text, content.revision, content.read_revision, self.members.cluster_id, content.binary)
        trouble = None
        try:
            binding.source.cache_file.write(entry, has_secrets=content.has_secrets)
        except CacheError as error:
            trouble = str(error)
            if binding.status.cache_trouble is None:
                log.warning("%s: the last valid value is not cached: %s", binding.name, trouble)
        binding.set_status(cache_trouble=trouble)

    def flush(self, timeout: float | None) -> None:
        self.ensure_open()
        deadline = time.monotonic() + (self.settings.timeout if timeout is None else timeout)
        sent = [flags.flush(lambda: max(deadline - time.monotonic(), 0.0)) for flags in list(self.flags.values())]
        if not all(sent):
            message = f"events or the usage of flags still wait for a member at {self.members.addresses()}"
            raise Unavailable(message, code="UNAVAILABLE")

    def finish(self, has_failed: bool | None) -> None:
        """Sends the last requests of the process. The client stays open for the program's own exit handlers and threads."""
        self.is_exiting = True
        self._send_last_events()
        if not has_failed:
            self.reports.end(self.bindings(), _FAREWELL_SECONDS, has_succeeded=has_failed is False)
        self._finish_cache(time.monotonic() + _FAREWELL_SECONDS)

    def close(self, *, has_crashed: bool = False) -> None:
        """After a crash, the process stays in the reports."""
        fork.notice()
        with self.lock:
            if self.is_closed:
                return
            self.is_closed = True
            bindings, self._feed_of = list(self._feed_of), {}
            feeds, watches = self.feeds(), list(self.watches)
        fork.heirs.discard(self)
        workers = [self.callbacks, self.background, self.evaluations, self.renewals]
        for worker in workers:
            worker.close()
        for watch in watches:
            watch.close()
        self.registrar.close()
        self._say_farewell()
        if not has_crashed:
            self.reports.end(bindings, _FAREWELL_SECONDS)
        for feed in feeds:
            feed.close()
        for binding in bindings:
            binding.close()
        self.members.close()
        deadline = time.monotonic() + _CLOSE_SECONDS
        for follower in (*feeds, *watches, self.registrar.watch):
            follower.join(deadline)
        self._finish_cache(deadline)
        for worker in workers:
            worker.join(deadline)

    def _finish_cache(self, deadline: float) -> None:
        unwritten = self.disk.close()
        self.disk.join(deadline)
        # The next start may need the last documents.
        for write in unwritten:
            write()

    def _say_farewell(self) -> None:
        """Revokes the leases, and sends events and the usage of flags."""
        # Leases get time to find another member, because their keys would stay until they expire.
        deadline = time.monotonic() + _CLOSE_SECONDS
        for lease in list(self.leases):
            lease._end(deadline - time.monotonic())
        self._send_last_events()

    def _send_last_events(self) -> None:
        began = time.monotonic()

        def seconds_left() -> float:
            # Each answer extends the wait, so that a backlog is sent, but an outage delays the end only briefly.
            deadline = min(max(began, self.events_sent_at) + _LAST_EVENTS_SECONDS, began + _LAST_EVENTS_SECONDS_MAX)
            return max(deadline - time.monotonic(), 0.0)

        for flags in list(self.flags.values()):
            flags.flush(seconds_left)

    def abandon_connections(self) -> None:
        self.members.reset()

    def after_fork(self, number: int) -> None:
        """Continues in a forked process, as another process of the same instance. ``number`` distinguishes it from its siblings."""
        self.members.reset()
        self._begin_process()
        self.reports.after_fork(number)
        for follower in (*self._feeds.values(), *self.watches):
            follower.reset()
        for binding in self._feed_of:
            binding.after_fork()
        for flags in list(self.flags.values()):
            flags.after_fork()
        # Threads may start only now that all locks are new.
        for binding in self.bindings():
            if not binding.is_announced():
                binding.announce()
        for follower in (*self._feeds.values(), *self.watches):
            follower.start()
        for flags in list(self.flags.values()):
            flags.resume()

    def catch_up(self, deadline: float) -> None:
        """Waits until the values have the changes since the fork, unless no member answers."""
        for feed in self.feeds():
            with contextlib.suppress(MeridianError):
                feed.wait_for(feed.reconnect(), deadline)
        for watch in list(self.watches):
            if isinstance(watch, Watch):
                watch.catch_up(deadline)
