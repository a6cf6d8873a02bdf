"""Closes the clients that are still open when the process ends, and distinguishes a normal end from a crash.

`atexit` does not learn the exit code, and does not run in the workers of `multiprocessing` and Celery, which end with `os._exit`. So
`sys.exit` and `os._exit` are wrapped. Signals are left to the program.
"""

import atexit
import contextlib
import functools
import os
import sys
import threading
from typing import Any, NoReturn

from . import fork

_SECONDS_MAX = 3.0
# The exit code of a worker that Celery replaces after a number of tasks.
_CELERY_RECYCLE = 155

_sys_exit, _os_exit = sys.exit, os._exit
# The status of the last `sys.exit`, by process.
_statuses: dict[int, object] = {}


def is_crash(error: BaseException | None) -> bool:
    """Whether a program that ends with this exception has failed."""
    return _is_failure(error.code) if isinstance(error, SystemExit) else isinstance(error, Exception)


def _is_failure(status: object) -> bool:
    return status not in (None, 0) and not (status == _CELERY_RECYCLE and "billiard" in sys.modules)


def _close_all(has_crashed: bool) -> None:
    for heir in fork.running_heirs():
        heir.close(has_crashed=has_crashed, is_exit=True)


def _at_exit() -> None:
    # An interactive interpreter survives its exceptions.
    uncaught = None if hasattr(sys, "ps1") else getattr(sys, "last_value", None)
    _close_all(is_crash(uncaught) or _is_failure(_statuses.get(os.getpid())))


@functools.wraps(_sys_exit)
def _note_and_exit(status: Any = None, /) -> NoReturn:
    _statuses[os.getpid()] = status
    _sys_exit(status)


@functools.wraps(_os_exit)
def _close_and_exit(status: int) -> NoReturn:
    # The process must end in any case, even from a signal handler that has interrupted the holder of a lock.
    with contextlib.suppress(BaseException):
        if fork.running_heirs():
            closing = threading.Thread(target=_close_all, args=(_is_failure(status),), daemon=True)
            closing.start()
            closing.join(_SECONDS_MAX)
    _os_exit(status)


# At the import, because `sys.exit(main())` looks the function up before `main` creates a client.
sys.exit, os._exit = _note_and_exit, _close_and_exit
# `pickle` finds a function by these names, and that of the original is `posix`.
_close_and_exit.__module__ = "os"
atexit.register(_at_exit)
