"""Connections to an endpoint: direct, through a proxy, or over a Unix socket."""

import _socket
import base64
import contextlib
import http.client
import ipaddress
import os
import re
import socket
import ssl
import threading
import urllib.request
from urllib.parse import SplitResult, unquote, urlsplit

from .awaiting import until_ready
from .http1 import Response, ResponseParser
from .settings import Endpoint, Settings

# What can go wrong with a connection. `AttributeError` and `ValueError` occur when another thread closes it during a read.
BROKEN = (OSError, http.client.HTTPException, AttributeError, ValueError)
_READ_BYTES = 1 << 16


class Connection:
    """An HTTP connection that other threads and forked processes can end."""

    def __init__(self, endpoint: Endpoint, settings: Settings) -> None:
        self.endpoint = endpoint
        self.has_answered = False
        self._http = _http_connection(endpoint, settings)
        # `http.client` forgets its socket while a response that ends with the connection is still being read.
        self._socket: socket.socket | None = None
        # A socket of gevent or eventlet works only in the system's thread that has created it.
        self._thread = None if socket.socket.__module__ == "socket" else threading.get_native_id()

    def is_usable_here(self) -> bool:
        return self._thread is None or self._thread == threading.get_native_id()

    def connect(self, seconds: float) -> None:
        self._http.timeout = seconds
        if self.endpoint.socket_path:
            self._http.sock = socket.socket(socket.AF_UNIX)
            self._http.sock.settimeout(seconds)
            self._http.sock.connect(self.endpoint.socket_path)
        else:
            self._http.connect()
        self._socket = self._http.sock

    def set_timeout(self, seconds: float) -> None:
        """Limits the time of each read and write."""
        if self._socket is not None and self._socket.gettimeout() != seconds:
            self._socket.settimeout(seconds)

    def exchange(self, message: bytes, seconds: float) -> Response:
        """Sends a request and reads its response. The time limits each read and write."""
        assert self._socket is not None
        self.set_timeout(seconds)
        self._socket.sendall(message)

        parser = ResponseParser()
        while (response := parser.feed(self._socket.recv(_READ_BYTES))) is None:
            pass
        return response

    async def exchange_async(self, message: bytes, seconds: float) -> Response:
        """The awaitable form of `exchange`."""
        assert self._socket is not None
        self.set_timeout(0.0)
        descriptor, unsent = self._socket.fileno(), memoryview(message)
        while unsent:
            try:
                unsent = unsent[self._socket.send(unsent) :]
            except (BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError) as need:
                await until_ready(descriptor, seconds, to_write=not isinstance(need, ssl.SSLWantReadError))

        parser, to_write = ResponseParser(), False
        while True:
            await until_ready(descriptor, seconds, to_write=to_write)
            try:
                # TLS can hold data that the socket no longer announces, so read until nothing is left.
                while (response := parser.feed(self._socket.recv(_READ_BYTES))) is None:
                    pass
                return response
            except (BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError) as need:
                to_write = isinstance(need, ssl.SSLWantWriteError)

    def send(self, method: str, path: str, body: bytes | None, headers: dict[str, str]) -> http.client.HTTPResponse:
        """Sends the request of a stream, and waits for the headers of the response."""
        self._http.request(method, self.endpoint.prefix + path, body, headers)
        return self._http.getresponse()

    def close(self) -> None:
        self._http.close()

    def interrupt(self) -> None:
        """Wakes the thread that reads, unlike `close`."""
        if (found := self._socket or self._http.sock) is not None:
            # Below TLS, which the reader still uses, and below the wrappers of gevent and eventlet.
            with contextlib.suppress(*BROKEN):
                plain = _socket.socket(fileno=found.fileno())
                try:
                    plain.shutdown(socket.SHUT_RDWR)
                finally:
                    plain.detach()

    def abandon(self) -> None:
        """Closes only this process's copy of the socket, without sending anything."""
        # `close` waits for the readers of the socket, which are threads that do not exist in a forked process.
        if (found := self._socket or self._http.sock) is not None and (number := found.detach()) >= 0:
            with contextlib.suppress(OSError):
                os.close(number)


def _http_connection(endpoint: Endpoint, settings: Settings) -> http.client.HTTPConnection:
    if not endpoint.is_tls:
        # Addresses without TLS are agents and members on the own network.
        return http.client.HTTPConnection(endpoint.host, endpoint.port)
    proxy = proxy_of(endpoint)
    if proxy is None or not proxy.hostname:
        return http.client.HTTPSConnection(endpoint.host, endpoint.port, context=settings.tls())
    connection = http.client.HTTPSConnection(proxy.hostname, proxy.port or 80, context=settings.tls())
    login = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}".encode()
    headers = {"Proxy-Authorization": f"Basic {base64.b64encode(login).decode()}"} if proxy.username else {}
    connection.set_tunnel(endpoint.host, endpoint.port, headers)
    return connection


def proxy_of(endpoint: Endpoint) -> SplitResult | None:
    """The proxy in ``HTTPS_PROXY``, unless the endpoint is on this host or in ``NO_PROXY``."""
    proxies = urllib.request.getproxies()
    text = proxies.get("https")
    exceptions = ["localhost", "127.0.0.0/8", "::1", *proxies.get("no", "").lower().replace(",", " ").split()]
    if not text or any(_covers(exception, endpoint) for exception in exceptions):
        return None
    return urlsplit(text if "://" in text else f"http://{text}")


def _covers(exception: str, endpoint: Endpoint) -> bool:
    """Whether an entry of ``NO_PROXY`` applies: ``*``, a name with its subdomains, an address or a range, with an optional port."""
    if with_port := re.fullmatch(r"(\[.*\]|[^:]*):([0-9]+)", exception):
        if int(with_port[2]) != endpoint.port:
            return False
        exception = with_port[1]
    if exception == "*":
        return True
    try:
        address = ipaddress.ip_address(endpoint.host)
    except ValueError:
        name = exception.removeprefix("*").strip(".")
        return bool(name) and f".{endpoint.host.rstrip('.')}".endswith(f".{name}")
    try:
        return address in ipaddress.ip_network(exception.strip("[]"), strict=False)
    except ValueError:
        return False
