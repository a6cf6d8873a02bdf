"""A member under callgrind, and what it has counted."""

import contextlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "chaos/python"))

import launcher
from wire import PATIENCE_SECONDS

ALLOCATOR = re.compile(r"mi_(w?[mz]alloc|rez?alloc)(_small|_aligned)?")
# These depend on the order in which threads run, or are system calls only under valgrind. `syscall` is for futexes, `write` wakes the
# runtime, and `read` is the interposer's; sockets and files use other functions. Without the C library, the program only reads a clock.
UNSTEADY_CALLS = ("syscall", "read", "write", "epoll_pwait", "sched_yield", "clock_gettime", "madvise")


class Member(launcher.Member):
    """A cluster of one member."""

    def __init__(self, program: Path, folder: Path, interposer: socket.socket) -> None:
        super().__init__(program, folder)
        self.flags = ["--heartbeat-interval=5000", "--election-timeout=50000"]
        self.environment, self.patience_seconds = {}, PATIENCE_SECONDS
        self.interposer = interposer

    def command(self, *words: str) -> None:
        self.run(*words, f"--timeout={PATIENCE_SECONDS}s")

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
            # The functions of the allocator also call each other.
            if ALLOCATOR.fullmatch(called) and not function.startswith("mi_"):
                counts["allocations"] += int(value.split()[0])
            # The cost of the called function, which has lines of its own.
            next(lines)
        elif line[:1].isdigit():
            _, instructions, system_calls, *_ = [*line.split(), "0", "0"]
            counts["instructions"] += int(instructions) if is_own else 0
            counts["system calls"] += 0 if is_own or function in UNSTEADY_CALLS else int(system_calls)
    return counts


@contextlib.contextmanager
def start(program: Path) -> Iterator[Member]:
    """Runs a member until the block ends."""
    ours, theirs = socket.socketpair()
    with tempfile.TemporaryDirectory() as name, ours:
        folder = Path(name)
        library, source = folder / "interposer.so", Path(__file__).with_name("interposer.c")
        warnings = ["-Wall", "-Wextra", "-Werror"]
        subprocess.run(["cc", "-O2", "-fno-builtin", "-shared", "-fPIC", *warnings, "-o", library, source], check=True)
        callgrind = [
            *("valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", f"--callgrind-out-file={folder}/callgrind"),
            *("--instr-atstart=no", "--collect-systime=yes", "--separate-recs=1", "--fair-sched=yes"),
            *("--compress-strings=no", "--compress-pos=no"),
        ]
        environment = {
            "PATH": os.environ["PATH"],
            "LD_PRELOAD": str(library),
            "COUNTS_SOCKET": str(theirs.fileno()),
            "TOKIO_WORKER_THREADS": "1",
        }
        member = Member(program, folder, ours)
        with theirs:
            member.start(*callgrind, env=environment, pass_fds=[theirs.fileno()])
        try:
            ours.settimeout(PATIENCE_SECONDS)
            member.wait_until_ready()
            yield member
        finally:
            member.kill()
