"""Threads that run functions, now or later."""

import _thread
import logging
import math
import os
import threading
import time
import traceback
from collections.abc import Callable, Hashable

from . import fork

log = logging.getLogger("meridian")


def stack_of(error: BaseException) -> str:
    """The type of an error and where it was raised. Its message can contain a value."""
    return f"{type(error).__name__} at\n{''.join(traceback.format_tb(error.__traceback__)).rstrip()}"


def join(threads: list[threading.Thread], deadline: float) -> None:
    """Waits for other threads, at most until a time of the monotonic clock."""
    for thread in threads:
        if thread is not threading.current_thread():
            thread.join(max(0.0, deadline - time.monotonic()))


class Worker:
    """Runs functions with the same key one after another, and the others side by side.

    A thread ends when it has nothing to do. One stays as long as a function waits for its time.
    """

    def __init__(self, name: str, threads_max: int) -> None:
        self._name = name
        self._pid = os.getpid()
        self._start_new_thread = _thread.start_new_thread
        self._threads_max = threads_max
        self._condition = threading.Condition()
        self._pending: dict[Hashable, tuple[float, Callable[[], object]]] = {}
        self._running: set[Hashable] = set()
        self._threads: list[threading.Thread] = []
        # The threads that run no function.
        self._free = 0
        self._is_closed = False

    def submit(self, key: Hashable, run: Callable[[], object], delay: float = 0.0) -> None:
        """Runs a function. One that waits with the same key is replaced; the earlier of both times counts."""
        due = time.monotonic() + delay
        with self._condition:
            if self._is_closed:
                return
            if key in self._pending:
                due = min(due, self._pending[key][0])
            self._pending[key] = (due, run)
            if key not in self._running:
                self._wake()

    def cancel(self, key: Hashable) -> None:
        """Removes a function that waits."""
        with self._condition:
            if self._pending.pop(key, None) is not None and not self._pending:
                self._condition.notify()

    def close(self) -> list[Callable[[], object]]:
        """Starts no more functions, and returns those that were waiting."""
        with self._condition:
            self._is_closed = True
            waiting, self._pending = self._pending, {}
            self._condition.notify_all()
        return [run for _, run in waiting.values()]

    def join(self, deadline: float) -> None:
        """Waits for the functions that run, after `close`."""
        join(self._threads, deadline)

    def _wake(self) -> None:
        if self._free:
            self._condition.notify()
        elif len(self._running) < self._threads_max:
            try:
                self._start()
            except RuntimeError as error:
                # The interpreter is ending, or the process has too many threads. The next function tries again.
                log.debug("%s: %s", self._name, error)
                return
            self._free += 1

    def _start(self) -> None:
        if _thread.start_new_thread is not self._start_new_thread:
            # gevent or eventlet has replaced threads since. The lock of this worker cannot distinguish their greenlets.
            self._start_new_thread(self._run, ())
            return

        thread = threading.Thread(target=self._run, name=self._name, daemon=True)
        thread.start()
        self._threads = [*(one for one in self._threads if one.is_alive()), thread]

    def _run(self) -> None:
        while (found := self._next()) is not None:
            fork.stop_if_inherited(self._pid)
            key, run = found
            try:
                run()
            except (Exception, SystemExit) as error:
                log.error("%s: ignored %s", self._name, stack_of(error))
            finally:
                with self._condition:
                    self._running.discard(key)
                    self._free += 1
        fork.stop_if_inherited(self._pid)

    def _next(self) -> tuple[Hashable, Callable[[], object]] | None:
        with self._condition:
            while True:
                now, soonest = time.monotonic(), math.inf
                for key, (due, run) in self._pending.items():
                    if key in self._running:
                        continue
                    if due <= now:
                        del self._pending[key]
                        self._running.add(key)
                        self._free -= 1
                        if self._pending:
                            self._wake()
                        return key, run
                    soonest = min(soonest, due)
                if soonest == math.inf or self._free > 1:
                    self._free -= 1
                    # The thread that stays may be waiting for a later time.
                    self._condition.notify()
                    return None
                self._condition.wait(soonest - now)
