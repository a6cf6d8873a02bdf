"""A thread that keeps a stream open: the base of feeds and of watches of keys."""

import logging
import os
import random
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator

from . import fork
from .errors import MeridianError, Unavailable
from .members import Members, Pauses, requested_pause
from .pulse import Pulse
from .request import Request
from .stream import Moved, Stream
from .worker import join, stack_of

log = logging.getLogger("meridian")

_PERMANENT_PAUSE_SECONDS = 5.0
_RESTART_SECONDS = 1.0
# How long a stream must work until the next pause is short again.
_LASTING_SECONDS = 5.0


class Follower(ABC):
    """Opens a stream again after every failure: at the next member at once, and with pauses when all have failed."""

    def __init__(self, members: Members, thread_name: str) -> None:
        self._members = members
        self._thread_name = thread_name
        self.pulse = Pulse()
        self._is_closed = False
        # Counts the calls of `_renew`. An earlier stream has not failed when it ends.
        self._generation = 0
        # Streams that have failed since one has worked.
        self._failures = 0
        self.reset()

    def reset(self) -> None:
        """Forgets the thread and its stream, for the child process after a fork."""
        self._condition = threading.Condition()
        self._thread: threading.Thread | None = None
        self._stream: Stream | None = None

    def start(self) -> None:
        """Starts the thread if it does not run."""
        with self._condition:
            if self._thread is None and not self._is_closed:
                thread = threading.Thread(target=self._run, args=(os.getpid(),), name=self._thread_name, daemon=True)
                thread.start()
                self._thread = thread

    def close(self) -> None:
        """Tells the thread to end."""
        with self._condition:
            self._is_closed = True
            self._renew()

    def join(self, deadline: float) -> None:
        """Waits for the thread, after `close`."""
        join([self._thread] if self._thread else [], deadline)

    @abstractmethod
    def _follow(self, generation: int) -> Iterator[None]:
        """Reads one stream, and yields whenever it has worked. It returns to get another stream without a failure."""

    @abstractmethod
    def _lost(self, error: MeridianError) -> None:
        """Notes that the stream cannot be opened."""

    def _prepare(self) -> bool:
        """Waits until a stream is needed. Returns false to end the thread."""
        return not self._is_closed

    def _renew(self) -> None:
        """Ends the present stream or pause. The caller holds the condition."""
        self._generation += 1
        self._condition.notify_all()
        if self._stream is not None:
            self._stream.close()

    def _open(self, request: Request, generation: int) -> Stream:
        stream = Stream(self._members, request, self._failures, self.pulse)
        with self._condition:
            self._stream = stream
            if self._generation != generation or self._is_closed:
                stream.close()
        return stream

    def _run(self, pid: int) -> None:
        while not self._is_closed:
            try:
                self._keep_open(pid)
                return
            except GeneratorExit, KeyboardInterrupt:
                raise
            except BaseException as error:
                # Parsers and checks of the program run here, and can raise even `SystemExit`.
                if type(error).__name__ == "GreenletExit":
                    raise
                fork.stop_if_inherited(pid)
                log.error("%s starts again after %s", self._thread_name, stack_of(error))
                time.sleep(_RESTART_SECONDS)

    def _keep_open(self, pid: int) -> None:
        # Streams that have ended since one has lasted.
        ended, pauses = 0, Pauses()
        has_new_token = False
        while self._prepare():
            fork.stop_if_inherited(pid)
            generation = self._generation
            works_since: float | None = None
            error: MeridianError | None = None
            try:
                for _ in self._follow(generation):
                    works_since = works_since or time.monotonic()
                    self._failures, has_new_token = 0, False
            except Moved:
                log.debug("a stream moves to a nearer or more current member")
            except MeridianError as caught:
                # Its frames would keep the connection.
                error = caught.with_traceback(None)
            except Exception as caught:
                log.debug("an unexpected answer: %s", stack_of(caught))
                error = MeridianError(f"an unexpected answer: {type(caught).__name__}", code="INVALID_ANSWER")
            finally:
                fork.stop_if_inherited(pid)
                self._drop_stream()
            if works_since and time.monotonic() - works_since >= _LASTING_SECONDS:
                ended, pauses = 0, Pauses()
            if self._generation != generation:
                continue
            if error is not None and error.status == 401 and not has_new_token:
                # The file with the token may have been replaced.
                has_new_token = True
                continue
            self._failures += error is not None
            ended += 1
            self._pause(error, pauses.next() if ended > len(self._members) else 0.01, generation)

    def _drop_stream(self) -> None:
        with self._condition:
            stream, self._stream = self._stream, None
            if stream is not None:
                stream.close()

    def _pause(self, error: MeridianError | None, seconds: float, generation: int) -> None:
        if error is not None and not isinstance(error, Unavailable):
            self._lost(error)
            seconds = _PERMANENT_PAUSE_SECONDS * random.uniform(0.5, 1.5)
        elif error is not None and self._failures > 1:
            # The first failure ends a stream that worked; another member may answer at once.
            self._lost(error)
        try:
            self._members.choose()
        except Unavailable as refusal:
            seconds += requested_pause(refusal)
        with self._condition:
            self._condition.wait_for(lambda: self._generation != generation, seconds)
