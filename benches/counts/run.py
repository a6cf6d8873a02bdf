#!/usr/bin/env python3
"""Counts what a member needs for its most frequent operations, and compares that with stored values."""

import argparse
import itertools
import json
import platform
import shutil
import statistics
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from member import Member, start
from wire import Grpc, field, request

COUNTS = ("instructions", "allocations", "copied bytes", "system calls")
TOLERANCE = 0.1
# The least of these rounds counts: first uses, timers and an unlucky order of threads only add work.
ROUNDS = 5
OBJECTS, WATCHERS, PROGRAMS = 50, 20, 50
VALUE = bytes(range(256)) * 32

Operations = Iterator[tuple[str, Callable[[], object]]]
Table = dict[str, dict[str, int]]


def key_operations(member: Member) -> Operations:
    client = Grpc(member.port)

    def put(number: int = 0) -> None:
        client.call("/etcdserverpb.KV/Put", field(1, b"object/%04d" % number) + field(2, VALUE))

    def read(end: int) -> None:
        found = client.call("/etcdserverpb.KV/Range", key + (field(2, b"object/%04d" % end) if end > 1 else b""))
        assert found.count(VALUE) == end

    def notify() -> None:
        put()
        assert all(VALUE in watcher.receive() for watcher in watchers)

    key = field(1, b"object/0000")
    for number in range(OBJECTS):
        put(number)
    yield "put", put
    yield "get", lambda: read(1)
    yield f"list of {OBJECTS}", lambda: read(OBJECTS)
    watchers = [Grpc(member.port) for _ in range(WATCHERS)]
    for watcher in watchers:
        watcher.call("/etcdserverpb.Watch/Watch", field(1, key), is_stream=True)
    yield f"event to {WATCHERS} watchers", notify


def document_operations(member: Member) -> Operations:
    client, numbers = Grpc(member.port), itertools.count()

    def change() -> None:
        value = b'"value %d %s"' % (next(numbers), b"x" * 2000)
        set_path = field(1, field(1, b"shop") + field(2, b"limits")) + field(2, b"/text") + field(3, value)
        client.call("/meridian.v1.ChangeService/Commit", field(1, field(2, field(2, set_path))))
        assert all(any(value in line for line in program) for program in programs)

    followed = {"target": {"environment": "prod"}, "documents": [{"application": "shop", "document": "limits"}]}
    programs = [request(member.port, "POST", "/v1/config/watch", followed) for _ in range(PROGRAMS)]
    yield f"change to {PROGRAMS} programs", change


def measure(program: Path, profiles: Path | None) -> Table:
    table: Table = {}
    with start(program) as member:
        member.command("env", "create", "prod")
        member.command("app", "create", "shop")
        member.command("config", "set", "shop/limits", "/text", "first")
        for name, operation in itertools.chain(key_operations(member), document_operations(member)):
            member.take_counts()
            rounds: list[Counter[str]] = []
            for _ in range(ROUNDS):
                member.wait_until_idle()
                operation()
                member.wait_until_idle()
                rounds.append(member.take_counts())
            table[name] = {count: min(counts[count] for counts in rounds) for count in COUNTS}
            # A lucky round has one call less, which is more than the tolerance of a put.
            # The median may add only that call, because other work can fall into most of the rounds.
            calls = [counts["system calls"] for counts in rounds]
            table[name]["system calls"] = min(statistics.median_low(calls), min(calls) + 1)
            if profiles:
                shutil.copy(member.folder / "profile", profiles / f"{name.split()[0]}.callgrind")
    return table


def compare(table: Table, stored: Table) -> bool:
    """Prints both tables. Returns whether they agree. A gain must be stored, too, or it could be lost unnoticed."""
    agree = True
    print(f"{'':40}{'stored':>12}{'counted':>12}")
    for name, count in itertools.product(table, COUNTS):
        expected, found = stored.get(name, {}).get(count, 0), table[name][count]
        # On a faster host, most rounds of a put are lucky ones, so one system call less is no gain.
        is_luck = (name, count) == ("put", "system calls") and found == expected - 1
        differs = abs(found - expected) > expected * TOLERANCE and not is_luck
        agree &= not differs
        print(f"{name:25}{count:15}{expected:12,}{found:12,}{'  DIFFERS' if differs else ''}")
    return agree


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="target/debug/meridian or target/dist/meridian")
    parser.add_argument("--update", action="store_true", help="store the counts")
    parser.add_argument("--profiles", type=Path, help="a folder for callgrind's profile of each operation")
    options = parser.parse_args()
    program = options.program.resolve()
    path = Path(__file__).with_name(f"{program.parent.name}-{platform.machine()}.json")
    if not path.exists() and not options.update:
        raise SystemExit(f"There are no counts for this build and processor; --update creates {path}")
    table = measure(program, options.profiles)
    agree = compare(table, json.loads(path.read_text()) if path.exists() else {})
    if options.update:
        path.write_text(json.dumps(table, indent=2) + "\n")
    elif not agree:
        raise SystemExit(
            f"Counts differ by more than {TOLERANCE:.0%}. Find the cause with --profiles, or store intended ones:\n"
            f"    benches/counts/run.py {options.program} --update"
        )


if __name__ == "__main__":
    main()
