"""Functions of the program that the client calls: callbacks and checks.

Plain functions run in the calling thread. Coroutines run on the event loop on which their function was passed, because the objects that
they use belong to that loop; the calling thread waits for them.
"""

import asyncio
import concurrent.futures
import inspect
import logging
import math
import os
import time
from collections.abc import Awaitable, Callable

from .worker import stack_of

log = logging.getLogger("meridian")

_POLL_SECONDS = 0.1
# An event loop has only weak references to its tasks.
_tasks: set[asyncio.Task[object]] = set()


class Abandoned(Exception):
    """A coroutine cannot finish, because its event loop or the client has ended."""


def is_async(function: object) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


class Callback:
    """A function of the program, with its event loop if it has one."""

    def __init__(self, function: Callable[..., object], loop: asyncio.AbstractEventLoop | None, advice: str) -> None:
        if not callable(function):
            raise TypeError(f"expected a function, found {type(function).__name__}")
        self._refusal = f"a coroutine needs an event loop: {advice}"
        if loop is None and is_async(function):
            raise TypeError(self._refusal)
        self._function = function
        self._loop = loop
        self._process = os.getpid()

    @classmethod
    def here(cls, function: Callable[..., object]) -> "Callback":
        """A callback for the event loop of the caller."""
        return cls(function, running_loop(), "pass the callback inside the loop, for example in a lifespan function")

    def call(self, *arguments: object, is_closed: Callable[[], bool], seconds: float = math.inf) -> None:
        """Calls the function and raises its error. ``seconds`` limits the wait for a coroutine."""
        result = self._function(*arguments)
        if self._loop is not None and inspect.isawaitable(result):
            self._await(self._loop, result, is_closed, time.monotonic() + seconds)
        elif inspect.iscoroutine(result):
            result.close()
            raise TypeError(self._refusal)

    def notify(self, name: object, *arguments: object, is_closed: Callable[[], bool]) -> str:
        """Calls the function and logs its error. Returns the type of the error, or an empty text."""
        try:
            self.call(*arguments, is_closed=is_closed)
        except Abandoned:
            log.debug("%s: a callback was skipped, because its event loop or the client has ended", name)
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            log.error("%s: a callback raised %s", name, stack_of(error))
            return type(error).__name__
        return ""

    def _await(
        self, loop: asyncio.AbstractEventLoop, result: Awaitable[object], is_closed: Callable[[], bool], deadline: float
    ) -> None:
        async def awaited() -> object:
            return await result

        if loop.is_closed() or self._process != os.getpid():
            if inspect.iscoroutine(result):
                result.close()
            raise Abandoned("the event loop has ended")
        if loop is running_loop():
            # A test has set a value on the loop, which cannot wait for itself.
            task = loop.create_task(awaited())
            _tasks.add(task)
            task.add_done_callback(_tasks.discard)
            return
        future = asyncio.run_coroutine_threadsafe(awaited(), loop)
        while not concurrent.futures.wait([future], _POLL_SECONDS).done and not future.done():
            if loop.is_closed():
                raise Abandoned("the event loop has ended")
            if is_closed() or time.monotonic() > deadline:
                future.cancel()
                raise Abandoned("the coroutine has not finished in time")
        future.result()
