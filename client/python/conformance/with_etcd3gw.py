"""Runs a lock and an election of etcd3gw in three programs, and kills the leader."""

import contextlib
import itertools

from framework import MEMBER_PORT, SCRATCH, eventually, install, python

_PROGRAMS = 3
_WORK = """
import os, time

def note(what):
    with open("notes", "a") as notes:
        notes.write(f"{what} {os.getpid()}\\n")

def migrate():
    note("migration")
    time.sleep(0.7)
    note("migration")

def schedule():
    note("step")
    time.sleep(0.2)
"""
_RECIPE = f"""
import contextlib, time, etcd3gw

etcd = etcd3gw.client("127.0.0.1", {MEMBER_PORT}, timeout=3)

@contextlib.contextmanager
def locked(name):
    lock = etcd.lock(name, ttl=10)
    while not lock.acquire():         # `with lock` would not wait
        time.sleep(0.5)
    try:
        yield lock
    finally:
        lock.release()

with locked("migration"):
    migrate()                         # must end within the ttl

with locked("scheduler") as lock:     # an election: the holder leads
    while lock.refresh() > 0:
        schedule()                    # each step, too
"""


def turns(what: str) -> list[int]:
    """The processes in the order in which they have done something."""
    lines = [line.split() for line in (SCRATCH / "notes").read_text().splitlines()]
    return [int(pid) for pid, _ in itertools.groupby(line[1] for line in lines if line[0] == what)]


install("etcd3gw")
(SCRATCH / "recipe.py").write_text(_WORK + _RECIPE)
(SCRATCH / "notes").touch()
with contextlib.ExitStack() as running:
    programs = {one.pid: one for one in (running.enter_context(python("recipe.py")) for _ in range(_PROGRAMS))}
    eventually(20, "all programs get the lock", lambda: set(turns("migration")) == set(programs))
    [leader] = eventually(5, "there is a leader", lambda: turns("step"))
    programs[leader].kill()
    eventually(15, "another program leads", lambda: len(turns("step")) > 1)
    steps = (SCRATCH / "notes").stat().st_size
    eventually(10, "it continues to lead", lambda: (SCRATCH / "notes").stat().st_size > steps + 80)
    assert len(turns("migration")) == _PROGRAMS, "no two programs hold the lock together"
    assert len(turns("step")) == 2, "no two programs lead together"
