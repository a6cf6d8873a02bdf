"""Requests and responses of HTTP/1.1 as bytes (RFC 9112), without I/O.

`http.client` can only block, and needs more processor time than all other parts of a call together.
"""

import re
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from http.client import HTTPException

_HEAD_BYTES_MAX = 256 << 10
_STATUS = re.compile(r"HTTP/1\.([01]) ([0-9]{3})(?: |$)")


def encode_request(method: str, path: str, host: str, headers: Mapping[str, str], content: bytes | None) -> bytes:
    lines = [f"{method} {path} HTTP/1.1", f"Host: {host}", "Accept-Encoding: identity"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if method != "GET" or content is not None:
        lines.append(f"Content-Length: {len(content or b'')}")

    head = "\r\n".join(lines)
    breaks = len(lines) - 1
    if " " in path or head.count("\n") != breaks or head.count("\r") != breaks:
        # Without the text, which contains the token.
        raise ValueError("the path has a space, or the path or a header has a line break")
    return b"%s\r\n\r\n%s" % (head.encode("latin-1"), content or b"")


@dataclass(slots=True)
class Response:
    """Names of headers are in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes
    keeps_connection: bool


class ResponseParser:
    """Parses one response from the parts in which it arrives."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._has_ended = False
        self._parsing = self._response()

    def feed(self, part: bytes) -> Response | None:
        """Returns the response once it is complete. An empty part is the end of the connection."""
        self._buffer += part
        self._has_ended = not part
        try:
            next(self._parsing)
        except StopIteration as end:
            response: Response = end.value
            return response
        if self._has_ended:
            raise ConnectionResetError("the connection was closed before the answer was complete")
        return None

    def _response(self) -> Generator[None, None, Response]:
        status = 100
        while status < 200:
            first, *lines = (yield from self._until(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            if (found := _STATUS.match(first)) is None:
                raise HTTPException("the answer is not HTTP/1.1")
            is_old, status = found[1] == "0", int(found[2])

        headers = {}
        for line in lines:
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()

        body = b"" if status in (204, 304) else (yield from self._body(headers))
        will_close = is_old or "close" in headers.get("connection", "").lower()
        # Surplus bytes would be taken for the next response.
        return Response(status, headers, body, not (will_close or self._has_ended or self._buffer))

    def _body(self, headers: Mapping[str, str]) -> Generator[None, None, bytes]:
        if headers.get("transfer-encoding", "").lower() == "chunked":
            return (yield from self._chunks())
        if "content-length" in headers:
            return (yield from self._take(_size(headers["content-length"], 10)))
        while not self._has_ended:
            yield
        return bytes(self._buffer)

    def _chunks(self) -> Generator[None, None, bytes]:
        chunks = []
        while size := _size((yield from self._until(b"\r\n")).partition(b";")[0].decode("latin-1"), 16):
            chunks.append((yield from self._take(size)))
            if (yield from self._until(b"\r\n")):
                raise HTTPException("a chunk of the answer is longer than its size")

        # Trailers end with an empty line.
        while (yield from self._until(b"\r\n")):
            pass
        return b"".join(chunks)

    def _until(self, separator: bytes) -> Generator[None, None, bytearray]:
        while (end := self._buffer.find(separator)) < 0:
            if len(self._buffer) > _HEAD_BYTES_MAX:
                raise HTTPException(f"the headers of the answer have more than {_HEAD_BYTES_MAX} bytes")
            yield
        text = self._buffer[:end]
        del self._buffer[: end + len(separator)]
        return text

    def _take(self, size: int) -> Generator[None, None, bytes]:
        while len(self._buffer) < size:
            yield
        taken = bytes(memoryview(self._buffer)[:size])
        del self._buffer[:size]
        return taken


def _size(text: str, base: int) -> int:
    try:
        if (size := int(text, base)) >= 0:
            return size
    except ValueError:
        pass
    raise HTTPException("the answer has an invalid length")
