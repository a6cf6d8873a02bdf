"""Reads and writes of keys, and leases."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from adapter import PATIENCE, Adapter, ensure, eventually, expect
from keyspace import Keys
from relay import Relay, endpoints, last_used
from scenario import Run, scenario

_INCREMENTS = 10


@contextlib.contextmanager
def repeating(step: Callable[[int], object], pause_seconds: float) -> Iterator[None]:
    """Calls a function with rising numbers in the background."""
    has_ended = threading.Event()

    def repeat() -> None:
        number = 0
        while not has_ended.wait(pause_seconds):
            number += 1
            step(number)

    with ThreadPoolExecutor(1) as pool:
        steps = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
            steps.result()


@scenario(53, title="keys", seconds=4)
def keys_read_and_written(run: Run) -> None:
    # In a tenant of its own, because a faulty client deletes all keys.
    store = run.tenant_store()
    keys, neighbours = Keys(store, "app"), Keys(store, "app0")
    neighbours.write({"a": "stays"})
    adapter = run.adapter(tenant=run.application)
    key = keys.name("größe 1")
    expect(adapter.do("kv_get", key=key)["entry"], None, "a missing key")
    for version, value in enumerate(("süß ✓", ""), 1):
        revision = adapter.do("kv_put", key=key, value=value)["revision"]
        entry = {"key": key, "value": value, "revision": revision, "version": version}
        expect(adapter.do("kv_get", key=key)["entry"], entry, "entry")
        expect(keys.content(), {key: value}, "stored keys")
    expect([adapter.do("kv_delete", key=key)["deleted"] for _ in range(2)], [1, 0], "deleted keys")
    expect(adapter.do("kv_list", key=keys.prefix, page=3)["entries"], [], "an empty list")
    expect_pages(adapter, keys)
    ensure("code" in adapter.ask("kv_delete", key="", prefix=True), "an empty prefix is an error")
    expect(adapter.do("kv_delete", key=keys.prefix, prefix=True)["deleted"], 12, "keys deleted by their prefix")
    expect((keys.content(), neighbours.content()), ({}, {"app0/a": "stays"}), "remaining keys")


def expect_pages(adapter: Adapter, keys: Keys) -> None:
    """Lists twelve keys while the first and the last one change together."""
    names = [f"{number:02}" for number in range(12)]
    keys.write(dict.fromkeys(names, "0"))
    with repeating(lambda number: keys.write({"00": str(number), "11": str(number)}), 0.005):
        for page in (1, 2, 5, 12, 100):
            entries = adapter.do("kv_list", key=keys.prefix, page=page)["entries"]
            expect([one["key"] for one in entries], [keys.name(name) for name in names], f"keys in pages of {page}")
            expect(entries[-1]["value"], entries[0]["value"], "the last page has the revision of the first one")


@scenario(54, title="compare and swap", seconds=4)
def compare_and_swap(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    key = keys.name("counter")
    adapters = [run.adapter(), run.adapter()]
    created = [one.do("kv_swap", key=key, expected=0, value="0")["swapped"] for one in adapters]
    expect(created, [True, False], "swaps that expect no key")

    def count(adapter: Adapter) -> None:
        increments = 0
        # Each failure is a success of the other program.
        for _ in range(2 * _INCREMENTS):
            entry = adapter.do("kv_get", key=key)["entry"]
            value = str(int(entry["value"]) + 1)
            increments += adapter.do("kv_swap", key=key, expected=entry["revision"], value=value)["swapped"]
            if increments == _INCREMENTS:
                return

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(count, adapters))
    expect(keys.content(), {key: str(2 * _INCREMENTS)}, "counter")
    expect(int(keys.stored("counter")["version"]), 2 * _INCREMENTS + 1, "number of writes")


def without_first_answer(
    adapter: Adapter,
    relays: list[Relay],
    keys: Keys,
    command: str,
    fault: Callable[[], None] | None = None,
    **fields: Any,
) -> dict[str, Any]:
    """Sends a write that is applied, but whose answer is lost."""
    adapter.do("kv_get", key=fields["key"])
    before = keys.content()
    for relay in relays:
        relay.lose_answers()
    number = adapter.send(command, **fields)
    eventually(3.0, f"`{command}` is applied", lambda: keys.content() != before)
    time.sleep(0.1)
    if fault:
        fault()
    for relay in relays:
        relay.unblock()
    return adapter.answer(number)


@scenario(55, title="repeated writes are applied once", seconds=4)
def repeated_writes(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    key = keys.name("once")
    relays = [run.relay(), run.relay()]
    adapter = run.adapter(endpoints(relays))
    answer = without_first_answer(adapter, relays, keys, "kv_put", key=key, value="1")
    stored = keys.stored("once")
    expect((answer.get("revision"), stored["version"]), (int(stored["mod_revision"]), "1"), f"put with {answer}")
    answer = without_first_answer(adapter, relays, keys, "kv_swap", key=key, expected=answer["revision"], value="2")
    expect((answer.get("swapped"), keys.stored("once")["version"]), (True, "2"), f"swap with {answer}")
    answer = without_first_answer(adapter, relays, keys, "kv_delete", key=key)
    expect(answer.get("deleted"), 1, f"deletion with {answer}")


@scenario(62, title="leases and registrations", seconds=12)
def leases(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    ttl = 2 + int(PATIENCE)
    relays = [run.relay(), run.relay()]
    adapter = run.adapter(endpoints(relays))
    for name in ("revoked", "closed"):
        adapter.do("lease", id=name, ttl=ttl)
        adapter.do("kv_put", key=keys.name(name), value="leased", lease=name)
    for name in ("returns", "ends"):
        adapter.do("register", id=name, key=keys.name(name), value=name, ttl=ttl)
    before = {name: keys.stored(name) for name in ("revoked", "closed", "returns", "ends")}
    ensure(all(one.get("lease") for one in before.values()), f"all keys have a lease: {before}")
    last_used(relays).stop()
    time.sleep(ttl + 1.5)
    expect({name: keys.stored(name) for name in before}, before, "keys after their time, without the first member")
    expect(adapter.find("lease_lost"), [], "lost leases")
    keys.revoke_lease("revoked")
    keys.revoke_lease("returns")
    adapter.wait_for("lease_lost", 3.0, id="revoked")
    again = eventually(4.0, "the registration returns", lambda: keys.stored("returns"))
    expect(again["value"], before["returns"]["value"], "value of the registration")
    for name in ("closed", "ends"):
        adapter.do("close", id=name)
    expect(list(keys.content()), [keys.name("returns")], "keys after `close` of a lease and a registration")
    adapter.do("close")
    expect(keys.content(), {}, "keys after `close` of the client")


@scenario(63, title="lease without members", seconds=8)
def lease_without_members(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    relay = run.relay()
    adapter = run.adapter(relay.url)
    adapter.do("lease", id="lease", ttl=2)
    adapter.do("register", id="service", key=keys.name("service"), value="here", ttl=2)
    relay.block()
    # No member can say so: the client must notice that the time has passed.
    adapter.wait_for("lease_lost", 3.0, id="lease")
    eventually(5.0, "the registration expires", lambda: not keys.content())
    relay.unblock()
    eventually(8.0, "the registration returns", lambda: keys.content() == {keys.name("service"): "here"})
