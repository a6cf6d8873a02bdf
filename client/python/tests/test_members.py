"""Requests to a member that is busy."""

import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import patch

import meridian_config as meridian


class Busy(BaseHTTPRequestHandler):
    """Refuses two of three requests."""

    requests = 0

    def do_GET(self) -> None:
        Busy.requests += 1
        self.send_response(429 if Busy.requests % 3 else 200)
        self.send_header("Retry-After", "20")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Refusals(unittest.TestCase):
    def test_a_request_waits_as_it_is_told_or_fails_at_once(self) -> None:
        server = HTTPServer(("127.0.0.1", 0), Busy)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        client = meridian.Client(endpoints=[f"http://127.0.0.1:{server.server_port}"], instance="-")
        self.addCleanup(client.close)
        pauses: list[float] = []
        own_thread, sleep = threading.current_thread(), time.sleep

        def pause(seconds: float) -> None:
            # Clients of other tests may still run.
            if threading.current_thread() is own_thread:
                pauses.append(seconds)
            else:
                sleep(seconds)

        with patch("time.sleep", pause):
            with self.assertRaises(meridian.Unavailable) as refused:
                client._members.request("GET", "/", timeout=15)
            self.assertEqual((refused.exception.status, Busy.requests, pauses), (429, 1, []))
            self.assertEqual(client._members.request("GET", "/", timeout=60).status, 200)
            self.assertEqual(len(pauses), 1)
            self.assertTrue(20 <= pauses[0] <= 30)
