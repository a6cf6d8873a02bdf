"""Requests to the members of a cluster, or to an agent.

All requests and new streams of a client use the best member of its `Ranking`. Answers that are
not Meridian's count as failures, and so do members of an earlier epoch, which a restored cluster has replaced.
"""

import asyncio
import copy
import http.client
import logging
import random
import threading
import time
from asyncio.proactor_events import BaseProactorEventLoop
from collections.abc import Mapping

from .admission import Admission
from .awaiting import in_thread
from .balancer import Balancer
from .cache_owner import Tenancy
from .connection import BROKEN
from .errors import MeridianError, OutcomeUnknown, Unavailable, closed, error_of_answer
from .http1 import encode_request
from .pool import Pool
from .ranking import PROBE_SECONDS, Ranking
from .request import CUT_OFF, Answer, Request
from .retry_budget import RetryBudget
from .settings import Endpoint, Settings
from .steps import Steps, complete, complete_async, step
from .worker import Worker

log = logging.getLogger("meridian")

# The first wait for an answer if there are other members, and if there are none. It doubles with each round.
_ANSWER_SECONDS, _ONLY_ANSWER_SECONDS = 2.0, 5.0
# Less time is not divided between members.
_SHORTEST_ATTEMPT_SECONDS = 0.5
# Each call in flight needs a connection. These limits leave room for probes and some streams within
# 64 connections.
_CALLS_MAX, _TASKS_MAX, _RENEWALS_MAX, _RESERVED_CALLS_MAX = 48, 40, 8, 6
# The time between two looks at an empty retry budget, and at `close` during a task's pause.
_POLL_SECONDS = 0.1
_PROBE = Request("GET", "/version", headers={"Meridian-Probe": "true"}, is_reserved=True)
# A probe that is still connecting cannot be interrupted, and must not delay the end of the program.
_PROBE_END_SECONDS = 0.1
# How long the known cluster must be silent before another one of the same epoch replaces it.
_CLUSTER_SILENCE_SECONDS = 30.0
_RETRY_AFTER_SECONDS_MAX = 30.0
_UNKNOWN = "the outcome is unknown, so read before you write again"


class Pauses:
    """Pauses between attempts: up to 25 ms, doubled up to 2 s, random."""

    def __init__(self) -> None:
        self._limit = 0.025

    def next(self) -> float:
        limit, self._limit = self._limit, min(self._limit * 2, 2.0)
        return random.uniform(limit / 4, limit)


def requested_pause(error: MeridianError) -> float:
    """The time that a busy member asks to wait, and a random one more, so that refused programs do not return together."""
    return error.retry_after and error.retry_after + random.uniform(0.0, max(error.retry_after, 1.0) / 2)


class Members:
    """Sends requests to one member after another until one answers."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._region = settings.region
        self._cluster = (0, 0)
        self._has_answered = False
        self._answered = time.monotonic()
        # Until when a member wants no request, and why.
        self._refusals: dict[Endpoint, tuple[float, MeridianError]] = {}
        self.cluster_id = 0
        self.tenancy = Tenancy(settings)
        # Whether the last request found no member. Then documents are opened from the cache without waiting again.
        self.is_away = False
        self.pool = Pool(settings)
        self.reset()

    def reset(self) -> None:
        """Forgets all connections without using them, for the child process after a fork."""
        self.pool.abandon()
        self.pool = Pool(self._settings)
        self._calls = Admission(_CALLS_MAX, _TASKS_MAX)
        # Other reserved calls keep their slots while members ask for a pause, which renewals ignore.
        self._renewals = Admission(_RENEWALS_MAX, _RENEWALS_MAX)
        self._reserved_calls = Admission(_RESERVED_CALLS_MAX, _RESERVED_CALLS_MAX)
        self._retries = RetryBudget()
        self._balancer = Balancer()
        # The start of the first attempt that has timed out since the member's last answer.
        self._silent_since: dict[Endpoint, float] = {}
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._probes = Worker("meridian-probes", 2 * len(self))
        self.ranking = Ranking(self._settings.endpoints, self._region, self._start_probe)

    def prefer(self, region: str) -> None:
        """Sets the region of the program, unless it has one."""
        self.ranking.region = self._region = self._region or region

    def close(self) -> None:
        """Ends all connections, and the requests that use them."""
        self._closed.set()
        self._probes.close()
        for admission in (self._calls, self._renewals, self._reserved_calls):
            admission.close()
        self.pool.close()
        self._probes.join(time.monotonic() + _PROBE_END_SECONDS)

    def __len__(self) -> int:
        return len(self._settings.endpoints)

    def addresses(self) -> str:
        return ", ".join(str(endpoint) for endpoint in self._settings.endpoints)

    def choose(self, *, is_urgent: bool = False) -> Endpoint:
        """The member to ask. If all want a pause, raises the refusal with the remaining time in ``retry_after``."""
        now = time.monotonic()
        for endpoint in self.ranking.ordered():
            if is_urgent or endpoint not in self._refusals or self._refusals[endpoint][0] <= now:
                return endpoint
        until, error = min(list(self._refusals.values()), key=lambda refusal: refusal[0])
        error = copy.copy(error)
        error.retry_after = until - now
        raise error

    def leave(self, endpoint: Endpoint) -> None:
        """Uses other members for some time."""
        self.ranking.fail(endpoint)

    def _start_probe(self, endpoint: Endpoint) -> None:
        self._probes.submit(object(), lambda: self._probe(endpoint))

    def _probe(self, endpoint: Endpoint) -> None:
        answer = None
        try:
            answer = complete(self._send(endpoint, _PROBE, None, PROBE_SECONDS))
        except (*BROKEN, MeridianError) as error:
            log.debug("%s does not answer a probe: %s", endpoint, error)
        finally:
            self.ranking.record(endpoint, answer)

        # The connection to the best member saves the next request its handshakes.
        self.ranking.settle(PROBE_SECONDS)
        if self.ranking.ordered()[0] != endpoint:
            self.pool.close_idle(endpoint)

    def answer_seconds(self, failures: int) -> float:
        """How long to wait for one member after this number of failures."""
        first = _ANSWER_SECONDS if len(self) > 1 else _ONLY_ANSWER_SECONDS
        return first * (1 << min(failures // len(self), 2))

    def request(self, request: Request, timeout: float) -> Answer:
        """Waits for the call's turn, and sends it until a member answers. Raises the member's error, or `Unavailable`."""
        admission = self._admission(request)
        queued = admission.enter(timeout)
        try:
            return complete(self._repeat(request, timeout, queued))
        finally:
            admission.leave(is_task=False)

    async def request_async(self, request: Request, timeout: float) -> Answer:
        """The awaitable form of `request`."""
        if isinstance(asyncio.get_running_loop(), BaseProactorEventLoop):
            # The default loop of Windows cannot wait until a socket is ready.
            return await in_thread(lambda: self.request(request, timeout))

        admission = self._admission(request)
        queued = await admission.enter_async(timeout)
        try:
            return await complete_async(self._repeat(request, timeout, queued))
        finally:
            admission.leave(is_task=True)

    def _admission(self, request: Request) -> Admission:
        if not request.is_reserved:
            return self._calls
        return self._renewals if request.is_urgent else self._reserved_calls

    def _repeat(self, request: Request, timeout: float, queued: float) -> Steps[Answer]:
        deadline = time.monotonic() + timeout - queued
        pauses, attempts, failures, failed_seconds = Pauses(), 0, 0, 0.0
        last: MeridianError | None = None
        has_new_token = was_cut_short = False
        while (left := deadline - time.monotonic()) > 0:
            if not self.ranking.is_settled():
                yield from step(self.ranking.settle, self.ranking.settle_async, left / 2)
                left = deadline - time.monotonic()
            if self._closed.is_set():
                raise closed()
            try:
                endpoint = self.choose(is_urgent=request.is_urgent)
            except Unavailable as refusal:
                last = refusal
                if request.is_hasty or refusal.retry_after >= left:
                    break
                yield from self._pause(min(requested_pause(refusal), (refusal.retry_after + left) / 2))
                continue

            is_retry = attempts > 0 and not request.is_reserved
            if is_retry and not self._retries.try_take():
                yield from self._pause(min(_POLL_SECONDS * random.uniform(0.5, 1.5), left))
                continue
            if attempts == 0:
                self._retries.note_first_attempt()
            attempts += 1

            # A member gets the time that it would have had without the queue, as far as the deadline allows.
            fair = self._attempt_seconds(request, failures, left + queued)
            seconds = min(fair, max(left, 0.05))
            began = time.monotonic()
            try:
                answer = yield from self._attempt(endpoint, request, seconds, fair, is_retry)
            except TimeoutError:
                was_cut_short = True
                break
            except Unavailable as error:
                last, failed_seconds = error, time.monotonic() - began
                self._admission(request).trouble = str(error)
            except MeridianError as error:
                if error.status != 401 or has_new_token:
                    raise
                # The file with the token may have been replaced since it was read.
                has_new_token = True
                continue
            else:
                self._balancer.note_answer(failed_seconds, time.monotonic() - began)
                return answer

            log.debug("%s %s failed: %s", request.method, request.path.partition("?")[0], last)
            if last.status == 429 and last.retry_after and not request.is_urgent:
                continue
            failures += 1
            if failures % len(self) == 0:
                if request.is_hasty:
                    break
                yield from self._pause(min(pauses.next(), deadline - time.monotonic()))

        if last is None and queued:
            raise self._expired(request, deadline - timeout, queued, was_sent=attempts > 0)
        last = last or Unavailable("there was no time to ask", code="UNAVAILABLE")
        # An attempt that the deadline has cut short may have been applied, too.
        raise self._final_error(request, timeout, last, failures + was_cut_short)

    def _attempt_seconds(self, request: Request, failures: int, left: float) -> float:
        """Leaves time to ask another member, also if the caller has little of it."""
        # The only endpoint gets shorter attempts first, as long as a full one can still follow.
        if len(self) == 1 and not request.is_hasty:
            is_renewal = request.attempt_seconds_min > 0
            spare = left - (1.5 * request.attempt_seconds_min if is_renewal else _ONLY_ANSWER_SECONDS)
            if short := self._balancer.short_attempt_seconds(failures, spare, is_renewal=is_renewal):
                return short
            if not is_renewal and failures == 0 and spare >= _ANSWER_SECONDS:
                return _ANSWER_SECONDS

        share = left / 2 if len(self) > 1 and left >= _SHORTEST_ATTEMPT_SECONDS else max(left, 0.05)
        seconds = min(share, self.answer_seconds(failures))
        if request.attempt_seconds_min:
            seconds = max(seconds, left / 2, min(left, request.attempt_seconds_min))
        return seconds

    def _pause(self, seconds: float) -> Steps[object]:
        return step(self._closed.wait, self._pause_async, max(seconds, 0.0))

    async def _pause_async(self, seconds: float) -> object:
        deadline = time.monotonic() + seconds
        while not self._closed.is_set() and (left := deadline - time.monotonic()) > 0:
            await asyncio.sleep(min(left, _POLL_SECONDS))
        return None

    def _expired(self, request: Request, arrived: float, queued: float, *, was_sent: bool) -> Unavailable:
        problem = f"the call waited {queued:.3g} s for its turn, and then had too little time"
        error = self._admission(request).expired(problem, arrived)
        if request.is_write and was_sent:
            # Callers may repeat a write after `CLIENT_OVERLOADED`.
            return OutcomeUnknown(f"{_UNKNOWN}: {error}", code="UNAVAILABLE")
        return error

    def _final_error(self, request: Request, timeout: float, last: MeridianError, failures: int) -> MeridianError:
        is_refusal = last.status == 429 or (last.status == 503 and last.retry_after > 0)
        if is_refusal and not (request.is_write and failures):
            return last
        self.is_away = self.is_away or not request.is_hasty
        within = "" if request.is_hasty else f" within {timeout:.3g} s"
        message = f"no member answered{within} at {self.addresses()}: {last}"
        if request.is_write:
            return OutcomeUnknown(f"{_UNKNOWN}: {message}", code="UNAVAILABLE")
        return Unavailable(message, code="UNAVAILABLE")

    def _attempt(
        self, endpoint: Endpoint, request: Request, seconds: float, fair: float, is_retry: bool
    ) -> Steps[Answer]:
        """Raises `TimeoutError` only if the queue has shortened the time, which is no failure of the member."""
        self.ranking.use(endpoint)
        began = time.monotonic()
        try:
            answer = yield from self._send(endpoint, request, request.content(), seconds)
        except BROKEN as broken:
            if isinstance(broken, TimeoutError):
                # Behind a long queue all attempts are short. Together they still reveal a frozen member.
                silence = time.monotonic() - self._silent_since.setdefault(endpoint, began)
                if seconds < fair and silence < fair:
                    raise
            self.leave(endpoint)
            if len(self) > 1:
                # Without heartbeats, a stream would notice much later that its member is gone.
                self.pool.end_unmonitored(endpoint)
            raise Unavailable(f"{endpoint}: {type(broken).__name__}: {broken}", code="UNAVAILABLE") from None

        self._silent_since.pop(endpoint, None)
        is_meridians = answer.is_meridians(request.expects)
        if is_meridians and answer.status < 500 and answer.status != 429:
            self._admission(request).note_answer()
            if is_retry:
                self._retries.note_successful_retry()
        self.check(endpoint, answer, is_meridians, request.accept)
        return answer

    def check(self, endpoint: Endpoint, answer: Answer, is_meridians: bool, accept: tuple[int, ...] = ()) -> None:
        """Raises the error of an answer. After `Unavailable`, another member is used."""
        error: MeridianError | None = None
        if not is_meridians:
            problem = f"{endpoint}: the answer with the status {answer.status} is not from Meridian"
            error = Unavailable(problem, code="UNAVAILABLE")
        elif problem := self._check_cluster(answer):
            error = Unavailable(f"{endpoint}: {problem}", code="UNAVAILABLE")
        elif answer.status // 100 != 2 and answer.status not in accept:
            error = self.explained(error_of_answer(answer.status, answer.fields(), answer.headers))
        if answer.is_from_cut_off_member() or (error is not None and error.code == CUT_OFF):
            self.ranking.note_stale(endpoint)
        if isinstance(error, Unavailable):
            self._note_refusal(endpoint, answer, error)
        else:
            self.is_away = False
            self.tenancy.note(answer.headers)
        if error is not None:
            raise error

    def _note_refusal(self, endpoint: Endpoint, answer: Answer, error: MeridianError) -> None:
        seconds = answer.headers.get("retry-after", "")
        # A member that is cut off refuses what needs a leader, and still serves the rest.
        is_busy = answer.status == 429 or (answer.status == 503 and not self.ranking.is_cut_off(endpoint))
        if is_busy and seconds.isdecimal():
            error.retry_after = min(float(seconds), _RETRY_AFTER_SECONDS_MAX)
            # A rate limit is that of the tenant, which another member would enforce, too.
            refusing = self._settings.endpoints if error.status == 429 else [endpoint]
            self._refusals.update(dict.fromkeys(refusing, (time.monotonic() + error.retry_after, copy.copy(error))))

        if error.status == 429 and error.retry_after:
            self.ranking.pass_over(endpoint)
        else:
            self.ranking.fail(endpoint, error.retry_after)

    def explained(self, error: MeridianError) -> MeridianError:
        """Names the token that was rejected. An agent has named its own."""
        file = self._settings.token_file
        if error.status == 401 and error.code != "AGENT_CREDENTIAL" and (file or self._settings.token):
            token = f"the token in {file}" if file else "the token"
            causes = "it may have expired, been revoked, or be unknown after a restore of the cluster"
            if error.code == "USER_NAME_EMPTY":
                causes = "it is empty"
            error.args = (f"{token} was rejected; {causes} ({error})",)
        return error

    def _send(self, endpoint: Endpoint, request: Request, content: bytes | None, seconds: float) -> Steps[Answer]:
        path = endpoint.prefix + request.path
        message = encode_request(request.method, path, endpoint.authority, self.headers(request), content)
        response, sent_at = yield from self.pool.exchange(endpoint, message, seconds, is_reserved=request.is_reserved)
        return Answer(response.status, response.headers, response.body, sent_at)

    def headers(self, request: Request) -> dict[str, str]:
        headers = {"Accept": "application/json"}
        if request.body is not None:
            headers["Content-Type"] = "application/json"
        if token := self._settings.current_token():
            headers["Authorization"] = f"Bearer {token}"
        if self._settings.tenant:
            headers["Meridian-Tenant"] = self._settings.tenant
        epoch, cluster = self._cluster
        if epoch:
            headers["Meridian-Epoch"] = str(epoch)
            if time.monotonic() - self._answered < _CLUSTER_SILENCE_SECONDS:
                headers["Meridian-Cluster"] = f"{cluster:x}"
        return headers | dict(request.headers)

    def is_replaced(self, cluster: tuple[int, int]) -> bool:
        """Whether the client has left the cluster of an answer. Clusters that were never restored are not distinguished."""
        known = self._cluster
        return bool(known[0]) and cluster != known

    def _check_cluster(self, answer: Answer) -> str:
        """The problem of an answer from an earlier epoch of the cluster; empty for other answers."""
        found = cluster_of(answer.headers)
        if found is None:
            return ""
        now = time.monotonic()
        with self._lock:
            known = self._cluster
            is_silent = now - self._answered >= _CLUSTER_SILENCE_SECONDS
            if found[0] > known[0] or (found[0] == known[0] and (found == known or is_silent or not known[0])):
                if self._has_answered and found[0] > known[0]:
                    log.warning("the cluster was restored or recovered; live values follow it")
                self._has_answered = True
                self._cluster = found
                self._answered = now
                self.cluster_id = found[1] or self.cluster_id
                return ""
        return (
            f"the member belongs to cluster {found[1]:x} of the earlier epoch {found[0]}; the current one is {known[0]}"
        )


def cluster_of(headers: Mapping[str, str]) -> tuple[int, int] | None:
    """Epoch and id of the cluster that has answered. None for an agent that has not reached a member yet."""
    try:
        return int(headers.get("meridian-epoch") or 0), int(headers["meridian-cluster"], 16)
    except KeyError, ValueError:
        return None


def headers_of(response: http.client.HTTPResponse) -> dict[str, str]:
    return {name.lower(): value for name, value in response.getheaders()}
