"""What a client knows about a registered key, and what it has to send next.

The lease of a key says who owns it. A write is guarded by the lease that was last seen, and an absent key has the lease zero, so no
write replaces the key of another process.
"""

import logging
from typing import TYPE_CHECKING, Any

from ..errors import MeridianError
from .entry import Entry
from .gateway import Range, first_entry, put_message
from .lease import Lease

if TYPE_CHECKING:
    from .registration import Registration

log = logging.getLogger("meridian")


class Claim:
    """A key of the `Registrar`. It outlives a registration that is replaced, or whose key is not removed yet."""

    def __init__(self, owner: "Registration") -> None:
        self.keys: Range = owner._keys
        self.owner = owner
        # The leases of this client to which the key may be attached.
        self.leases: set[int] = set()
        # The lease that the key must have for the next write; None to read the key.
        self.expected: int | None = 0
        # The lease on which the state depends; None while the key has to be written.
        self.lease: Lease | None = None
        self.is_taken = False
        # Whether the token may not read the key, which then has a lease of its own.
        self.is_blind = False

    def operation(self, owner: "Registration", lease: Lease) -> dict[str, Any]:
        """The next step, as an operation of a transaction."""
        read = {"request_range": self.keys.message()}
        if self.expected is None:
            return read
        self.leases.add(lease.id)
        put = {"request_put": put_message(self.keys.key, owner._value, lease.id)}
        return {"request_txn": {"compare": [self._has_lease(self.expected)], "success": [put], "failure": [read]}}

    def removal(self, lease: int) -> dict[str, Any]:
        """The transaction that deletes the key if it has this lease."""
        return {"compare": [self._has_lease(lease)], "success": [{"request_delete_range": self.keys.message()}]}

    def _has_lease(self, lease: int) -> dict[str, Any]:
        return self.keys.message() | {"target": "LEASE", "result": "EQUAL", "lease": str(lease)}

    def conclude(self, owner: "Registration", lease: Lease, response: dict[str, Any]) -> bool:
        """Takes the response to `operation`. Returns false if the key has to be written."""
        self.is_blind = False
        if (written := response.get("response_txn")) is not None:
            if written.get("succeeded"):
                self.settle(owner, lease)
                return True
            [response] = written["responses"]
        entry = first_entry(response["response_range"])
        if entry is not None and (entry.lease, entry.value) == (lease.id, owner._value):
            self.settle(owner, lease)
        elif entry is not None and entry.lease not in (0, lease.id, *self.leases):
            self.settle(owner, lease, is_taken=True)
        else:
            self.expected = entry.lease if entry else 0
            self.leases &= {self.expected}
            self.lease = None
            owner._show(None)
        return self.expected is None

    def is_own(self, entry: Entry) -> bool:
        """Whether an event is only the result of this client's write."""
        return entry.lease in self.leases and entry.value == self.owner._value

    def settle(self, owner: "Registration", lease: Lease, *, is_taken: bool = False) -> None:
        if is_taken and not self.is_taken:
            log.warning("%s is registered by another process; this one writes it when it disappears", self.keys)
        elif not is_taken and self.lease is not lease and owner._is_attempted.is_set():
            log.info("%s is registered", self.keys)
        self.expected, self.lease, self.is_taken = None, lease, is_taken
        self.leases = set() if is_taken else {lease.id}
        owner.trouble = None
        owner._show(lease, is_taken=is_taken)
        # `close` waits for the removal, which follows.
        if not owner._is_closed:
            owner._is_attempted.set()

    def fail(self, error: MeridianError) -> None:
        owner = self.owner
        before, owner.trouble = owner.trouble, error
        # `register` reports its own attempt.
        if owner._is_attempted.is_set() and (before is None or before.code != error.code):
            self.warn(error)
        owner._is_attempted.set()

    def warn(self, problem: object) -> None:
        what = "removed" if self.owner._is_closed else "registered"
        log.warning("%s cannot be %s now, and the client keeps trying: %s", self.keys, what, problem)
