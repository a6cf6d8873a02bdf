"""Versions of keys, watches from a saved revision, transactions and locks.

All run in a second tenant with authentication. Programs have only a token, with exactly the permissions that the manual names.
"""

import shutil
import time
from typing import Any

from adapter import PATIENCE, Adapter, ensure, eventually, expect
from cluster import Cluster, Store
from keyspace import Keys
from relay import endpoints
from scenario import Run, scenario, secure
from scenarios.access import token_file
from scenarios.keys import repeating, without_first_answer
from scenarios.watches import expect_events, wait_for_revision


class Service:
    """A tenant, and a token for its keys below ``svc``."""

    def __init__(self, run: Run, cluster: Cluster, administrator: Store) -> None:
        administrator.run("tenant", "create", run.application)
        self.store = Store(cluster.members, run.application)
        secure(self.store)
        self.token_file = token_file(run, self.store)
        self.store.run("access", "grant", "add", run.application, "read,watch,write,delete", "--path", "svc")
        self.keys = Keys(self.store, "svc/jobs")
        self.queue = Keys(self.store, "svc/lock")
        self._run = run
        self._cluster = cluster

    @classmethod
    def shared(cls, run: Run) -> "Service":
        cluster = run.clusters.secured()
        return cls(run, cluster, cluster.store)

    def start(self, through: str = "") -> Adapter:
        return self._run.adapter(through or self._cluster.endpoints, token_file=self.token_file)

    def wait_for_queue(self, length: int) -> None:
        eventually(10.0, f"the queue of the lock has {length} keys", lambda: len(self.queue.content()) == length)


def transact(adapter: Adapter, *when: dict[str, Any], **branches: list[dict[str, Any]]) -> dict[str, Any]:
    return adapter.do("kv_transaction", when=when, **({"then": [], "otherwise": []} | branches))


def holds(adapter: Adapter, id: str) -> bool:
    """Whether a transaction that needs a lock succeeds."""
    return bool(transact(adapter, {"type": "held", "id": id})["succeeded"])


def values(entries: list[dict[str, Any] | None]) -> list[str | None]:
    return [entry["value"] if entry else None for entry in entries]


def expect_end(adapter: Adapter, id: str, code: str) -> None:
    """A watch must end with an error, which has a type of its own if it is about the revision."""
    ended = adapter.wait_for("ended", 15.0, id=id)
    expect((ended["code"], ended["typed"]), (code, code != "PERMISSION_DENIED"), f"end of the watch {id!r}")


@scenario(160, title="transactions and old versions", seconds=5)
def transactions(run: Run) -> None:
    service = Service.shared(run)
    keys, a, b = service.keys, service.keys.name("a"), service.keys.name("b")
    relays = [run.relay(run.clusters.secured().members[0]) for _ in range(2)]
    adapter = service.start(endpoints(relays))
    expect([adapter.do("kv_swap", key=a, expected=0, value="1")["swapped"] for _ in range(2)], [True, False], "swaps")
    created = adapter.do("kv_revision", key=keys.prefix)["revision"]
    changed = keys.write({"a": "2", "c": "1", "d": "1"})[0].revision

    for field, name, same, greater in [
        ("value", "value", "2", "3"),
        ("version", "expected", 2, 3),
        ("create_revision", "expected", created, changed),
        ("revision", "expected", changed, changed + 1),
    ]:
        cases = [("==", same), ("!=", same), ("<", greater), (">", greater), ("!=", greater)]
        conditions = [{"type": field, "key": a, "operator": operator, name: operand} for operator, operand in cases]
        found = [transact(adapter, condition)["succeeded"] for condition in conditions]
        expect(found, [True, False, True, False, True], f"comparisons of `{field}`")

    # The repetition of this transaction would take the other branch.
    adapter.do("lease", id="lease", ttl=60)
    gets = [{"type": "get", "key": key} for key in (a, b)]
    put = {"type": "put", "key": b, "value": "leased", "lease": "lease"}
    deletions = [{"type": "delete", "key": a}, {"type": "delete", "key": keys.name("d"), "prefix": True}]
    absent = {"type": "version", "key": b, "operator": "==", "expected": 0}
    parts: dict[str, Any] = {"when": [absent], "then": [put, *deletions, *gets], "otherwise": gets[1:]}
    moved = without_first_answer(adapter, relays, keys, "kv_transaction", key=a, **parts)
    expect((moved["succeeded"], moved["deleted"], values(moved["entries"])), (True, 2, [None, "leased"]), "result")
    expect((moved["revision"], "lease" in keys.stored("b")), (changed + 1, True), "revision and lease")
    again = adapter.do("kv_transaction", **parts)
    expect((again["succeeded"], values(again["entries"])), (False, ["leased"]), "the other branch")

    expect(adapter.do("kv_get", key=a, revision=created)["entry"]["value"], "1", "an old value")
    old = adapter.do("kv_list", key=keys.prefix, page=1, revision=changed)["entries"]
    expect(values(old), ["2", "1", "1"], "an old list in pages")
    expect(adapter.ask("kv_get", key=a, revision=changed + 99).get("code"), "FUTURE_REVISION", "a future revision")
    keys.compact(changed)
    expect(adapter.ask("kv_list", key=keys.prefix, page=9, revision=created).get("code"), "COMPACTED", "an old list")
    expect_history(adapter, keys, changed)


def expect_history(adapter: Adapter, keys: Keys, compacted: int) -> None:
    """The key ``a`` was written at the compacted revision, and deleted at the next."""
    # These values need two pages.
    written = [keys.write({"a": letter * 400_000})[0] for letter in "wxyz"]
    history = adapter.do("kv_history", key=keys.name("a"))
    found = [(one["revision"], one["entry"] and one["entry"]["value"][:2]) for one in history["versions"]]
    expected = [(one.revision, str(one.value)[:2]) for one in reversed(written)]
    expect(found, [*expected, (compacted + 1, None), (compacted, "2")], "versions")
    expect(history["compacted"], compacted, "compacted revision")

    newest = history["versions"][0]
    expect((newest["entry"]["version"], newest["author"]), (4, None), "version, and author without read_meta")
    ensure(abs(newest["unix_ms"] / 1_000 - time.time()) < 600, f"the time of the write is {newest['unix_ms']}")
    expect(adapter.do("kv_history", key=keys.name("never"))["versions"], [], "history of an unknown key")


@scenario(161, title="watch from a saved revision", seconds=10)
def saved_revision(run: Run) -> None:
    service = Service.shared(run)
    keys, others = service.keys, Keys(service.store, "others")
    keys.write({"a": "listed"})
    adapter = service.start()
    listed = adapter.do("kv_revision", key=keys.prefix)["revision"]
    written = keys.write({"a": "1", "b": "süß"})
    adapter.do("watch_after", id="w", key=keys.prefix, prefix=True, revision=listed)
    written += keys.write({"b": None})
    expect_events(adapter, written)

    # The program is killed, and continues where it was, although the history is compacted up to the first missed change.
    saved = adapter.find("keys", id="w")[-1]["revision"]
    adapter.kill()
    missed = keys.write({"a": None, "ab": "2"})
    keys.compact(missed[0].revision)
    missed += keys.write({"a": "3"})
    adapter = service.start()
    adapter.do("watch_after", id="w", key=keys.prefix, prefix=True, revision=saved)
    adapter.do("watch_after", id="one", key=keys.name("a"), revision=saved)
    expect_events(adapter, missed)
    expect_events(adapter, [one for one in missed if one.key == keys.name("a")], id="one")

    quiet = others.write({"a": "1"})[0].revision
    for id, key, revision, code in [
        ("old", keys.prefix, saved - 1, "COMPACTED"),
        ("future", keys.prefix, quiet + 1, "RESTORED"),
        ("denied", others.prefix, quiet, "PERMISSION_DENIED"),
    ]:
        adapter.do("watch_after", id=id, key=key, prefix=True, revision=revision)
        expect_end(adapter, id, code)
        expect(adapter.find("keys", id=id), [], f"batches of the watch {id!r}")

    adapter.do("close", id="one")
    expect(wait_for_revision(adapter, quiet, 12.0)["events"], [], "events of a batch that advances the revision")
    expect(adapter.find("ended", id="one"), [], "errors of a closed watch")
    adapter.end()


@scenario(162, title="locks", seconds=6)
def locks(run: Run) -> None:
    service = Service.shared(run)
    first, second = service.start(), service.start()
    token = first.do("lock", id="a", key="svc/lock")["token"]
    [key] = service.queue.content()
    stored = service.queue.stored(key.removeprefix(service.queue.prefix))
    expect((key, token), (f"svc/lock/{int(stored['lease']):x}", int(stored["create_revision"])), "key and token")
    for timeout in (0, 0.3):
        expect(second.do("lock", id="b", key="svc/lock", timeout=timeout)["token"], None, "a lock that is taken")
        expect(list(service.queue.content()), [key], "the queue after giving up")

    # `meridian lock` arrives before the second program, so it has its turn first.
    variables = {"MERIDIAN_ENDPOINTS": run.clusters.secured().endpoints, "MERIDIAN_TOKEN_FILE": str(service.token_file)}
    script = "touch started; until [ -e finish ]; do sleep 0.05; done"
    run.process(
        "lock", [str(run.clusters.program), "lock", "svc/lock", "--", "sh", "-c", script], run.scratch, variables
    )
    service.wait_for_queue(2)
    waiting = second.send("lock", id="b", key="svc/lock")
    service.wait_for_queue(3)
    ensure(holds(first, "a") and not (run.scratch / "started").exists(), "only the first program has the lock")
    first.do("close", id="a")
    eventually(5.0, "`meridian lock` runs its command", (run.scratch / "started").exists)
    ensure(not holds(first, "a"), "a released lock guards no transaction")
    ensure(not second.has_answered(waiting), "the second program waits for `meridian lock`")
    (run.scratch / "finish").touch()
    ensure(second.answer(waiting)["token"] > token, "the token grows")

    # A holder and a waiting program learn that their keys are gone.
    waiting = first.send("lock", id="c", key="svc/lock")
    service.wait_for_queue(2)
    service.queue.write({key.removeprefix(service.queue.prefix): None for key in service.queue.content()})
    second.wait_for("lock_lost", 3.0, id="b")
    ensure(not holds(second, "b"), "a lost lock guards no transaction")
    expect(first.answer(waiting).get("code"), "LEASE_LOST", "waiting without a key")

    ensure(first.do("lock", id="d", key="svc/lock", timeout=0)["token"], "a free lock is taken at once")
    first.end()
    expect((service.queue.content(), first.find("lock_lost")), ({}, []), "keys and losses after `close` of the client")


@scenario(163, title="watch and lock in failover and restore", seconds=20, is_costly=True)
def failover(run: Run) -> None:
    cluster = run.own_cluster(3)
    service = Service(run, cluster, cluster.store)
    keys, leader = service.keys, cluster.leader()
    # Clients choose their member at random. Both programs must use the leader, so the others are out of reach at first.
    followers = [run.relay(member) for member in cluster.members if member is not leader]
    for relay in followers:
        relay.stop()
    holder, waiter = (service.start(f"{leader.url},{endpoints(followers)}") for _ in range(2))
    backup = run.scratch / "backup.snapshot"
    cluster.store.run("snapshot", "save", str(backup))

    # The lock must outlast the longest failover that this scenario permits.
    ttl = int(60 * PATIENCE)
    token = holder.do("lock", id="a", key="svc/lock", ttl=ttl)["token"]
    holder.do("watch_after", id="w", key=keys.prefix, prefix=True, revision=token, sleep=0.05)
    waiting = waiter.send("lock", id="b", key="svc/lock", ttl=ttl)
    service.wait_for_queue(2)

    written = keys.write({"a": "0"})
    with repeating(lambda number: written.extend(keys.write({"a": str(number), "b": str(number)})), 0.02):
        wait_for_revision(holder, written[0].revision + 3, 10.0)
        for relay in followers:
            relay.unblock()
        leader.kill()
        before = len(written)
        eventually(20.0, "the members accept writes", lambda: len(written) > before + 20)
    expect_events(holder, written, 15.0)
    ensure(holds(holder, "a") and not holder.find("lock_lost"), f"the lock stays with its holder: {holder.logged()}")
    ensure(not waiter.has_answered(waiting), f"the other program still waits: {waiter.logged()}")
    holder.do("close", id="a")
    ensure(waiter.answer(waiting)["token"] > token, "the waiting program gets the lock")

    # The restored cluster has one member, and neither the lock nor the changes.
    for member in cluster.members:
        member.kill()
    shutil.rmtree(leader.data)
    peer = f"http://127.0.0.1:{leader.peer_port}"
    initial = [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={leader.name}={peer}"]
    restore = ["snapshot", "restore", str(backup), f"--data-dir={leader.data}", f"--name={leader.name}"]
    cluster.store.run(*restore, *initial)
    leader.flags = [*initial, *(flag for flag in leader.flags if not flag.startswith("--initial"))]
    leader.start()
    eventually(20.0, "the restored member answers", leader.is_ready)
    expect_end(holder, "w", "RESTORED")
    waiter.wait_for("lock_lost", 15.0, id="b")

    # A new watch only has the number, which the restore has left out.
    holder.do("watch_after", id="again", key=keys.prefix, prefix=True, revision=written[-1].revision)
    expect_end(holder, "again", "COMPACTED")
