"""The bytes of requests and responses."""

import unittest
from http.client import HTTPException

from meridian_config.http1 import Response, ResponseParser, encode_request

_OK = b"HTTP/1.1 200 OK\r\n"


def parse(data: bytes, size: int) -> Response:
    """Feeds the data in parts of this size, and then ends the connection."""
    parser = ResponseParser()
    parts = [*(data[start : start + size] for start in range(0, len(data), size)), b""]
    return next(response for part in parts if (response := parser.feed(part)) is not None)


class Messages(unittest.TestCase):
    def test_each_framing_in_parts_of_any_size(self) -> None:
        cases = {
            _OK + b"Content-Length: 2\r\n\r\nab": (200, b"ab", True),
            _OK + b"Transfer-Encoding: chunked\r\n\r\n1;x=y\r\na\r\n2\r\n\r\n\r\n0\r\nT: 1\r\n\r\n": (
                200,
                b"a\r\n",
                True,
            ),
            _OK + b"\r\nuntil the end": (200, b"until the end", False),
            _OK + b"Connection: Close\r\nContent-Length: 0\r\n\r\n": (200, b"", False),
            b"HTTP/1.0 503\r\nContent-Length: 1\r\n\r\na": (503, b"a", False),
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n": (204, b"", True),
        }
        for data, expected in cases.items():
            for size in range(1, len(data) + 1):
                response = parse(data, size)
                self.assertEqual((response.status, response.body, response.keeps_connection), expected, (data, size))

    def test_surplus_bytes_end_the_connection(self) -> None:
        self.assertFalse(parse(_OK + b"Content-Length: 1\r\n\r\nab", 100).keeps_connection)

    def test_broken_responses_are_errors(self) -> None:
        chunked = _OK + b"Transfer-Encoding: chunked\r\n\r\n"
        for data in (b"", _OK, _OK + b"Content-Length: 2\r\n\r\na", chunked + b"1\r\na\r\n"):
            self.assertRaises(ConnectionResetError, parse, data, 7)
        for data in (b"SSH-2.0\r\n\r\n", _OK + b"Content-Length: -1\r\n\r\n", chunked + b"1\r\nab\r\n", bytes(1 << 20)):
            self.assertRaises(HTTPException, parse, data, 1 << 16)

    def test_a_header_cannot_add_lines(self) -> None:
        for path, value in (("/", "secret\r\nOther: 1"), ("/", "secret\n"), ("/a b", "secret")):
            with self.assertRaises(ValueError) as raised:
                encode_request("GET", path, "host", {"Name": value}, None)
            self.assertNotIn("secret", str(raised.exception))
