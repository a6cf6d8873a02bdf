"""What a process uses, according to Linux."""

import os
from pathlib import Path


def memory_bytes(process: int, kind: str = "VmRSS") -> int:
    """The resident memory; with `RssAnon`, without the pages of the program."""
    lines = dict(line.split(":", 1) for line in Path(f"/proc/{process}/status").read_text().splitlines())
    return int(lines[kind].split()[0]) * 1_024


def memory(process: int) -> str:
    total, own = (memory_bytes(process, kind) / 1e6 for kind in ("VmRSS", "RssAnon"))
    return f"{total:.0f} MB, without the pages of the program {own:.0f} MB"


def processor_seconds(process: int) -> float:
    columns = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(columns[11]) + int(columns[12])) / os.sysconf("SC_CLK_TCK")


def socket_bytes() -> int:
    """The kernel's objects for one TCP connection without data. Only root may read their sizes."""
    objects = ("TCP", "sock_inode_cache", "dentry", "filp", "eventpoll_epi", "eventpoll_pwq")
    rows = (line.split() for line in Path("/proc/slabinfo").read_text().splitlines())
    return sum(int(row[3]) for row in rows if row[0] in objects)
