"""Awaitable forms of the calls that can block.

They run in threads of their own: during an outage they would otherwise fill the default executor of the program's event loop.
"""

import asyncio
import contextlib
import functools
import os
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, ParamSpec, TypeVar

from .worker import Worker

P = ParamSpec("P")
T = TypeVar("T")

_THREADS_MAX = 64


@functools.lru_cache(1)
def _worker(pid: int) -> Worker:
    """The threads of a process. A forked one has none of its parent's."""
    return Worker("meridian-await", _THREADS_MAX)


async def in_thread(run: Callable[[], T], *, closes: bool = False) -> T:
    """Awaits a function that blocks. With ``closes``, its result is closed if the caller was cancelled meanwhile."""
    future: Future[Any] = Future()

    def complete() -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(run())
            except BaseException as error:
                future.set_exception(error)

    def discard(_: object) -> None:
        if not future.cancelled() and future.exception() is None:
            _worker(os.getpid()).submit(future, future.result().close)

    _worker(os.getpid()).submit(future, complete)
    try:
        result: T = await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        if closes:
            future.add_done_callback(discard)
        raise
    return result


def awaitable(method: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """The awaitable form of a method."""

    @functools.wraps(method, assigned=("__module__", "__doc__"))
    async def awaited(*arguments: P.args, **options: P.kwargs) -> T:
        return await in_thread(functools.partial(method, *arguments, **options))

    return awaited


class Signal:
    """Wakes a task of the running event loop from any thread."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._event = asyncio.Event()
        self._is_set = False

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            # The loop may have been closed.
            with contextlib.suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._event.set)

    async def wait(self) -> None:
        """Waits until `set` was called since the last wait."""
        await self._event.wait()
        self._event.clear()
        self._is_set = False
