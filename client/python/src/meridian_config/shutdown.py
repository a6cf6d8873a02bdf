"""Flushes the clients that are still open when the process ends, and distinguishes a normal end from a crash.

`atexit` does not learn the exit code, and does not run in the workers of `multiprocessing` and Celery, which end with `os._exit`. So
`sys.exit` and `os._exit` are wrapped. Signals are left to the program.
"""

import atexit
import contextlib
import dis
import functools
import os
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType, ModuleType
from typing import Any

from . import fork

# `os._exit` waits for another round only if events were sent in the last one.
_ROUND_SECONDS, _ROUNDS_MAX = 3.0, 11
# The exit code of a worker that Celery replaces after a number of tasks.
_CELERY_RECYCLE = 155

# The status of the main thread's last `sys.exit`, by process.
_statuses: dict[int, object] = {}


def is_crash(error: BaseException | None) -> bool:
    """Whether a program that ends with this exception has failed."""
    return _is_failure(error.code) if isinstance(error, SystemExit) else isinstance(error, Exception)


def _is_failure(status: object) -> bool:
    return status not in (None, 0) and not (status == _CELERY_RECYCLE and "billiard" in sys.modules)


def _find_script() -> FrameType | None:
    """The outermost frame of the program. None in an embedded interpreter, such as that of uWSGI."""
    frame = sys._current_frames().get(threading.main_thread().ident or 0)
    while frame and frame.f_back:
        frame = frame.f_back
    return frame if frame and frame.f_globals.get("__name__") in ("__main__", "runpy") else None


def _has_script_returned() -> bool:
    """If so, the program has caught all earlier exceptions and calls of `sys.exit`."""
    global _script
    # The frame would delay the finalizers of the script's variables.
    script, _script = _script, None
    return script is not None and dis.opname[script.f_code.co_code[script.f_lasti]].startswith("RETURN_")


def _finish_all(has_failed: bool | None) -> None:
    for heir in fork.running_heirs():
        heir.finish(has_failed)


def _at_exit() -> None:
    if _has_script_returned() or hasattr(sys, "ps1"):
        _finish_all(has_failed=False)
    elif is_crash(getattr(sys, "last_value", None)):
        _finish_all(has_failed=True)
    else:
        # The status of `raise SystemExit` is unknown.
        _finish_all(_is_failure(_statuses[os.getpid()]) if os.getpid() in _statuses else None)


def _before_sys_exit(status: object = None) -> None:
    # In another thread, it ends only that thread.
    if threading.current_thread() is threading.main_thread():
        _statuses[os.getpid()] = status


def _before_os_exit(status: int) -> None:
    # The process must end in any case, even from a signal handler that has interrupted the holder of a lock.
    if fork.running_heirs():
        finishing = threading.Thread(target=_finish_all, args=(_is_failure(status),), daemon=True)
        finishing.start()
        for _ in range(_ROUNDS_MAX):
            began = time.monotonic()
            finishing.join(_ROUND_SECONDS)
            if all(heir.events_sent_at < began for heir in fork.running_heirs()):
                break


class _ObservedExit:
    """Stands for a built-in function. A plain function would become a method if a class had it as an attribute."""

    def __init__(self, module: ModuleType, name: str, before: Callable[..., None]) -> None:
        functools.update_wrapper(self, getattr(module, name))
        self._exit, self._name, self._before = getattr(module, name), name, before
        self.__module__ = module.__name__

    def __call__(self, *arguments: Any, **named: Any) -> Any:
        with contextlib.suppress(BaseException):
            self._before(*arguments, **named)
        return self._exit(*arguments, **named)

    def __reduce__(self) -> str:
        return self._name


# At the import, because `sys.exit(main())` looks the function up before `main` creates a client.
sys.exit = _ObservedExit(sys, "exit", _before_sys_exit)
os._exit = _ObservedExit(os, "_exit", _before_os_exit)
_script: FrameType | None = _find_script()
atexit.register(_at_exit)
