"""A token bucket for repeated attempts, so that a stall of the cluster cannot multiply the load.

A successful retry returns its token. So the budget limits only retries that fail, and a backlog
drains at full speed as soon as a member answers.
"""

import threading
import time

_TOKENS_PER_CALL = 0.2
_TOKENS_MAX = 1_000.0
# Time alone fills the bucket up to the floor, which covers the failover of a client with few calls.
_FLOOR_TOKENS, _FLOOR_TOKENS_PER_SECOND = 100.0, 20.0


class RetryBudget:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._tokens = _FLOOR_TOKENS
        self._filled_at = time.monotonic()

    def note_first_attempt(self) -> None:
        self._add(_TOKENS_PER_CALL)

    def note_successful_retry(self) -> None:
        self._add(1.0)

    def try_take(self) -> bool:
        with self._lock:
            now = time.monotonic()
            filled = self._tokens + (now - self._filled_at) * _FLOOR_TOKENS_PER_SECOND
            self._tokens = max(self._tokens, min(filled, _FLOOR_TOKENS))
            self._filled_at = now

            if self._tokens < 1:
                return False
            self._tokens -= 1
            return True

    def _add(self, tokens: float) -> None:
        # The bucket of a busy client is usually full, and then its threads do not meet at the lock.
        if self._tokens < _TOKENS_MAX:
            with self._lock:
                self._tokens = min(self._tokens + tokens, _TOKENS_MAX)
