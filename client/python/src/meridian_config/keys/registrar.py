"""The one loop that keeps all registered keys of a client present.

A key is *due* when it is registered or closed, when its watch has an event, and when its lease is lost. Keys that cannot be watched are
due with each renewal. The loop compares due keys with the cluster, many in one transaction, and sends one request at a time. All keys
with the same TTL share a lease.
"""

import copy
import logging
import threading
from functools import partial
from typing import TYPE_CHECKING

from ..errors import MeridianError, PermissionDenied, Unavailable
from ..members import requested_pause
from ..steps import complete
from .claim import Claim
from .claim_watch import Changes, ClaimWatch
from .gateway import Gateway
from .lease import Lease

if TYPE_CHECKING:
    from ..session import Session
    from .registration import Registration

log = logging.getLogger("meridian")

_FIRST_ATTEMPT_SECONDS = 3.0
_RETRY_SECONDS, _REFUSED_RETRY_SECONDS = 0.5, 5.0
# Members allow 128 operations on all levels of a transaction together.
_BATCH_MAX = 100
_KEYS_MAX = 50_000

# A TTL, and the key if the lease is only for this one.
_Group = tuple[int, bytes]


class Registrar:
    """The registrations of one process."""

    def __init__(self, session: "Session") -> None:
        self._session = session
        self._gateway = Gateway(session)
        self.watch = ClaimWatch(session.members, self.changed)
        self._lock = threading.Lock()
        self._claims: dict[bytes, Claim] = {}
        self._due: set[Claim] = set()
        self._refused: set[Claim] = set()
        # Only the loop uses the leases: those for new writes, and all that it renews.
        self._current: dict[_Group, Lease] = {}
        self._held: set[Lease] = set()
        # Whether an attempt has found no member. Further registrations do not wait then.
        self._is_away = False

    def add(self, registration: "Registration") -> None:
        """Returns after the first attempt. Raises the errors against which waiting does not help."""
        self._session.ensure_open()
        key, is_hopeless = registration._keys.key, self._is_away
        with self._lock:
            if key not in self._claims and len(self._claims) >= _KEYS_MAX:
                raise MeridianError(f"a client registers at most {_KEYS_MAX} keys", code="TOO_MANY_KEYS")
            claim = self._claims.setdefault(key, Claim(registration))
            previous, claim.owner = claim.owner, registration
        self._check([claim])
        if not registration._is_attempted.wait(0.0 if is_hopeless else _FIRST_ATTEMPT_SECONDS):
            self._is_away = True
            registration._is_attempted.set()
        self._session.ensure_open()
        if (error := registration.trouble) is not None and not _is_transient(error):
            registration._retire()
            with self._lock:
                claim.owner = previous if claim.owner is registration else claim.owner
            self._check([claim])
            raise copy.copy(error)
        if previous is not registration:
            previous._retire()
        if not registration._until[0]:
            claim.warn(error or f"no member answers at {self._session.members.addresses()}")

    def remove(self, registration: "Registration") -> None:
        """Waits for one attempt to remove the key."""
        is_hopeless = self._is_away
        registration._retire()
        if (claim := self._claims.get(registration._keys.key)) is not None and claim.owner is registration:
            registration._is_attempted.clear()
            self._check([claim])
            if not is_hopeless and not self._session.is_closed:
                registration._is_attempted.wait(min(registration._ttl, self._session.settings.timeout))
            registration._is_attempted.set()

    def close(self) -> None:
        """The client revokes the leases, and with them the keys."""
        self.watch.close()
        for claim in self.claims():
            claim.owner._retire()

    def claims(self) -> list[Claim]:
        with self._lock:
            return list(self._claims.values())

    def changed(self, changes: Changes) -> None:
        """Takes the keys that may have changed."""
        found = [(self._claims.get(key), entry) for key, entry in changes]
        self._check([claim for claim, entry in found if claim and not (entry and claim.is_own(entry))])

    def _check(self, claims: list[Claim], delay: float = 0.0) -> None:
        if claims:
            with self._lock:
                self._due.update(claims)
            self._session.renewals.submit(self, self._run, delay)

    def _renewed(self, lease: Lease) -> None:
        claims = [claim for claim in self.claims() if claim.lease is lease]
        for claim in claims:
            claim.owner._show(lease, is_taken=claim.is_taken)
        self._check([claim for claim in claims if not claim.is_blind and claim.keys.key not in self.watch.watched])

    def _lost(self, lease: Lease) -> None:
        claims = [claim for claim in self.claims() if claim.lease is lease]
        for claim in claims:
            claim.owner._show(None)
        self._check(claims)

    def _run(self) -> None:
        with self._lock:
            due, self._due = [claim for claim in self._due if self._claims.get(claim.keys.key) is claim], set()
        removed = {claim for claim in due if claim.owner._is_closed}
        wanted = [claim for claim in due if claim not in removed]
        try:
            for claim in removed:
                self._remove(claim)
            for first in range(0, len(wanted), _BATCH_MAX):
                self._compare(wanted[first : first + _BATCH_MAX])
        except Exception as caught:
            if self._session.is_closed:
                return
            unexpected = MeridianError(f"an unexpected answer: {type(caught).__name__}", code="INVALID_ANSWER")
            error = caught.with_traceback(None) if isinstance(caught, MeridianError) else unexpected
            self._is_away = error.code == "UNAVAILABLE"
            self._fail(due, error)
            self._check(due, requested_pause(error) or _RETRY_SECONDS)
        else:
            self._is_away = self._is_away and not wanted
        self._release()
        self._session.watch_claims({claim.keys.key for claim in self.claims() if not claim.is_blind})

    def _fail(self, claims: list[Claim], error: MeridianError) -> None:
        """One warning is enough for an outage."""
        for claim in claims[1:]:
            claim.owner.trouble = error
        for claim in claims:
            claim.fail(error)

    def _compare(self, claims: list[Claim]) -> None:
        """Reads or writes keys. Only raises errors that affect all keys."""
        try:
            steps = [(claim, owner := claim.owner, self._lease((owner._ttl, b""))) for claim in claims]
            operations = [claim.operation(owner, lease) for claim, owner, lease in steps]
            responses = complete(self._gateway.write("kv/txn", {"success": operations}))["responses"]
        except MeridianError as error:
            if _is_transient(error) or (error.status == 401 and claims[0].owner._is_attempted.is_set()):
                raise
            if error.code == "LEASE_NOT_FOUND":
                for lease in {lease for _, _, lease in steps}:
                    lease._verify()
                self._check(claims)
            elif len(claims) > 1:
                for claim in claims:
                    self._compare([claim])
            else:
                self._refuse(claims[0], error)
            return
        results = zip(steps, responses, strict=True)
        self._check([claim for (claim, owner, lease), one in results if not claim.conclude(owner, lease, one)])
        # A lease that was lost during the request did not know these keys yet.
        self._check([claim for claim, _, lease in steps if lease.is_lost])

    def _refuse(self, claim: Claim, error: MeridianError) -> None:
        if isinstance(error, PermissionDenied) and not claim.is_taken:
            try:
                self._write_blindly(claim)
                return
            except MeridianError as caught:
                error = caught
        claim.fail(error.with_traceback(None))
        self._refused.add(claim)
        self._session.renewals.submit((self, "refused"), self._retry_refused, _REFUSED_RETRY_SECONDS)

    def _retry_refused(self) -> None:
        refused, self._refused = self._refused, set()
        self._check(list(refused))

    def _write_blindly(self, claim: Claim) -> None:
        """For a token that may not read the key. Only a lease of its own can remove such a key without a comparison."""
        owner = claim.owner
        lease = self._lease((owner._ttl, claim.keys.key))
        complete(self._gateway.put(claim.keys.key, owner._value, lease.id))
        if not claim.is_blind:
            log.warning("%s: without the permission `read`, a deleted or replaced key is not noticed", claim.keys)
        claim.is_blind = True
        claim.settle(owner, lease)
        if lease.is_lost:
            self._check([claim])

    def _remove(self, claim: Claim) -> None:
        owner = claim.owner
        for lease in [lease for lease in self._held if lease.id in claim.leases and claim.is_blind]:
            lease.close()
        try:
            for number in () if claim.is_blind else list(claim.leases):
                complete(self._gateway.write("kv/txn", claim.removal(number)))
        except MeridianError as error:
            if _is_transient(error):
                raise
            # The key must not live on with the others, so they move to a new lease.
            self._current = {group: one for group, one in self._current.items() if one.id not in claim.leases}
            self._check([other for other in self.claims() if other is not claim and other.leases & claim.leases])
        with self._lock:
            if claim.owner is owner and owner._is_closed:
                del self._claims[claim.keys.key]
        owner._is_attempted.set()

    def _lease(self, group: _Group) -> Lease:
        lease = self._current.get(group)
        if lease is None or lease.is_lost or lease._is_closed:
            lease = self._current[group] = Lease(self._gateway, group[0], self._renewed)
            self._held.add(lease)
            lease.on_lost(partial(self._lost, lease))
        return lease

    def _release(self) -> None:
        """Revokes the leases that no key needs."""
        claims = self.claims()
        needed = {number for claim in claims for number in claim.leases}
        groups = {(claim.owner._ttl, claim.keys.key if claim.is_blind else b"") for claim in claims}
        self._current = {group: lease for group, lease in self._current.items() if group in groups}
        needed |= {lease.id for lease in self._current.values()}
        for lease in [lease for lease in self._held if lease.id not in needed]:
            self._held.discard(lease)
            if not lease.is_lost:
                lease.close()


def _is_transient(error: MeridianError) -> bool:
    return isinstance(error, Unavailable) or error.status >= 500 or error.code == "ALREADY_APPLIED"
