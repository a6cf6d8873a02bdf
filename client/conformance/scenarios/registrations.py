"""Registrations, which compare their key with the cluster, and programs with keys that start in an outage."""

import time

from adapter import PATIENCE, Adapter, ensure, ensure_fast, eventually, expect
from keyspace import Keys
from scenario import Run, scenario
from scenarios.access import token_file
from scenarios.watches import changes

# So long that only a watch, and no renewal, can notice a change in time.
_LONG_TTL = 120


def wait_for_state(adapter: Adapter, state: str, seconds: float, id: str = "r") -> None:
    what = f"the registration {id!r} is `{state}`"
    eventually(seconds, what, lambda: adapter.do("registration", id=id)["state"] == state)


@scenario(97, title="two owners of a key", seconds=5)
def two_owners(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    key = keys.name("service")
    first, second = run.adapter(), run.adapter()

    def wait_for_key(value: str, what: str) -> None:
        eventually(3.0, what, lambda: keys.content() == {key: value} and keys.stored("service").get("lease"))

    keys.write({"service": "without a lease"})
    first.do("register", id="r", key=key, value="first", ttl=_LONG_TTL)
    wait_for_key("first", "a key without a lease is taken over")
    for value in (None, "overwritten"):
        keys.write({"service": value})
        wait_for_key("first", f"the key returns after it was {value or 'deleted'}")
    wait_for_state(first, "registered", 3.0)
    before = keys.stored("service")
    second.do("register", id="short", key=key, value="second", ttl=_LONG_TTL)
    wait_for_state(second, "taken", 3.0, "short")
    time.sleep(0.5)
    warnings = [one["text"] for one in second.find("log", level="warning") if "another process" in one["text"]]
    ensure(len(warnings) == 1 and key in warnings[0], f"one warning names the key: {warnings}")
    second.do("close", id="short")
    expect(keys.stored("service"), before, "the key after a second owner has come and gone")
    second.do("register", id="r", key=key, value="second", ttl=_LONG_TTL)
    first.do("close")
    wait_for_key("second", "the second owner follows the first one")
    wait_for_state(second, "registered", 3.0)
    second.do("register", id="again", key=key, value="replaced", ttl=_LONG_TTL)
    wait_for_key("replaced", "the same client replaces its value")
    second.do("close")
    expect(keys.content(), {}, "keys after `close`")


@scenario(98, title="start with keys in an outage", seconds=10)
def start_in_outage(run: Run) -> None:
    store = run.open_store()
    keys, own = Keys(store, f"{run.application}/peers"), Keys(store, f"{run.application}/own")
    keys.write({"kept": "1", "deleted": "1"})
    relay, folder = run.relay(), run.folder("keys")
    adapter = run.adapter(relay.url)
    adapter.do("watch", id="w", key=keys.prefix, prefix=True, cache=str(folder))
    keys.write({"changed": "1"})
    cached = keys.content()
    eventually(3.0, "the change arrives", lambda: adapter.do("keys", id="w")["entries"] == cached)
    adapter.end()
    relay.block()
    keys.write({"changed": "2", "deleted": None})
    adapter = run.adapter(relay.url)
    adapter.do("count")
    began = time.monotonic()
    adapter.do("watch", id="w", key=keys.prefix, prefix=True, cache=str(folder))
    adapter.do("register", id="r", key=own.name("service"), value="here", ttl=10)
    ensure_fast(time.monotonic() - began, 7.0, "the start")
    adapter.do("watch", id="new", key=own.prefix, prefix=True, cache=str(folder))
    for id, entries in (("w", cached), ("new", {})):
        found = adapter.do("keys", id=id)
        expect((found["state"], found["entries"]), ("stale", entries), f"the live map {id!r} in the outage")
    expect(adapter.do("registration", id="r")["state"], "waiting", "the registration in the outage")
    relay.unblock()
    resets = eventually(10.0, "a batch has `reset`", lambda: adapter.find("keys", id="w", reset=True)[1:])
    expect(changes(resets[0]), [(keys.name("changed"), "2"), (keys.name("deleted"), None)], "events of the reset")
    eventually(5.0, "the live map is connected", lambda: adapter.do("keys", id="w")["state"] == "connected")
    wait_for_state(adapter, "registered", 10.0)
    expect(own.content(), {own.name("service"): "here"}, "the registered key")


@scenario(99, title="many registrations", seconds=12, is_costly=True)
def many(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    relay = run.relay()
    adapter = run.adapter(relay.url)
    names, ttl = [str(number) for number in range(300 if run.is_thorough else 60)], 3 + int(PATIENCE)
    for name in names:
        adapter.do("register", id=name, key=keys.name(name), value=name, ttl=ttl)
    expected = {keys.name(name): name for name in names}
    eventually(5.0, "all keys are written", lambda: keys.content() == expected)
    expect(len({keys.stored(name)["lease"] for name in names[::10]}), 1, "leases")
    relay.block()
    wait_for_state(adapter, "waiting", ttl + 1.0, names[0])
    ensure(len(adapter.connections()) <= 10, f"{len(adapter.connections())} connections to a silent member")
    relay.unblock()
    for name in (names[0], names[-1]):
        wait_for_state(adapter, "registered", 15.0, name)
    eventually(5.0, "all keys return", lambda: keys.content() == expected)
    ensure("another process" not in adapter.logged(), "the client knows its own earlier lease")
    adapter.do("close", id=names[0])
    expect(set(expected) - set(keys.content()), {keys.name(names[0])}, "keys that `close` removes")


@scenario(100, title="registration without `read`", seconds=3)
def only_write(run: Run) -> None:
    store = run.secured_store()
    keys = Keys(store, run.application)
    file = token_file(run, store)
    store.run("access", "grant", "add", run.application, "write,delete", "--prefix", keys.prefix)
    adapter = run.adapter(run.clusters.secured().endpoints, token_file=file)
    for name in ("r", "closed"):
        adapter.do("register", id=name, key=keys.name(name), value="here", ttl=10)
        wait_for_state(adapter, "registered", 3.0, name)
    adapter.do("close", id="closed")
    expect(keys.content(), {keys.name("r"): "here"}, "keys")
    refused = adapter.ask("register", id="other", key=f"other-{run.application}", value="here", ttl=10)
    expect(refused.get("code"), "PERMISSION_DENIED", "a key without the permission")
