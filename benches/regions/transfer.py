"""Times a transfer to the distant region, in the same way for learners and for plain TCP."""

import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import network
from adapter import eventually
from continents import FAR
from pair import LEARNER, VOTER

# More than the handshakes of a joining member, and less than three round trips of slow start.
_BEGUN_BYTES = 64_000
# Of IP and TCP, with timestamps.
_HEADER_BYTES = 52
_LIMIT_SECONDS = 300
_RECEIVE = """
import socket
server = socket.create_server(("", 21500))
print(flush=True)
connection, _ = server.accept()
while connection.recv(1 << 20): pass
"""
_SEND = "import socket, sys; socket.create_connection((sys.argv[1], 21500)).sendall(bytes(int(sys.argv[2])))"


@dataclass(frozen=True)
class Transfer:
    seconds: float
    """From the first data until the receiver has, and serves, all of it."""
    total_seconds: float
    """With the start of the process and its handshakes."""
    carried_bytes: int


class Meter:
    """Reads the counters of the link, through a process in the distant region."""

    def __init__(self) -> None:
        self._process = subprocess.Popen([*network.at(FAR), "sh", "-c", "echo; exec sleep inf"], stdout=subprocess.PIPE)
        _wait_for_line(self._process)

    def measure(self, start: Callable[[], object], is_done: Callable[[], bool]) -> Transfer:
        def wait_for_end() -> float:
            eventually(_LIMIT_SECONDS, "the transfer ends", is_done)
            return time.monotonic()

        before = self._carried_bytes()
        start()
        started = time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            end = pool.submit(wait_for_end)
            while self._carried_bytes() < before + _BEGUN_BYTES and not end.done():
                time.sleep(0.005)
            begun = started if end.done() else time.monotonic()
        return Transfer(end.result() - begun, end.result() - started, self._carried_bytes() - before)

    def plain_tcp(self, size: int) -> Transfer:
        """One new connection from the voter's host to the learner's."""
        receiver = subprocess.Popen([*network.at(LEARNER), sys.executable, "-c", _RECEIVE], stdout=subprocess.PIPE)
        _wait_for_line(receiver)
        send = [*network.at(VOTER), sys.executable, "-c", _SEND, f"{LEARNER}.test", str(size)]
        return self.measure(lambda: subprocess.Popen(send), lambda: receiver.poll() == 0)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def _carried_bytes(self) -> int:
        devices = Path(f"/proc/{self._process.pid}/net/dev").read_text().splitlines()
        size, packets, *_ = next(line for line in devices if line.strip().startswith("tun")).split(":")[1].split()
        return int(size) - _HEADER_BYTES * int(packets)


def _wait_for_line(process: "subprocess.Popen[bytes]") -> None:
    assert process.stdout is not None
    process.stdout.readline()
