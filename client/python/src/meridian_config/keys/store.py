"""The operations on keys."""

from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from ..awaiting import awaitable, in_thread
from ..callback import Callback
from ..errors import InvalidArgument, LockTimeout, MeridianError
from ..settings import Folder, known_options
from .entry import Batch, Entry, Swap, Text
from .gateway import PAGE_SIZE, Gateway, Page, Range, applied_at, first_entry, revision_of
from .history import KeyHistory
from .key_watch import BatchQueue, KeyWatch
from .lease import Lease, id_of
from .live import LiveKeys
from .lock import Lock
from .map import Subscription
from .registration import Registration
from .transaction import Compare, Get, Operation, Put, TransactionResult, request_of, result_of
from .watch import KEYS_MAX, Watch

if TYPE_CHECKING:
    from ..session import Session

OnChange = Callable[[Batch], object] | None


class Keys:
    """Plain keys, the same as etcd's clients see. Keys and values are bytes; texts are encoded as UTF-8.

    Reads are linearizable. A write is applied at most once, although it is repeated at other members; if none confirms it in time, it
    raises `OutcomeUnknown`.
    """

    def __init__(self, session: "Session") -> None:
        self._session = session
        self._gateway = Gateway(session)

    @known_options
    def get(self, key: Text, *, revision: int | None = None) -> Entry | None:
        """The entry of a key, now or at a revision; None if it does not exist. Raises `RevisionError`."""
        return first_entry(self._gateway.read(Range.of_key(key).message() | {"revision": _to_read(revision)}).json())

    get_async = awaitable(get)

    def current_revision(self, prefix: Text) -> int:
        """The revision of the tenant, at which you can read and after which you can watch.

        The key or prefix only has to be one that the program may read.
        """
        return revision_of(self._gateway.read(Range(Range.of_prefix(prefix).key).message()).json())

    current_revision_async = awaitable(current_revision)

    def history(self, key: Text) -> KeyHistory:
        """The versions and deletions of a key that were not compacted, the newest first."""
        return KeyHistory(self._gateway, Range.of_key(key))

    history_async = awaitable(history)

    @known_options
    def put(self, key: Text, value: Text, lease: Lease | int = 0) -> int:
        """Writes a key and returns the revision. With a lease, the key ends with it."""
        return self._gateway.put(key, value, id_of(lease))

    put_async = awaitable(put)

    def delete(self, key: Text) -> int:
        """Deletes a key. Returns 1 if it existed, and otherwise 0."""
        return self._delete(Range.of_key(key))

    delete_async = awaitable(delete)

    def delete_prefix(self, prefix: Text) -> int:
        """Deletes all keys with a prefix, and returns their number."""
        return self._delete(Range.to_delete(prefix))

    delete_prefix_async = awaitable(delete_prefix)

    def _delete(self, keys: Range) -> int:
        self._session.ensure_open()
        try:
            return int(self._gateway.write("kv/deleterange", keys.message()).get("deleted", 0))
        except MeridianError as error:
            revision = applied_at(error)
        return max(0, self._gateway.count(keys, revision - 1) - self._gateway.count(keys, revision))

    @known_options
    def compare_and_swap(self, key: Text, expected_revision: int, value: Text, lease: Lease | int = 0) -> Swap:
        """Writes a key only if its last change has this revision. Zero means that the key must not exist."""
        unchanged = Compare.revision(key, "==", expected_revision)
        try:
            result = self.transaction(when=[unchanged], then=[Put(key, value, lease), Get(key)])
        except MeridianError as error:
            # The answer to a failed comparison is empty and always kept. So the lost one was that of a success.
            return Swap(True, self.get(key, revision=applied_at(error)))
        return Swap(result.succeeded, result.entries[0] if result.succeeded else self.get(key))

    compare_and_swap_async = awaitable(compare_and_swap)

    @known_options
    def transaction(
        self, *, when: Iterable[Compare] = (), then: Iterable[Operation] = (), otherwise: Iterable[Operation] = ()
    ) -> TransactionResult:
        """Runs the operations ``then`` if all conditions hold, and ``otherwise`` if not, atomically and in one revision.

        If it had to be repeated and the members have not kept its first answer, the error has the code ``ALREADY_APPLIED``.
        """
        self._session.ensure_open()
        return result_of(self._gateway.write("kv/txn", request_of(when, then, otherwise)))

    transaction_async = awaitable(transaction)

    @known_options
    def list(self, prefix: Text, page_size: int = PAGE_SIZE, *, revision: int | None = None) -> Iterator[Entry]:
        """The keys with a prefix in their order, all of one revision: by default the current one. Each page is read when it is needed."""
        return (entry for page in self._pages(prefix, page_size, revision) for entry in page.entries)

    @known_options
    async def list_async(
        self, prefix: Text, page_size: int = PAGE_SIZE, *, revision: int | None = None
    ) -> AsyncIterator[Entry]:
        """The form of `list` for ``async for``."""
        pages = self._pages(prefix, page_size, revision)
        while (page := await in_thread(lambda: next(pages, None))) is not None:
            for entry in page.entries:
                yield entry

    def _pages(self, prefix: Text, size: int, revision: int | None) -> Iterator[Page]:
        if size < 1:
            raise InvalidArgument("page_size must be at least 1")
        return self._gateway.pages(Range.of_prefix(prefix), size, revision=_to_read(revision))

    @known_options
    def watch(self, key: Text, *, on_change: OnChange = None, cache: Folder = None) -> LiveKeys:
        """A live map with one key. ``on_change`` first gets the present content as a batch with ``reset``, and then every change.

        With a ``cache``, by default ``MERIDIAN_CACHE``, it begins as stale with its last keys if no member answers.
        Without such keys it fails, unless you pass ``cache``: then it begins empty.
        """
        return self._watch(Range.of_key(key), on_change and Callback.here(on_change), 1, cache)

    @known_options
    async def watch_async(self, key: Text, *, on_change: OnChange = None, cache: Folder = None) -> LiveKeys:
        """The awaitable form of `watch`."""
        callback = on_change and Callback.here(on_change)
        return await in_thread(lambda: self._watch(Range.of_key(key), callback, 1, cache), closes=True)

    @known_options
    def watch_prefix(
        self, prefix: Text, *, on_change: OnChange = None, max_keys: int = KEYS_MAX, cache: Folder = None
    ) -> LiveKeys:
        """The same as `watch` for all keys with a prefix. With more than ``max_keys``, it fails, or later becomes stale."""
        return self._watch(Range.of_prefix(prefix), on_change and Callback.here(on_change), max_keys, cache)

    @known_options
    async def watch_prefix_async(
        self, prefix: Text, *, on_change: OnChange = None, max_keys: int = KEYS_MAX, cache: Folder = None
    ) -> LiveKeys:
        """The awaitable form of `watch_prefix`."""
        callback = on_change and Callback.here(on_change)
        return await in_thread(lambda: self._watch(Range.of_prefix(prefix), callback, max_keys, cache), closes=True)

    def _watch(self, keys: Range, callback: Callback | None, keys_max: int, cache: Folder) -> LiveKeys:
        self._session.ensure_open()
        watch = Watch(self._gateway, keys, keys_max, self._session.settings.cache_folder(cache))
        # `MERIDIAN_CACHE` is often meant for documents only.
        watch.begin(may_start_empty=bool(cache))
        if callback is not None:
            watch.map.subscribe(Subscription(callback), initial=True)
        self._session.watch(watch)
        return LiveKeys(watch)

    def watch_after(self, key: Text, revision: int) -> KeyWatch:
        """The changes of a key after a revision: that of the last processed batch, or of a read. It does not block."""
        return self._watch_after(Range.of_key(key), revision)

    def watch_prefix_after(self, prefix: Text, revision: int) -> KeyWatch:
        """The same as `watch_after` for all keys with a prefix."""
        return self._watch_after(Range.of_prefix(prefix), revision)

    def _watch_after(self, keys: Range, revision: int) -> KeyWatch:
        queue = BatchQueue(self._gateway, keys, _checked(revision, 0))
        self._session.watch(queue)
        return KeyWatch(queue)

    @known_options
    def lock(self, name: Text, *, ttl: float = 10, timeout: float | None = None) -> Lock:
        """Waits for a lock, in the order of arrival. Raises `LockTimeout` after ``timeout`` seconds in the queue.

        The lock is free again after `Lock.close`, or ``ttl`` seconds after the program has ended. It is not reentrant.
        """
        lock = Lock(self._gateway, name, ttl)
        if not lock._acquire(timeout):
            raise _timed_out(name, timeout)
        return lock

    @known_options
    async def lock_async(self, name: Text, *, ttl: float = 10, timeout: float | None = None) -> Lock:
        """The awaitable form of `lock`. A cancellation leaves the queue."""
        lock = await in_thread(lambda: Lock(self._gateway, name, ttl), closes=True)
        if not await lock._acquire_async(timeout):
            raise _timed_out(name, timeout)
        return lock

    @known_options
    def try_lock(self, name: Text, *, ttl: float = 10) -> Lock | None:
        """Takes a lock if nobody holds it or waits for it."""
        lock = Lock(self._gateway, name, ttl)
        return lock if lock._acquire(0) else None

    @known_options
    async def try_lock_async(self, name: Text, *, ttl: float = 10) -> Lock | None:
        """The awaitable form of `try_lock`."""
        lock = await in_thread(lambda: Lock(self._gateway, name, ttl), closes=True)
        return lock if await lock._acquire_async(0) else None

    def lease(self, ttl: float) -> Lease:
        """A lease that renews itself until it is closed. It expires ``ttl`` seconds after the program has ended."""
        return Lease(self._gateway, ttl)

    async def lease_async(self, ttl: float) -> Lease:
        """The awaitable form of `lease`."""
        return await in_thread(lambda: self.lease(ttl), closes=True)

    @known_options
    def register(self, key: Text, value: Text, ttl: float = 10) -> Registration:
        """Keeps a key present while the program runs, unless another process has it. Registering it again replaces the value.

        It returns after the first attempt, within three seconds, and does not fail for want of members.
        """
        return Registration(self._gateway, key, value, ttl)

    @known_options
    async def register_async(self, key: Text, value: Text, ttl: float = 10) -> Registration:
        """The awaitable form of `register`."""
        return await in_thread(lambda: self.register(key, value, ttl), closes=True)


def _checked(revision: int, least: int) -> int:
    if not isinstance(revision, int) or not least <= revision < 2**63 - 1:
        raise InvalidArgument(f"the revision must be a whole number of at least {least}")
    return revision


def _to_read(revision: int | None) -> int:
    """For members, zero means the current revision."""
    return 0 if revision is None else _checked(revision, 1)


def _timed_out(name: Text, timeout: float | None) -> LockTimeout:
    return LockTimeout(f"the lock {name!r} is still held by another program after {timeout} s", code="LOCK_TIMEOUT")
