"""Members that die, return, or lose their connections."""

import os
import shutil
import signal
import time

from adapter import ensure, ensure_fast, eventually, expect
from cluster import Member
from keyspace import Keys
from relay import endpoints
from scenario import Run, scenario
from scenarios.following import Follower
from scenarios.watches import expect_reset, watch


@scenario(12, 13, 14, title="members die and return", seconds=14, is_costly=True)
def members_die(run: Run) -> None:
    cluster = run.own_cluster(3)
    adapter = run.adapter(cluster.endpoints)
    adapter.open(run.limits)
    used = connected_member(adapter.connections(), cluster.members)
    used.kill()
    cluster.store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 5.0, value={"max_items": 2, "countries": []})
    expect(len(adapter.find("changed")), 1, "callbacks after the first member died")
    for member in cluster.members:
        member.kill()
    found = adapter.ask("get", id="a", times=1000)
    expect(found["value"]["max_items"], 2, "old value while all members are away")
    ensure_fast(found["seconds"], 0.05, "reading the value 1,000 times")
    eventually(5.0, "the state is `stale`", lambda: adapter.status()["state"] == "stale")
    for member in cluster.members:
        member.start()
    cluster.wait()
    cluster.store.put(run.limits, {"max_items": 3})
    adapter.wait_for("changed", 5.0, value={"max_items": 3, "countries": []})
    expect(adapter.status()["state"], "connected", "state after the members have returned")
    expect(len(adapter.find("changed")), 2, "callbacks")


def connected_member(ports: list[int], members: list[Member]) -> Member:
    """The member that a client uses."""
    return next(member for member in members if member.port in ports)


@scenario(32, 33, title="member cut off, member behind", seconds=16, is_costly=True)
def member_cut_off(run: Run) -> None:
    cluster = run.own_cluster(3)
    leader = cluster.leader()
    followers = [member for member in cluster.members if member is not leader]
    cut, other = followers
    # The client knows the member that is cut off, and one that is not.
    adapter = run.adapter(f"{cut.url},{other.url}")
    adapter.open(run.limits)
    if cut.port not in adapter.connections():
        cut, other = other, cut
    cluster.cut_off(cut)
    cluster.store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 8.0, value={"max_items": 2, "countries": []})
    other.kill()
    time.sleep(2.0)
    expect(adapter.value()["max_items"], 2, "value with a member that is behind")
    expect(len(adapter.find("changed")), 1, "callbacks")
    other.start()
    cluster.reconnect()
    cluster.wait()
    cluster.store.put(run.limits, {"max_items": 3})
    adapter.wait_for("changed", 8.0, value={"max_items": 3, "countries": []})


@scenario(30, 31, 61, title="restored cluster, old member returns", seconds=10, is_costly=True)
def restored_cluster(run: Run) -> None:
    cluster = run.own_cluster(1, {"max_items": 7})
    member = cluster.members[0]
    backup = run.scratch / "backup.snapshot"
    keys = Keys(cluster.store, run.application)
    keys.write({"kept": "1", "changed": "1", "deleted": "1"})
    cluster.store.run("snapshot", "save", str(backup))
    keys.write({"changed": "2", "deleted": None, "added": "2"})
    watcher = run.adapter(member.url)
    watch(watcher, keys)
    own = Keys(cluster.store, "own")
    watcher.do("register", id="r", key=own.name("service"), value="here", ttl=120)
    cluster.store.put(run.limits, {"max_items": 8})
    old = Member(cluster.program, member.folder, "old", run.clusters.ports)
    adapter = run.adapter(f"{member.url},{old.url}")
    adapter.open(run.limits)
    expect(adapter.value()["max_items"], 8, "value before the restore")
    member.kill()
    shutil.move(member.data, old.data)
    initial = [flag for flag in member.flags if flag.startswith("--initial")]
    cluster.store.run("snapshot", "restore", str(backup), f"--data-dir={member.data}", "--name=m1", *initial)
    member.start()
    cluster.wait()
    adapter.wait_for("changed", 8.0, value={"max_items": 7, "countries": []})
    notices = [one for one in adapter.find("log", level="warning") if "restore" in str(one["text"])]
    expect(len(notices), 1, "warnings in the log that mention the restore")
    expect_reset(watcher, keys, {"changed": "1", "deleted": "1", "added": None})
    eventually(8.0, "the registration returns before its next renewal", own.content)
    # The member of the earlier epoch returns at another address, and the restored one is not reachable.
    old.name = member.name
    old.flags = member.flags
    member.kill()
    try:
        old.start()
        eventually(20.0, "the old member answers", old.is_ready)
        time.sleep(2.0)
        expect(adapter.value()["max_items"], 7, "value while only a member of the earlier epoch answers")
        member.start()
        cluster.wait()
        cluster.store.put(run.limits, {"max_items": 9})
        adapter.wait_for("changed", 8.0, value={"max_items": 9, "countries": []})
        expect(len(adapter.find("changed")), 2, "callbacks")
    finally:
        old.kill()


@scenario(34, title="dead connection", seconds=10)
def dead_connection(run: Run) -> None:
    relays = [run.relay(), run.relay()]
    follower = Follower(run, run.open_store(), endpoints(relays))
    # The streams can begin at different addresses. In the second round, all are at the blocked one.
    for relay in relays:
        relay.block()
        follower.expect_changes(5.0)
        relay.unblock()
    follower.note_delays()


@scenario(87, title="frozen member", seconds=14, is_costly=True)
def frozen_member(run: Run) -> None:
    cluster = run.own_cluster(3)
    leader = cluster.leader()
    followers = [member for member in cluster.members if member is not leader]
    follower = Follower(run, cluster.store, ",".join(member.url for member in followers))
    for member in followers:
        member.pause()
        follower.expect_changes(5.0)
        member.resume()
        cluster.wait()
    follower.note_delays()


@scenario(48, title="frozen process", seconds=8)
def frozen_process(run: Run) -> None:
    store = run.open_store()
    relay = run.relay()
    adapter = run.adapter(relay.url, instance="-")
    adapter.open(run.limits)
    keys = Keys(store, run.application)
    watch(adapter, keys)
    time.sleep(1.0)
    connections = relay.accepted
    os.killpg(adapter.process.pid, signal.SIGSTOP)
    # Longer than the time after which a silent connection is dead.
    time.sleep(4.0)
    revision = store.put(run.limits, {"max_items": 2})
    keys.write({"a": "1"})
    time.sleep(1.0)
    asked = adapter.send("status", id="a"), adapter.send("keys", id="w")
    os.killpg(adapter.process.pid, signal.SIGCONT)
    # Old heartbeats wait in the sockets before the changes, and prove nothing.
    status, live_map = map(adapter.answer, asked)
    ensure(status["state"] == "stale" or status["revision"] >= revision, f"an old document is not stale: {status}")
    ensure(live_map["state"] == "stale" or live_map["entries"], f"old keys are not stale: {live_map}")
    adapter.wait_for_state("connected", 5.0)
    adapter.wait_for("changed", 5.0, value={"max_items": 2, "countries": []})
    time.sleep(0.5)
    # Rust may replace a connection whose ping was under way: see "Outages" in docs/clients/behaviour.md.
    if run.language.name != "rust":
        expect(relay.accepted, connections, "connections, since heartbeats were waiting in the socket")


@scenario(49, title="proxy that cuts streams", seconds=5)
def cut_streams(run: Run) -> None:
    store = run.open_store()
    relay = run.relay()
    adapter = run.adapter(relay.url)
    adapter.open(run.limits)
    for number in range(2, 7):
        relay.cut()
        store.put(run.limits, {"max_items": number})
        adapter.wait_for("changed", 2.0, value={"max_items": number, "countries": []})
    relay.cut()
    eventually(2.0, "the state is `connected`", lambda: adapter.status()["state"] == "connected")
    expect(len(adapter.find("changed")), 5, "number of callbacks")
    expect(adapter.find("log", level="warning"), [], "warnings about streams that were opened again")


@scenario(51, title="streams that end at once", seconds=8)
def ending_streams(run: Run) -> None:
    store = run.open_store()
    relay = run.relay()
    adapter = run.adapter(relay.url, instance="-")
    adapter.open(run.limits)
    relay.limit_seconds = 0.02
    relay.cut()
    time.sleep(0.1)
    before = relay.accepted
    time.sleep(3.0)
    attempts = relay.accepted - before
    # About 7, in Rust 20, because it probes, too. With pauses that stay the same: 40 to 65.
    ensure(attempts < 32, f"the pauses between streams grow: {attempts} connections in 3 s")
    relay.limit_seconds = None
    store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 5.0, value={"max_items": 2, "countries": []})
