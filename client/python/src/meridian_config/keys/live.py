"""Live maps: keys that follow their changes."""

from collections.abc import AsyncIterator, Callable
from typing import Self

from .. import fork
from ..awaiting import Signal
from ..callback import Callback
from ..status import Status
from .entry import Batch, Entry, Snapshot, Text, to_bytes
from .map import KeyMap, Subscription
from .watch import Watch


class LiveKeys:
    """Keys in memory that follow all changes, and resume after any failure. No method sends a request, and any thread may call them."""

    def __init__(self, watch: Watch) -> None:
        self._watch = watch

    @property
    def _map(self) -> KeyMap:
        fork.notice()
        return self._watch.map

    def get(self, key: Text) -> Entry | None:
        """The entry of a whole key, with its prefix; None if it does not exist."""
        return self._map.entries.get(to_bytes(key))

    def snapshot(self) -> Snapshot:
        """All keys at one revision. They are copied once after each change."""
        return self._map.snapshot()

    def status(self) -> Status:
        """Whether the map is ``connected`` or ``stale``, and why."""
        return self._map.status()

    def on_change(self, callback: Callable[[Batch], object], *, initial: bool = False) -> Callable[[], None]:
        """Calls a function with each later batch, in order, and returns a function that ends this.

        With ``initial``, the first batch has the present content. Functions run in a thread of the client; coroutine functions are
        awaited on the event loop that runs now.
        """
        subscription = Subscription(Callback.here(callback))
        self._map.subscribe(subscription, initial=initial)
        self._map.deliver()
        return lambda: self._map.unsubscribe(subscription)

    async def changes(self) -> AsyncIterator[Batch]:
        """The present content as a batch with ``reset``, and then each change, until the map or its client is closed."""
        changed = Signal()
        subscription = Subscription(wake=changed.set)
        self._map.subscribe(subscription, initial=True)
        try:
            while True:
                if (batch := self._map.take(subscription)) is not None:
                    yield batch
                elif self._map.is_closed:
                    return
                else:
                    await changed.wait()
        finally:
            self._map.unsubscribe(subscription)

    def close(self) -> None:
        """Stops following the keys. The content stays."""
        fork.notice()
        self._watch.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        status = self.status()
        return f"<LiveKeys {self._map.name} revision={status.revision} state={status.state}>"
