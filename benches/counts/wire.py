"""Clients that send each request with one write. With a library, the number of the member's reads would vary."""

import http.client
import json
import socket

PATIENCE_SECONDS = 600

_DATA, _HEADERS, _SETTINGS, _WINDOW_UPDATE = 0, 1, 4, 8
_END_STREAM, _ACK, _END_HEADERS = 1, 1, 4
_WINDOW = (1 << 30).to_bytes(4)


def _connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS)


def request(port: int, method: str, path: str, content: object = None) -> http.client.HTTPResponse:
    """Sends a request of HTTP/1.1 on a new connection. Fails unless it succeeds."""
    body = "" if content is None else json.dumps(content)
    head = f"{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
    with _connect(port) as connection:
        connection.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode())
        response = http.client.HTTPResponse(connection)
    response.begin()
    if response.status != 200:
        raise OSError(f"{method} {path}: {response.status} {response.read().decode()}")
    return response


def field(number: int, value: bytes) -> bytes:
    """A field of a protobuf message with bytes, a text or another message of up to 16 KB."""
    high, low = divmod(len(value), 128)
    return bytes([number << 3 | 2, *([low | 128, high] if high else [low])]) + value


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


class Grpc:
    """A connection with one call at a time."""

    def __init__(self, port: int) -> None:
        self._socket = _connect(port)
        self._received = self._socket.makefile("rb")
        self._stream = -1
        windows = _frame(_SETTINGS, 0, 0, b"\0\4" + _WINDOW) + _frame(_WINDOW_UPDATE, 0, 0, _WINDOW)
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + windows)

    def call(self, path: str, message: bytes, *, is_stream: bool = False) -> bytes:
        """Begins a call, and returns its first message."""
        self._stream += 2
        headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "127.0.0.1"}
        headers["content-type"] = "application/grpc"
        # Literals without indexing (RFC 7541, section 6.2.2).
        block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items())
        data = _frame(_DATA, 0 if is_stream else _END_STREAM, self._stream, len(message).to_bytes(5) + message)
        self._socket.sendall(_frame(_HEADERS, _END_HEADERS, self._stream, block.encode()) + data)
        return self.receive()

    def receive(self) -> bytes:
        """The next message of the last call."""
        data = b""
        while len(data) < 5 + int.from_bytes(data[1:5]):
            head = self._received.read(9)
            if not head:
                raise OSError("the member has closed the connection")
            payload = self._received.read(int.from_bytes(head[:3]))
            kind, flags, stream = head[3], head[4], int.from_bytes(head[5:])
            if kind == _DATA:
                data += payload
            elif kind == _SETTINGS and not flags & _ACK:
                self._socket.sendall(_frame(_SETTINGS, _ACK, 0, b""))
            elif stream == self._stream and flags & _END_STREAM:
                raise OSError("the member has rejected a call")
        return data[5:]
