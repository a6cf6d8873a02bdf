"""The operations on keys."""

from collections.abc import AsyncIterator, Callable, Iterator
from typing import TYPE_CHECKING

from ..awaiting import awaitable, in_thread
from ..callback import Callback
from ..errors import InvalidArgument, MeridianError
from ..settings import Folder, known_options
from .entry import Batch, Entry, Swap, Text, to_bytes
from .gateway import PAGE_SIZE, Gateway, Page, Range, applied_at, first_entry, put_message
from .lease import Lease
from .live import LiveKeys
from .map import Subscription
from .registration import Registration
from .watch import Watch

if TYPE_CHECKING:
    from ..session import Session

OnChange = Callable[[Batch], object] | None

_KEYS_MAX = 100_000


class Keys:
    """Plain keys, the same as etcd's clients see. Keys and values are bytes; texts are encoded as UTF-8.

    Reads are linearizable. A write is applied at most once, although it is repeated at other members; if none confirms it in time, it
    raises `OutcomeUnknown`.
    """

    def __init__(self, session: "Session") -> None:
        self._session = session
        self._gateway = Gateway(session)

    def get(self, key: Text) -> Entry | None:
        """The entry of a key; None if it does not exist."""
        return first_entry(self._gateway.read(Range.of_key(key).message()).json())

    get_async = awaitable(get)

    @known_options
    def put(self, key: Text, value: Text, lease: Lease | int = 0) -> int:
        """Writes a key and returns the revision. With a lease, the key ends with it."""
        return self._gateway.put(key, value, _id_of(lease))

    put_async = awaitable(put)

    def delete(self, key: Text) -> int:
        """Deletes a key. Returns 1 if it existed, and otherwise 0."""
        return self._delete(Range.of_key(key))

    delete_async = awaitable(delete)

    def delete_prefix(self, prefix: Text) -> int:
        """Deletes all keys with a prefix, and returns their number."""
        if not to_bytes(prefix):
            raise InvalidArgument("the prefix is empty, which would delete all keys")
        return self._delete(Range.of_prefix(prefix))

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
        self._session.ensure_open()
        named = Range.of_key(key).message()
        transaction = {
            "compare": [named | {"target": "MOD", "result": "EQUAL", "mod_revision": str(expected_revision)}],
            "success": [{"request_put": put_message(key, value, _id_of(lease))}, {"request_range": named}],
            "failure": [{"request_range": named}],
        }
        try:
            answer = self._gateway.write("kv/txn", transaction)
        except MeridianError as error:
            revision = applied_at(error)
            entry = first_entry(self._gateway.read(named | {"revision": revision}).json())
            return Swap(entry is not None and (entry.revision, entry.value) == (revision, to_bytes(value)), entry)
        return Swap(bool(answer.get("succeeded")), first_entry(answer["responses"][-1]["response_range"]))

    compare_and_swap_async = awaitable(compare_and_swap)

    @known_options
    def list(self, prefix: Text, page_size: int = PAGE_SIZE) -> Iterator[Entry]:
        """The keys with a prefix in their order, all of one revision. Each page is read when it is needed."""
        return (entry for page in self._pages(prefix, page_size) for entry in page.entries)

    @known_options
    async def list_async(self, prefix: Text, page_size: int = PAGE_SIZE) -> AsyncIterator[Entry]:
        """The form of `list` for ``async for``."""
        pages = self._pages(prefix, page_size)
        while (page := await in_thread(lambda: next(pages, None))) is not None:
            for entry in page.entries:
                yield entry

    def _pages(self, prefix: Text, size: int) -> Iterator[Page]:
        if size < 1:
            raise InvalidArgument("page_size must be at least 1")
        return self._gateway.pages(Range.of_prefix(prefix), size)

    @known_options
    def watch(self, key: Text, *, on_change: OnChange = None, cache: Folder = None) -> LiveKeys:
        """A live map with one key. ``on_change`` first gets the present content as a batch with ``reset``, and then every change.

        With a ``cache``, by default ``MERIDIAN_CACHE``, it begins as stale with its last keys if no member answers.
        """
        return self._watch(Range.of_key(key), on_change and Callback.here(on_change), 1, cache)

    @known_options
    async def watch_async(self, key: Text, *, on_change: OnChange = None, cache: Folder = None) -> LiveKeys:
        """The awaitable form of `watch`."""
        callback = on_change and Callback.here(on_change)
        return await in_thread(lambda: self._watch(Range.of_key(key), callback, 1, cache), closes=True)

    @known_options
    def watch_prefix(
        self, prefix: Text, *, on_change: OnChange = None, max_keys: int = _KEYS_MAX, cache: Folder = None
    ) -> LiveKeys:
        """The same as `watch` for all keys with a prefix. With more than ``max_keys``, it fails, or later becomes stale."""
        return self._watch(Range.of_prefix(prefix), on_change and Callback.here(on_change), max_keys, cache)

    @known_options
    async def watch_prefix_async(
        self, prefix: Text, *, on_change: OnChange = None, max_keys: int = _KEYS_MAX, cache: Folder = None
    ) -> LiveKeys:
        """The awaitable form of `watch_prefix`."""
        callback = on_change and Callback.here(on_change)
        return await in_thread(lambda: self._watch(Range.of_prefix(prefix), callback, max_keys, cache), closes=True)

    def _watch(self, keys: Range, callback: Callback | None, keys_max: int, cache: Folder) -> LiveKeys:
        self._session.ensure_open()
        watch = Watch(self._gateway, keys, keys_max, self._session.settings.cache_folder(cache))
        watch.begin()
        if callback is not None:
            watch.map.subscribe(Subscription(callback), initial=True)
        self._session.watch(watch)
        return LiveKeys(watch)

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


def _id_of(lease: Lease | int) -> int:
    return lease.id if isinstance(lease, Lease) else lease
