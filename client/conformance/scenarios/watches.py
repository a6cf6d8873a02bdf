"""Live maps of keys: no event is lost or repeated."""

import random
import time
from collections.abc import Callable
from typing import Any

from adapter import PATIENCE, Adapter, Failed, ensure, eventually, expect
from cluster import Cluster, Member
from keyspace import Event, Keys
from relay import endpoints, last_used
from scenario import Run, scenario
from scenarios.access import token_file
from scenarios.keys import repeating, without_first_answer


def watch(adapter: Adapter, keys: Keys) -> None:
    """Opens the live map ``w`` of keys that nobody changes at the moment."""
    adapter.do("watch", id="w", key=keys.prefix, prefix=True)
    first = adapter.wait_for("keys", 2.0, id="w")
    expect((first["reset"], changes(first)), (True, sorted(keys.content().items())), "first batch")


def changes(batch: dict[str, Any]) -> list[tuple[str, str | None]]:
    return sorted(((one["key"], one["value"]) for one in batch["events"]), key=lambda pair: pair[0])


def received(adapter: Adapter, id: str = "w") -> list[Event]:
    """The events of all batches without ``reset``, in their order."""
    events = [one for batch in adapter.find("keys", id=id, reset=False) for one in batch["events"]]
    wrong = [one for one in events if one["type"] != ("delete" if one["value"] is None else "put")]
    expect(wrong, [], "events whose type and value disagree")
    return [Event(one["revision"], one["key"], one["value"]) for one in events]


def wait_for_revision(adapter: Adapter, revision: int, seconds: float, id: str = "w") -> dict[str, Any]:
    """Waits for the first batch that includes a revision."""

    def batches() -> list[dict[str, Any]]:
        return [batch for batch in adapter.find("keys", id=id) if batch["revision"] >= revision]

    return eventually(seconds, f"the live map {id!r} gets revision {revision}", batches)[0]


def expect_events(adapter: Adapter, written: list[Event], seconds: float = 3.0, id: str = "w") -> None:
    """The callback must get exactly these events, and each revision in one batch."""
    wait_for_revision(adapter, written[-1].revision, seconds, id)
    found = received(adapter, id)
    if found != written:
        lost = [one for one in written if one not in found]
        surplus = [one for place, one in enumerate(found) if one not in written or one in found[:place]]
        raise Failed(f"wrong events or order: {len(lost)} lost {lost[:3]}, {len(surplus)} too many {surplus[:3]}")
    batches = adapter.find("keys", id=id, reset=False)
    divided = sum(len({one["revision"] for one in batch["events"]}) for batch in batches)
    expect(divided, len({one.revision for one in written}), "revisions, counted in each batch")


def expect_reset(adapter: Adapter, keys: Keys, differences: dict[str, str | None]) -> None:
    """The live map must read again once, deliver the differences, and follow changes from then on."""
    resets = eventually(10.0, "a batch has `reset`", lambda: adapter.find("keys", id="w", reset=True)[1:])
    expected = [(keys.name(key), differences[key]) for key in sorted(differences)]
    expect(changes(resets[0]), expected, "events of the reset")
    expect_events(adapter, keys.write({"later": "3"}))
    expect(adapter.do("keys", id="w")["entries"], keys.content(), "content of the live map")
    expect(len(adapter.find("keys", id="w", reset=True)), 2, "resets, with the first batch")
    ensure(adapter.find("log", level="warning"), "the log has a warning")


@scenario(56, title="watched key and prefix", seconds=4)
def watched(run: Run) -> None:
    store = run.open_store()
    keys = Keys(store, run.application)
    keys.write({"a": "1", "b": "1"})
    relay = run.relay()
    adapter = run.adapter(relay.url)
    watch(adapter, keys)
    adapter.do("watch", id="one", key=keys.name("a"), prefix=False)
    Keys(store, f"{run.application}0").write({"a": "outside"})
    written = keys.write({"a": "2", "ab": "süß", "b": None}) + keys.write({"a": ""})
    expect_events(adapter, written)
    relay.stop()
    written += keys.write({"a": None, "c": "x" * 100_000}) + keys.write({"a": "3"})
    eventually(5.0, "the state is `stale`", lambda: adapter.do("keys", id="w")["state"] == "stale")
    expect(adapter.do("keys", id="w")["entries"], {keys.name("a"): "", keys.name("ab"): "süß"}, "keys in the outage")
    relay.unblock()
    expect_events(adapter, written, 5.0)
    expect_events(adapter, [one for one in written if one.key == keys.name("a")], 5.0, "one")
    found = adapter.do("keys", id="w")
    expect((found["entries"], found["state"], found["trouble"]), (keys.content(), "connected", None), "live map")
    ensure(found["revision"] >= written[-1].revision, "the live map has the last revision")
    adapter.do("close", id="one")
    expect_events(adapter, written + keys.write({"a": "4"}))
    expect(received(adapter, "one")[-1].value, "3", "last event of a closed live map")


@scenario(60, title="compaction", seconds=4)
def compaction(run: Run) -> None:
    keys = Keys(run.tenant_store(), "app")
    keys.write({"kept": "1", "changed": "1", "deleted": "1"})
    relay = run.relay()
    adapter = run.adapter(relay.url, tenant=run.application)
    watch(adapter, keys)
    relay.stop()
    keys.write({"changed": "between", "deleted": None, "passing": "1"})
    keys.write({"passing": None})
    keys.compact(keys.write({"changed": "2", "added": "2"})[0].revision)
    relay.unblock()
    expect_reset(adapter, keys, {"changed": "2", "deleted": None, "added": "2"})


@scenario(64, title="keys through an agent", seconds=4)
def through_agent(run: Run) -> None:
    store = run.open_store()
    keys, private = Keys(store, f"{run.application}/public"), Keys(store, f"{run.application}/private")
    keys.write({"a": "1", "b": "1", "c": "1"})
    private.write({"a": "1"})
    adapter = run.adapter(run.agent(run.clusters.open(), http={"keys": [keys.prefix]}).url)
    expect(adapter.do("kv_get", key=keys.name("a"))["entry"]["value"], "1", "value")
    expect(len(adapter.do("kv_list", key=keys.prefix, page=2)["entries"]), 3, "listed keys")
    watch(adapter, keys)
    expect_events(adapter, keys.write({"a": "2", "b": None}))
    forbidden = [
        adapter.ask("kv_get", key=private.name("a")),
        adapter.ask("kv_list", key=f"{run.application}/", page=10),
        adapter.ask("watch", id="private", key=private.prefix, prefix=True),
    ]
    expect([answer.get("code") for answer in forbidden], ["NOT_SERVED"] * 3, "read, list and watch of other prefixes")
    before = keys.content()
    expect(adapter.ask("kv_put", key=keys.name("a"), value="3").get("code"), "READ_ONLY", "put")
    expect(adapter.ask("kv_delete", key=keys.name("a")).get("code"), "READ_ONLY", "deletion")
    expect(adapter.ask("lease", id="lease", ttl=5).get("code"), "READ_ONLY", "lease")
    expect(keys.content(), before, "keys after refused writes")


@scenario(65, title="permission for keys lost", seconds=10)
def permission_lost(run: Run) -> None:
    store = run.secured_store()
    keys = Keys(store, run.application)
    keys.write({"a": "1"})
    file = token_file(run, store)
    grant = ("access", "grant", "add", run.application, "read,list,watch", "--prefix", keys.prefix)
    store.run(*grant)
    adapter = run.adapter(run.clusters.secured().endpoints, token_file=file)
    watch(adapter, keys)
    expect(adapter.ask("kv_put", key=keys.name("a"), value="2").get("code"), "PERMISSION_DENIED", "put")
    store.run("access", "grant", "remove", run.application, "1")
    eventually(4.0, "the status has the problem", lambda: adapter.do("keys", id="w")["trouble"])
    keys.write({"a": "2"})
    expect(adapter.do("keys", id="w")["entries"], {keys.name("a"): "1"}, "keys without the permission")
    store.run(*grant)
    eventually(10.0, "the change arrives", lambda: adapter.do("keys", id="w")["entries"] == keys.content())
    eventually(2.0, "the problem is gone", lambda: adapter.do("keys", id="w")["trouble"] is None)


class Faults:
    """Faults of three members and of the connections to them, while keys change."""

    def __init__(self, run: Run, cluster: Cluster) -> None:
        self.relays = [run.relay(member) for member in cluster.members]
        self.adapter = run.adapter(endpoints(self.relays))
        self.keys = Keys(cluster.store, run.application)
        self.written: list[Event] = []
        self._cluster = cluster
        self._present: set[str] = set()
        self._random = random.Random(1)

    def write(self, number: int) -> None:
        """Puts and deletes up to three keys in one revision."""
        names = self._random.sample("abcdefgh", self._random.randint(1, 3))
        deleted = {name for name in names if name in self._present and self._random.random() < 0.3}
        self.written += self.keys.write({name: None if name in deleted else str(number) for name in names})
        self._present = (self._present | set(names)) - deleted

    def chosen(self, count: int) -> list[Callable[[], None]]:
        """Each kind of fault in turn, and among more than six mostly those that need little time."""
        quick = [self.cut, self.tear, self.stop_all]
        each = [self.tear, self.kill, self.stop_all, self.freeze, self.move_leader, self.lose_packets]
        rounds = max(1, count // 25)
        rest = [quick[number % len(quick)] for number in range(count - rounds * len(each))]
        return [fault for round in range(rounds) for fault in [*each, *rest[round::rounds]]]

    def cut(self) -> None:
        last_used(self.relays).cut()
        self._catch_up()

    def tear(self) -> None:
        last_used(self.relays).tear()
        self._catch_up()

    def stop_all(self) -> None:
        for relay in self.relays:
            relay.stop()
        time.sleep(0.3)
        for relay in self.relays:
            relay.unblock()
        self._catch_up()

    def lose_packets(self) -> None:
        relay = last_used(self.relays)
        relay.block()
        self._catch_up()
        relay.unblock()

    def kill(self) -> None:
        member = self._followed()
        member.kill()
        self._catch_up()
        member.start()
        self._cluster.wait()

    def freeze(self) -> None:
        member = self._followed()
        member.pause()
        # The writer can be waiting for this member.
        time.sleep(4.0)
        member.resume()
        self._cluster.wait()
        self._catch_up()

    def move_leader(self) -> None:
        self._cluster.move_leader()
        self._catch_up()

    def _followed(self) -> Member:
        return self._cluster.members[self.relays.index(last_used(self.relays))]

    def _catch_up(self) -> None:
        """Waits until the program has an event that was written after the fault."""
        # A write of up to three keys can be under way.
        later = len(self.written) + 3
        eventually(20.0, "the members accept writes", lambda: len(self.written) > later)
        wait_for_revision(self.adapter, self.written[later].revision, 15.0)


@scenario(57, 58, 59, title="keys and leases under faults", seconds=25, is_costly=True)
def under_faults(run: Run) -> None:
    cluster = run.own_cluster(3)
    faults = Faults(run, cluster)
    adapter, others = faults.adapter, Keys(cluster.store, "others")
    faults.keys.write({"first": "0"})
    watch(adapter, faults.keys)
    adapter.do("register", id="service", key=others.name("service"), value="here", ttl=8 + int(2 * PATIENCE))
    registered = others.stored("service")
    chosen = faults.chosen(100 if run.is_thorough else 6)
    with repeating(faults.write, 0.1):
        for fault in chosen:
            fault()
    expect_events(adapter, faults.written, 15.0)
    expect(len(adapter.find("keys", reset=True)), 1, "resets, with the first batch")
    expect(adapter.do("keys", id="w")["entries"], faults.keys.content(), "content of the live map")
    expect(others.stored("service"), registered, "the registration after all faults")
    key = others.name("once")
    answer = without_first_answer(adapter, faults.relays, others, "kv_put", cluster.leader().kill, key=key, value="1")
    stored = others.stored("once")
    expect((answer.get("revision"), stored["version"]), (int(stored["mod_revision"]), "1"), f"failover with {answer}")
    run.notes.append(f"{len(faults.written)} events in {len(chosen)} faults, none lost or repeated")
