"""The order in which a client uses its members: see "Regions" in docs/clients/behaviour.md.

All members are probed side by side at the start and after a failure, so no request has to find out
which of them are silent. Otherwise only those are probed that could be better than the one in use.
Requests and heartbeats start the probes; there is no timer.
"""

import asyncio
import random
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import IntEnum

from .request import Answer
from .settings import Endpoint

PROBE_SECONDS = 2.0
# The shortest times between two probes of a member: after failures, and to find a better member.
_SURVEY_SECONDS, _REVIEW_SECONDS = 1.0, 5.0
# Random, so that programs do not return to a member together.
_FAILED_SECONDS = (5.0, 10.0)
_POLL_SECONDS = 0.01


class Rank(IntEnum):
    """How suitable a member is. The lowest is the best."""

    NEAR = 0
    DISTANT = 1
    CUT_OFF = 2
    FAILED = 3
    SILENT = 4


# How long requests wait for further answers after one of this rank. Even the best one waits for its
# equals, because all programs would otherwise use the fastest member.
_PATIENCE_SECONDS = {Rank.NEAR: 0.025, Rank.DISTANT: 0.25, Rank.CUT_OFF: 1.0, Rank.FAILED: 1.0}


@dataclass
class _Member:
    health: Rank = Rank.NEAR
    """The result of the last probe, regardless of the region."""
    region: str | None = None
    """None until it has answered."""
    is_probed: bool = False
    is_awaited: bool = False
    """It counts as silent until its probe is answered, and requests wait for that."""
    probed_at: float = float("-inf")
    failed_until: float = 0.0


class Ranking:
    """Ranks members. ``start_probe`` must not block, and leads to a call of `record`."""

    def __init__(self, endpoints: Sequence[Endpoint], region: str, start_probe: Callable[[Endpoint], None]) -> None:
        self.region = region
        self._start_probe = start_probe
        self._members = {endpoint: _Member() for endpoint in endpoints}
        # Decides between equals. The member in use is the first one.
        self._order = random.sample(list(self._members), len(self._members))
        self._condition = threading.Condition()
        self._decide_at: float | None = None

    def ordered(self) -> list[Endpoint]:
        """The members, beginning with the best one."""
        with self._condition:
            return sorted(self._order, key=lambda endpoint: self._rank(self._members[endpoint]))

    def use(self, endpoint: Endpoint) -> None:
        """Prefers a member to its equals."""
        with self._condition:
            if self._order[0] is not endpoint:
                self._order.sort(key=lambda other: other != endpoint)
            self._review(self._rank(self._members[endpoint]))

    def pass_over(self, endpoint: Endpoint) -> None:
        """Prefers the equals of a member."""
        with self._condition:
            self._order.sort(key=lambda other: other == endpoint)

    def fail(self, endpoint: Endpoint, pause: float = 0.0) -> None:
        """Avoids a member for some seconds, and at least for the pause that it has asked for."""
        with self._condition:
            member = self._members[endpoint]
            until = time.monotonic() + max(pause, random.uniform(*_FAILED_SECONDS))
            member.failed_until = max(member.failed_until, until)
            self.pass_over(endpoint)
            self._survey()

    def note_stale(self, endpoint: Endpoint) -> None:
        """Notes an answer from old data. The other members may be out of reach now, too."""
        with self._condition:
            if not self.is_cut_off(endpoint):
                self._members[endpoint].health = Rank.CUT_OFF
                self._survey()

    def is_cut_off(self, endpoint: Endpoint) -> bool:
        return self._members[endpoint].health is Rank.CUT_OFF

    def is_outranked(self, endpoint: Endpoint) -> bool:
        """Whether a stream should leave its member. Failures of other requests are no reason."""
        with self._condition:
            own = self._standing(self._members[endpoint])
            self._review(own)
            return any(self._rank(other) < min(own, Rank.FAILED) for other in self._members.values())

    def is_settled(self) -> bool:
        """Whether enough probes are answered to choose a member."""
        with self._condition:
            if self._decide_at is None:
                self._survey()
            return time.monotonic() >= (self._decide_at or 0.0) or not any(
                member.is_awaited for member in self._members.values()
            )

    def settle(self, seconds: float) -> None:
        """Waits for `is_settled`, at most for this time."""
        deadline = time.monotonic() + seconds
        with self._condition:
            while not self.is_settled() and (now := time.monotonic()) < deadline:
                self._condition.wait(min(deadline, self._decide_at or 0.0) - now)

    async def settle_async(self, seconds: float) -> None:
        """The awaitable form of `settle`."""
        deadline = time.monotonic() + seconds
        while not self.is_settled() and time.monotonic() < deadline:
            await asyncio.sleep(_POLL_SECONDS)

    def record(self, endpoint: Endpoint, answer: Answer | None) -> None:
        """Ends a probe. Agents and earlier members count as current, and have no region."""
        with self._condition:
            member = self._members[endpoint]
            member.is_probed = member.is_awaited = False
            if answer is None:
                member.health = Rank.SILENT
            elif not answer.is_marked():
                member.health = Rank.FAILED
            else:
                member.health = Rank.CUT_OFF if answer.headers.get("meridian-current") == "false" else Rank.NEAR
                member.region = answer.headers.get("meridian-region", "")

            patience = _PATIENCE_SECONDS.get(self._rank(member), PROBE_SECONDS)
            self._decide_at = min(self._decide_at or 0.0, time.monotonic() + patience)
            self._condition.notify_all()

    def _distance(self, member: _Member) -> Rank:
        return Rank.DISTANT if self.region and member.region not in (None, self.region) else Rank.NEAR

    def _standing(self, member: _Member) -> Rank:
        return max(member.health, self._distance(member))

    def _rank(self, member: _Member) -> Rank:
        if member.is_awaited:
            return Rank.SILENT
        return max(self._standing(member), Rank.FAILED if time.monotonic() < member.failed_until else Rank.NEAR)

    def _survey(self) -> None:
        # Each probe costs a TLS handshake, which a cluster without a leader may be too busy for.
        is_outage = all(member.health >= Rank.CUT_OFF for member in self._members.values())
        interval = _REVIEW_SECONDS if is_outage else _SURVEY_SECONDS
        for endpoint in self._order:
            member = self._members[endpoint]
            if self._probe(endpoint, interval) and member.health is not Rank.SILENT:
                member.is_awaited = True
                self._decide_at = time.monotonic() + PROBE_SECONDS

    def _review(self, used: Rank) -> None:
        if used is Rank.NEAR:
            return
        for endpoint, member in self._members.items():
            if self._distance(member) < used:
                self._probe(endpoint, _REVIEW_SECONDS)

    def _probe(self, endpoint: Endpoint, interval: float) -> bool:
        member, now = self._members[endpoint], time.monotonic()
        if len(self._members) < 2 or member.is_probed or now - member.probed_at < interval:
            return False
        member.is_probed, member.probed_at = True, now
        self._start_probe(endpoint)
        return True
