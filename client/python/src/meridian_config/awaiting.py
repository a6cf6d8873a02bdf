"""Awaitable forms of the calls that can block.

Single requests run on the caller's event loop. Calls that open or close something run in a limited number of threads of their own:
during an outage they would otherwise fill the default executor of the program's event loop.
"""

import asyncio
import contextlib
import functools
import os
import selectors
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, ParamSpec, TypeVar

from .steps import complete_async, operations
from .worker import Worker

P = ParamSpec("P")
T = TypeVar("T")

_THREADS_MAX = 64


@functools.lru_cache(1)
def _worker(pid: int) -> Worker:
    """The threads of a process. A forked one has none of its parent's."""
    return Worker("meridian-await", _THREADS_MAX)


async def in_thread(run: Callable[[], T], *, closes: bool = False, worker: Worker | None = None) -> T:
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

    (worker or _worker(os.getpid())).submit(future, complete)
    try:
        result: T = await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        if closes:
            future.add_done_callback(discard)
        raise
    return result


def awaitable(method: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """The awaitable form of a method. It needs a thread unless the method is from `steps.blocking`."""
    operation = operations.get(method)

    @functools.wraps(method, assigned=("__module__", "__doc__"))
    async def awaited(*arguments: P.args, **options: P.kwargs) -> T:
        if operation is None:
            return await in_thread(functools.partial(method, *arguments, **options))
        result: T = await complete_async(operation(*arguments, **options))
        return result

    return awaited


async def until_ready(descriptor: int, seconds: float, *, to_write: bool = False) -> None:
    """Waits until a socket can be read or written. Raises `TimeoutError`."""
    loop = asyncio.get_running_loop()
    outcome: asyncio.Future[bool] = loop.create_future()

    def decide(is_ready: bool) -> None:
        if not outcome.done():
            outcome.set_result(is_ready)

    # The loop looks at sockets before timers, so data that has arrived while it was blocked is in time.
    (loop.add_writer if to_write else loop.add_reader)(descriptor, decide, True)
    timer = loop.call_later(seconds, decide, False)
    try:
        is_ready = await outcome
    finally:
        timer.cancel()
        (loop.remove_writer if to_write else loop.remove_reader)(descriptor)

    # uvloop runs timers first.
    if not is_ready and not _is_ready(descriptor, to_write):
        raise TimeoutError("timed out")


def _is_ready(descriptor: int, to_write: bool) -> bool:
    with selectors.DefaultSelector() as selector:
        selector.register(descriptor, selectors.EVENT_WRITE if to_write else selectors.EVENT_READ)
        return bool(selector.select(0))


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
