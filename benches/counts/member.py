"""A member under callgrind, and what it has counted."""

import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from wire import PATIENCE_SECONDS, request

ALLOCATORS = ("mi_malloc_aligned", "mi_zalloc_aligned", "mi_realloc_aligned")
# These depend on the order in which threads run, or are system calls only under valgrind. `syscall` is for futexes, `write` wakes the
# runtime, and `read` is the interposer's; sockets and files use other functions. Without the C library, the program only reads a clock.
UNSTEADY_CALLS = ("syscall", "read", "write", "epoll_pwait", "sched_yield", "clock_gettime", "madvise")


@dataclass
class Member:
    """A cluster of one member."""

    program: Path
    folder: Path
    port: int
    process: subprocess.Popen[bytes]
    interposer: socket.socket

    def command(self, *words: str) -> None:
        """Runs a command of the command line."""
        options = ["--endpoints", f"http://127.0.0.1:{self.port}", "--timeout", f"{PATIENCE_SECONDS}s"]
        subprocess.run([self.program, *words, *options], check=True, stdout=subprocess.DEVNULL, env={})

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                request(self.port, "GET", "/readyz")
                return
            time.sleep(0.5)
        raise SystemExit("the member has not started")

    def wait_until_idle(self) -> None:
        """Waits until all threads sleep, so that the work of one operation never joins that of the next."""
        deadline, before = time.monotonic() + PATIENCE_SECONDS, None
        while time.monotonic() < deadline:
            # A thread can end at any time.
            with contextlib.suppress(OSError):
                threads = [path.read_text() for path in Path(f"/proc/{self.process.pid}/task").glob("*/status")]
                # The texts contain the number of task switches.
                if threads == before and all("State:\tS" in thread for thread in threads):
                    return
                before = threads
            time.sleep(0.02)
        raise SystemExit("the member works although it has no requests")

    def take_counts(self) -> Counter[str]:
        """The counts since the last call. The first call begins to count, and slows down the member's clock."""
        self.interposer.sendall(b"?")
        counts = Counter({"copied bytes": int.from_bytes(self.interposer.recv(8), sys.byteorder)})
        for path in self.folder.glob("callgrind.*"):
            counts.update(_read_profile(path, self.program))
            path.replace(self.folder / "profile")
        return counts


def _read_profile(path: Path, program: Path) -> Counter[str]:
    """Reads callgrind's format. Instructions of the C library do not count, because they differ between systems."""
    counts: Counter[str] = Counter()
    is_own, function, called = False, "", ""
    lines = iter(path.read_text().splitlines())
    for line in lines:
        kind, _, value = line.partition("=")
        if kind == "ob":
            is_own = value == str(program)
        elif kind == "fn":
            function = value.partition("@")[0].lstrip("_")
        elif kind == "cfn":
            called = value
        elif kind == "calls":
            counts["allocations"] += int(value.split()[0]) if called in ALLOCATORS else 0
            # The cost of the called function, which has lines of its own.
            next(lines)
        elif line[:1].isdigit():
            _, instructions, system_calls, *_ = [*line.split(), "0", "0"]
            counts["instructions"] += int(instructions) if is_own else 0
            counts["system calls"] += 0 if is_own or function in UNSTEADY_CALLS else int(system_calls)
    return counts


@contextlib.contextmanager
def _reserved_port() -> Iterator[int]:
    """Under callgrind, a member needs many seconds until it listens. No other test may get its port meanwhile."""
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        yield int(reservation.getsockname()[1])


@contextlib.contextmanager
def start(program: Path) -> Iterator[Member]:
    """Runs a member until the block ends."""
    ours, theirs = socket.socketpair()
    with tempfile.TemporaryDirectory() as name, ours, _reserved_port() as port:
        folder = Path(name)
        library, source = folder / "interposer.so", Path(__file__).with_name("interposer.c")
        warnings = ["-Wall", "-Wextra", "-Werror"]
        subprocess.run(["cc", "-O2", "-fno-builtin", "-shared", "-fPIC", *warnings, "-o", library, source], check=True)
        callgrind = [
            *("valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", f"--callgrind-out-file={folder}/callgrind"),
            *("--instr-atstart=no", "--collect-systime=yes", "--separate-recs=1", "--fair-sched=yes"),
            *("--compress-strings=no", "--compress-pos=no"),
        ]
        server = [
            *("server", "--log-level=error", f"--data-dir={folder}/data"),
            *(f"--listen-client-urls=http://127.0.0.1:{port}", "--listen-peer-urls=http://127.0.0.1:0"),
            *("--heartbeat-interval=5000", "--election-timeout=50000"),
        ]
        environment = {
            "PATH": os.environ["PATH"],
            "LD_PRELOAD": str(library),
            "COUNTS_SOCKET": str(theirs.fileno()),
            "TOKIO_WORKER_THREADS": "1",
        }
        with theirs:
            process = subprocess.Popen([*callgrind, program, *server], env=environment, pass_fds=[theirs.fileno()])
        try:
            ours.settimeout(PATIENCE_SECONDS)
            member = Member(program, folder, port, process, ours)
            member.wait_until_ready()
            yield member
        finally:
            process.kill()
            process.wait()
