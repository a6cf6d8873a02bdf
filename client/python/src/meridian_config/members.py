"""Requests to the members of a cluster, or to an agent.

All requests and streams of a client use the same member, chosen at random. After a failure, the next one is used. Members of an earlier
epoch, which a restored cluster has replaced, count as failed.
"""

import base64
import contextlib
import http.client
import json
import logging
import os
import random
import socket as sockets
import threading
import time
import urllib.request
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import SplitResult, unquote, urlsplit

from .errors import MeridianError, Unavailable, error_of_answer
from .settings import Endpoint, Settings

log = logging.getLogger("meridian")

_CONNECT_SECONDS = 2.0
# Members send a heartbeat every 15 seconds.
_SILENCE_SECONDS = 45.0
_FIRST_ANSWER_SECONDS = 5.0
# Less time is not divided between members.
_SHORTEST_ATTEMPT_SECONDS = 0.5
_IDLE_MAX = 4
# How long the known cluster must be silent before another one of the same epoch replaces it.
_CLUSTER_SILENCE_SECONDS = 30.0
_EVENT_BYTES_MAX = 256 << 20
_OTHER_MEMBER = (429, 502, 503, 504)
# What can go wrong with a connection. `AttributeError` and `ValueError` occur when another thread closes it during a read.
_BROKEN = (OSError, http.client.HTTPException, AttributeError, ValueError)


@dataclass(frozen=True)
class Answer:
    """The answer to a request. Names of headers are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    def json(self) -> dict[str, Any]:
        """The object in the body. Raises `MeridianError` if there is none, for example because a proxy answered."""
        found = _json(self.body)
        if not isinstance(found, dict):
            raise MeridianError("the answer is not from Meridian", code="INVALID_ANSWER", status=self.status)
        return found


@dataclass(frozen=True)
class Event:
    """A server-sent event. Heartbeats have no name."""

    name: str
    data: str
    id: str = ""


class Pauses:
    """Pauses between attempts: up to 25 ms, doubled up to 2 s, random."""

    def __init__(self) -> None:
        self._limit = 0.025

    def next(self) -> float:
        limit, self._limit = self._limit, min(self._limit * 2, 2.0)
        return random.uniform(limit / 4, limit)


def requested_pause(error: MeridianError) -> float:
    """The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together."""
    return error.retry_after * random.uniform(1.0, 1.5)


class Members:
    """Sends requests to one member after another until one answers."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._endpoints = random.sample(settings.endpoints, len(settings.endpoints))
        self._used = 0
        self._cluster = (0, 0)
        self._has_answered = False
        self._answered = time.monotonic()
        self.cluster_id = 0
        # Whether the last request found no member. Then documents are opened from the cache without waiting again.
        self.is_away = False
        self.reset()

    def reset(self) -> None:
        """Forgets all connections without using them, for the child process after a fork."""
        self._lock = threading.Lock()
        self._idle: list[tuple[Endpoint, http.client.HTTPConnection]] = []

    def close(self) -> None:
        """Closes the connections that are not in use."""
        with self._lock:
            idle, self._idle = self._idle, []
        for _, connection in idle:
            connection.close()

    def __len__(self) -> int:
        return len(self._endpoints)

    def endpoint(self) -> Endpoint:
        """The member that is used now."""
        return self._endpoints[self._used % len(self._endpoints)]

    def leave(self, endpoint: Endpoint) -> None:
        """Uses another member from now on."""
        with self._lock:
            if self.endpoint() == endpoint:
                self._used += 1

    def addresses(self) -> str:
        return ", ".join(str(endpoint) for endpoint in self._settings.endpoints)

    def request(
        self, method: str, path: str, body: object = None, *, timeout: float, accept: tuple[int, ...] = ()
    ) -> Answer:
        """Sends a request until a member answers. Raises an error for other statuses than 2xx and those in ``accept``."""
        deadline = time.monotonic() + timeout
        content = None if body is None else json.dumps(body).encode()
        pauses = Pauses()
        attempts = 0
        problem = "no member answered"
        has_new_token = False
        while time.monotonic() < deadline:
            endpoint = self.endpoint()
            attempts += 1
            try:
                answer = self._send(endpoint, method, path, content, deadline)
                if answer.status // 100 == 2 or answer.status in accept:
                    self.is_away = False
                    return answer
                error = error_of_answer(answer.status, _json(answer.body), answer.headers.get("retry-after", ""))
                if answer.status == 401 and not has_new_token:
                    # The file with the token may have been replaced since it was read.
                    has_new_token = True
                    continue
                if answer.status not in _OTHER_MEMBER:
                    self.is_away = False
                    raise error
                if pause := requested_pause(error):
                    self.leave(endpoint)
                    if time.monotonic() + pause >= deadline:
                        raise error
                    time.sleep(pause)
                    continue
                problem = str(error)
            except _BROKEN as broken:
                problem = f"{type(broken).__name__}: {broken}"
            log.debug("%s %s at %s failed: %s", method, path.partition("?")[0], endpoint, problem)
            self.leave(endpoint)
            if attempts % len(self) == 0:
                time.sleep(max(0.0, min(pauses.next(), deadline - time.monotonic())))
        self.is_away = True
        raise Unavailable(
            f"no member answered within {timeout:g} s at {self.addresses()}: {problem}", code="UNAVAILABLE"
        )

    def _send(self, endpoint: Endpoint, method: str, path: str, body: bytes | None, deadline: float) -> Answer:
        connection = self._take(endpoint)
        if connection is not None:
            try:
                return self._exchange(endpoint, connection, method, path, body, deadline)
            except TimeoutError:
                connection.close()
                # The others to the same host would not answer either.
                self.close()
                raise
            except _BROKEN:
                # The member has closed the idle connection.
                connection.close()
        connection = connect(endpoint, self._settings, min(self._attempt_seconds(deadline), _CONNECT_SECONDS))
        try:
            return self._exchange(endpoint, connection, method, path, body, deadline)
        except BaseException:
            connection.close()
            raise

    def _attempt_seconds(self, deadline: float) -> float:
        """How long to wait for one member. Leaves time to ask another one, also if the caller has little of it."""
        left = _left(deadline)
        is_divided = len(self) > 1 and left >= _SHORTEST_ATTEMPT_SECONDS
        return min(left / 2 if is_divided else left, _FIRST_ANSWER_SECONDS)

    def _take(self, endpoint: Endpoint) -> http.client.HTTPConnection | None:
        with self._lock:
            for index, (found, connection) in enumerate(self._idle):
                if found == endpoint:
                    del self._idle[index]
                    return connection
        return None

    def _exchange(
        self,
        endpoint: Endpoint,
        connection: http.client.HTTPConnection,
        method: str,
        path: str,
        body: bytes | None,
        deadline: float,
    ) -> Answer:
        if connection.sock is not None:
            connection.sock.settimeout(self._attempt_seconds(deadline))
        connection.request(method, path, body, self._headers(body is not None))
        response = connection.getresponse()
        answer = Answer(response.status, _lower(response), response.read())
        self.check_cluster(answer.headers)
        with self._lock:
            if not response.will_close and len(self._idle) < _IDLE_MAX:
                self._idle.append((endpoint, connection))
                return answer
        connection.close()
        return answer

    def _headers(self, has_body: bool) -> dict[str, str]:
        headers = {"Accept": "application/json"}
        if has_body:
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
        return headers

    def cluster(self) -> tuple[int, int]:
        """Epoch and id of the cluster that the client uses. Clusters that were never restored are not distinguished."""
        return self._cluster if self._cluster[0] else (0, 0)

    def check_cluster(self, headers: Mapping[str, str]) -> None:
        """Rejects answers of members that belong to an earlier epoch of the cluster."""
        try:
            found = (int(headers.get("meridian-epoch") or 0), int(headers.get("meridian-cluster") or "0", 16))
        except ValueError:
            return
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
                return
        raise OSError(
            f"the member belongs to cluster {found[1]:x} of the earlier epoch {found[0]}; the current one is {known[0]}"
        )

    def stream(self, path: str, body: object, headers: Mapping[str, str]) -> "Stream":
        """Opens a stream of events at the current member. Raises errors of the member, and `Unavailable`."""
        endpoint = self.endpoint()
        try:
            connection = connect(endpoint, self._settings, _CONNECT_SECONDS)
        except _BROKEN as error:
            self.leave(endpoint)
            raise Unavailable(f"{endpoint}: {error}", code="UNAVAILABLE") from None
        return Stream(self, endpoint, connection, path, body, headers)


class Stream:
    """A stream of events. `close` may be called from any thread and ends a read that waits."""

    def __init__(
        self,
        members: Members,
        endpoint: Endpoint,
        connection: http.client.HTTPConnection,
        path: str,
        body: object,
        headers: Mapping[str, str],
    ) -> None:
        self._members = members
        self.endpoint = endpoint
        self._connection = connection
        self._socket = connection.sock
        self._is_closed = False
        self._request = (path, None if body is None else json.dumps(body).encode(), headers)

    def __iter__(self) -> Iterator[Event]:
        """The events. Ends when the member closes the stream; raises `Unavailable` when the connection breaks."""
        try:
            yield from self._events()
        except _BROKEN as error:
            if not self._is_closed:
                self._members.leave(self.endpoint)
            raise Unavailable(f"{self.endpoint}: {error or 'the connection was closed'}", code="UNAVAILABLE") from None
        finally:
            self._connection.close()

    def _events(self) -> Iterator[Event]:
        path, body, headers = self._request
        members = self._members
        self._socket.settimeout(_FIRST_ANSWER_SECONDS)
        every = members._headers(body is not None) | {"Accept": "text/event-stream"} | dict(headers)
        self._connection.request("GET" if body is None else "POST", path, body, every)
        response = self._connection.getresponse()
        members.check_cluster(_lower(response))
        if response.status != 200:
            error = error_of_answer(response.status, _json(response.read()), response.getheader("retry-after", ""))
            if response.status in _OTHER_MEMBER:
                members.leave(self.endpoint)
            raise error
        members.is_away = False
        cluster = members.cluster()
        self._socket.settimeout(_SILENCE_SECONDS)
        yield Event("", "")
        buffer = bytearray()
        while part := response.read1(1 << 16):
            if members.cluster() != cluster:
                # Members of the earlier cluster can still run, and send heartbeats.
                raise OSError("the client uses another cluster now")
            start = max(0, len(buffer) - 1)
            buffer += part
            while (end := buffer.find(b"\n\n", start)) >= 0:
                yield _event(buffer[:end].decode())
                del buffer[: end + 2]
                start = 0
            if len(buffer) > _EVENT_BYTES_MAX:
                raise OSError("an event is too large")

    def close(self) -> None:
        """Ends the stream."""
        self._is_closed = True
        if self._socket is not None:
            # Unlike `close`, this wakes the thread that reads. The method of the base class does the same with TLS.
            with contextlib.suppress(OSError):
                sockets.socket.shutdown(self._socket, sockets.SHUT_RDWR)

    def abandon(self) -> None:
        """Closes only this process's copy of the socket, without sending anything."""
        if self._socket is not None:
            # `close` waits for the readers of the socket, which are threads that do not exist in a forked process.
            number = self._socket.detach()
            if number >= 0:
                os.close(number)


def _event(text: str) -> Event:
    name, data, number = "", [], ""
    for line in text.split("\n"):
        field, _, value = line.partition(":")
        value = value.removeprefix(" ")
        if field == "event":
            name = value
        elif field == "data":
            data.append(value)
        elif field == "id":
            number = value
    return Event(name, "\n".join(data), number)


def _left(deadline: float) -> float:
    return max(0.05, deadline - time.monotonic())


def _lower(response: http.client.HTTPResponse) -> dict[str, str]:
    return {name.lower(): value for name, value in response.getheaders()}


def _json(body: bytes) -> object:
    try:
        return json.loads(body)
    except ValueError:
        return None


def _proxy(endpoint: Endpoint) -> SplitResult | None:
    """The proxy for an address outside of this host."""
    text = urllib.request.getproxies().get("https")
    is_local = endpoint.host in ("localhost", "::1") or endpoint.host.startswith("127.")
    if not text or is_local or urllib.request.proxy_bypass(f"{endpoint.host}:{endpoint.port}"):
        return None
    return urlsplit(text if "://" in text else f"http://{text}")


def connect(endpoint: Endpoint, settings: Settings, timeout: float) -> http.client.HTTPConnection:
    """Opens a connection, through the proxy in ``HTTPS_PROXY`` if the address is not in ``NO_PROXY``."""
    if not endpoint.is_tls:
        # Addresses without TLS are agents and members on the own network.
        connection = http.client.HTTPConnection(endpoint.host, endpoint.port, timeout=timeout)
        connection.connect()
        return connection
    proxy = _proxy(endpoint)
    if proxy is not None and proxy.hostname:
        through = (proxy.hostname, proxy.port or 80)
        connection = http.client.HTTPSConnection(*through, timeout=timeout, context=settings.tls())
        login = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}".encode()
        headers = {"Proxy-Authorization": f"Basic {base64.b64encode(login).decode()}"} if proxy.username else {}
        connection.set_tunnel(endpoint.host, endpoint.port, headers)
    else:
        connection = http.client.HTTPSConnection(endpoint.host, endpoint.port, timeout=timeout, context=settings.tls())
    connection.connect()
    return connection
