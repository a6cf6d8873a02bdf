"""The constants of docs/scale.md for the way from three voters to a learner."""

import re
import statistics
import time
from contextlib import closing

from adapter import eventually
from cluster import Cluster, Member, Ports, Store
from program import Program, deliver_change
from usage import socket_bytes


def _add_learner(cluster: Cluster, ports: Ports) -> Member:
    learner = Member(cluster.program, cluster.folder, "learner", ports)
    url = f"http://127.0.0.1:{learner.peer_port}"
    cluster.store.run("member", "add", learner.name, "--learner", "--peer-urls", url)
    _, voters, *flags = cluster.members[0].flags
    learner.flags = [f"--initial-advertise-peer-urls={url}", f"{voters},{learner.name}={url}", *flags]
    cluster.members.append(learner)
    learner.start()
    eventually(60, "the learner is ready", lambda: learner.is_ready("?exclude=non_learner"))
    return learner


def _received_bytes(member: Member) -> float:
    with closing(member.connection(30)) as connection:
        connection.request("GET", "/metrics")
        metrics = connection.getresponse().read().decode()
    return sum(map(float, re.findall(r"^etcd_network_peer_received_bytes_total\S* (\S+)$", metrics, re.MULTILINE)))


def measure(cluster: Cluster, ports: Ports, changes: int, seconds: float) -> None:
    store = Store([cluster.leader()])
    store.create("shop")
    store.put("shop/limits", {f"field-{number}": number for number in range(26)})
    learner = _add_learner(cluster, ports)
    program = Program(learner.port, ["limits"])
    time.sleep(seconds / 3)

    before = _received_bytes(learner)
    time.sleep(seconds)
    link = (_received_bytes(learner) - before) / seconds
    print(f"link: {link:.0f} bytes/s")

    before, times = _received_bytes(learner), []
    for _ in range(changes):
        began = time.monotonic()
        deliver_change(store, "limits", [program])
        times.append(time.monotonic() - began)
    print(f"change: {(_received_bytes(learner) - before - link * sum(times)) / changes:.0f} bytes")
    print(f"commit: {statistics.median(times) * 1e3:.1f} ms")
    try:
        print(f"socket: {socket_bytes()} bytes")
    except PermissionError:
        print("socket: only root can measure this")
