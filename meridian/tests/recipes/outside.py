"""HTTP for observing a recipe from outside."""

import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def get(url: str) -> str:
    """The body of a successful response."""
    with urllib.request.urlopen(url, timeout=60) as response:
        return str(response.read().decode().strip())


@contextmanager
def receiver(port: int, answer: bytes) -> Iterator[list[bytes]]:
    """Collects the bodies that are posted to a port."""
    bodies: list[bytes] = []

    class Post(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(answer)

    with ThreadingHTTPServer(("127.0.0.1", port), Post) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield bodies
        finally:
            server.shutdown()
