"""Lets clients continue in a forked process, which has their values but none of their threads.

`os.fork` runs hooks. A server that forks in C, such as uWSGI, does not. So every use of a client compares the id of the process, and
uWSGI's own hook starts workers that only have callbacks.

With gevent or eventlet, gunicorn replaces threads, locks, sockets or the scheduler after the fork. Old and new ones do not work together,
so such a worker continues when gevent has finished, or else at the first use.
"""

import importlib
import logging
import os
import sys
import threading
import time
import weakref
from typing import Protocol

# How long the first use after a fork without hooks waits for the changes that the process has missed.
_CATCH_UP_SECONDS = 2.0
# Without it, a worker can inherit the interpreter's lock from a thread that it does not have. No Python code can repair that.
_UWSGI_OPTION = "py-call-uwsgi-fork-hooks"


class Heir(Protocol):
    """Something with threads."""

    events_sent_at: float
    """The monotonic time of the last answer to a batch of events."""

    def abandon_connections(self) -> None:
        """Leaves the sockets to the parent."""

    def after_fork(self, number: int) -> None:
        """Starts again. ``number`` distinguishes the children of a process."""

    def catch_up(self, deadline: float) -> None:
        """Waits until the values are current."""

    def finish(self, has_failed: bool | None) -> None:
        """Sends the last requests of the process. ``has_failed`` is None if the exit code is unknown."""


heirs: "weakref.WeakSet[Heir]" = weakref.WeakSet()
_pid = _resuming_pid = os.getpid()
_forks = 0
# By process, because a lock of the parent may be held by a thread that the child does not have.
_locks: "dict[int, threading.RLock]" = {}


def notice() -> None:
    """Continues after a fork that has run no hooks. The values can be as old as the fork."""
    if os.getpid() != _pid and _resume(os.getpid()):
        deadline = time.monotonic() + _CATCH_UP_SECONDS
        for heir in list(heirs):
            heir.catch_up(deadline)


def running_heirs() -> list[Heir]:
    """Those that run in this process. After an unnoticed fork, all still belong to the parent."""
    return list(heirs) if os.getpid() == _pid else []


def stop_if_inherited(pid: int) -> None:
    """Blocks for good unless this is the process ``pid``.

    Unlike a thread, a greenlet survives a fork, but its work belongs to the parent. If it ended, `threading` would print an error.
    """
    if os.getpid() != pid:
        threading.Event().wait()


def _resume(number: int) -> bool:
    """Returns whether this call was the first one in the process."""
    global _pid, _resuming_pid
    pid = os.getpid()
    with _locks.setdefault(pid, threading.RLock()):
        if _resuming_pid == pid:
            return False
        _resuming_pid = pid
        try:
            for heir in list(heirs):
                heir.after_fork(number)
        finally:
            _pid = pid
    return True


def _after_fork() -> None:
    for heir in list(heirs):
        heir.abandon_connections()

    if "gunicorn.workers.ggevent" in sys.modules:
        importlib.import_module("gevent.events").subscribers.append(_after_gevent_event)
    elif "gunicorn.workers.geventlet" not in sys.modules:
        _resume(_forks)


def _after_gevent_event(event: object) -> None:
    if type(event).__name__ == "GeventDidPatchAllEvent":
        _resume(_forks)


def _count() -> None:
    global _forks
    _forks += 1


def _chain_uwsgi_hook() -> None:
    """Adds `notice` to the hook of uWSGI, whose module only exists in that server."""
    if (uwsgi := sys.modules.get("uwsgi")) is None:
        return
    is_before_fork = getattr(uwsgi, "worker_id", lambda: 1)() == 0
    if is_before_fork and _UWSGI_OPTION not in getattr(uwsgi, "opt", {}):
        logging.getLogger("meridian").warning(
            "start uWSGI with --%s or --lazy-apps: a worker hangs if it is forked while a thread is busy", _UWSGI_OPTION
        )
    earlier = getattr(uwsgi, "post_fork_hook", None)

    def hook() -> None:
        notice()
        if earlier is not None:
            earlier()

    vars(uwsgi)["post_fork_hook"] = hook


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_count, after_in_child=_after_fork)
_chain_uwsgi_hook()
