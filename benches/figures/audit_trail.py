"""The figures of docs/audit.md: what a trail costs, and what grows when it is ten times as long.

A member with encrypted files and backups gets overwrites of 100 keys. At each of the two lengths, it is
compacted and makes a full backup. The times are those of a cluster that is restored from this backup,
so they do not include the entries that a member keeps in its log.
"""

import json
import statistics
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from adapter import eventually
from cluster import Cluster, Member, Ports, Refused, Store

_KEYS = 100
_CLIENTS = 32
_TILE_RECORDS = 256


def _write(member: Member, count: int) -> None:
    def client(first: int) -> None:
        with closing(member.connection(60)) as connection:
            for number in range(first, count, _CLIENTS):
                key, value = f"/services/{number % _KEYS:010}", f"{number:0100}"
                body = {"key": b64encode(key.encode()).decode(), "value": b64encode(value.encode()).decode()}
                connection.request("POST", "/v3/kv/put", json.dumps(body))
                response = connection.getresponse()
                if (text := response.read()) and response.status != 200:
                    raise Refused(text.decode())

    with ThreadPoolExecutor(_CLIENTS) as pool:
        list(pool.map(client, range(_CLIENTS)))


def _seconds_until_served(member: Member, revision: int) -> float:
    def has_revision() -> bool:
        try:
            with closing(member.connection(5)) as connection:
                connection.request("POST", "/v3/kv/range", '{"key": "AA==", "serializable": true}')
                return int(json.load(connection.getresponse()).get("header", {}).get("revision", 0)) >= revision
        except OSError:
            return False

    began = time.monotonic()
    member.start()
    while not has_revision():
        if member.has_ended() or time.monotonic() > began + 120:
            raise Refused(f"{member.name} does not serve: see {member.folder}")
        time.sleep(0.002)
    return time.monotonic() - began


def _revision(store: Store) -> int:
    return int(store.request("POST", "/v3/kv/range", {"key": "AA=="})["header"]["revision"])


def _verify(member: Member) -> None:
    """Waits until the member has the whole trail, and verifies all records."""
    store, file = Store([member]), member.folder / f"{member.name}.audit"

    def export() -> bool:
        try:
            return bool(store.run("audit", "export", str(file)))
        except Refused:
            return False

    eventually(120, f"{member.name} has the audit trail", export)
    store.run("audit", "verify", str(file))
    file.unlink()


def _restored(source: Cluster, folder: Path, ports: Ports) -> Cluster:
    folder.mkdir()
    cluster = Cluster(source.program, folder, 1, ports)
    member = cluster.members[0]
    archive = [f"--from={source.folder / 'archive'}", f"--identity={source.folder / 'backup-key'}", "--muted"]
    own = [f"--data-dir={member.data}", f"--name={member.name}", *member.flags[:2]]
    source.store.run("snapshot", "restore", *archive, *own)
    return cluster


def _restart_seconds(cluster: Cluster) -> float:
    revision = _revision(cluster.store)
    cluster.members[0].kill()
    seconds = _seconds_until_served(cluster.members[0], revision)
    cluster.wait()
    return seconds


def _join_seconds(cluster: Cluster, ports: Ports, number: int) -> float:
    learner = Member(cluster.program, cluster.folder, f"learner{number}", ports)
    url = f"http://127.0.0.1:{learner.peer_port}"
    added = cluster.store.request("POST", "/v3/cluster/member/add", {"peerURLs": [url], "isLearner": True})
    _, voter, *flags = cluster.members[0].flags
    learner.flags = [f"--initial-advertise-peer-urls={url}", f"{voter},{learner.name}={url}", *flags]
    try:
        seconds = _seconds_until_served(learner, _revision(cluster.store))
        if number == 0:
            _verify(learner)
    finally:
        learner.kill()
    cluster.store.request("POST", "/v3/cluster/member/remove", {"ID": added["member"]["ID"]})
    return seconds


def _bytes(cluster: Cluster) -> dict[str, float]:
    store, data = cluster.store, cluster.members[0].data

    def back_up() -> int:
        """Returns the bytes that a full backup adds to the archive."""
        folders = ("audit", "data", "full")
        before = {file for name in folders for file in cluster.folder.glob(f"archive/*/*/{name}/*")}
        store.run("backup", "now", "--timeout=60s")
        after = {file for name in folders for file in cluster.folder.glob(f"archive/*/*/{name}/*")}
        return sum(file.stat().st_size for file in after - before)

    # A snapshot has the records after the last full tile: half a tile on average.
    last = json.loads(store.run("audit", "tail", "-n1", "-ojson"))["index"]
    _write(cluster.members[0], (_TILE_RECORDS // 2 - last) % _TILE_RECORDS)
    store.request("POST", "/v3/kv/compaction", {"revision": _revision(store), "physical": True})
    back_up()
    _write(cluster.members[0], 1)
    periodic = back_up()
    parts = list(data.glob("audit-parts/*.part"))
    records = max((int(part.stem.split("-")[-1]) for part in parts), default=1)
    return {
        "snapshot, bytes": max(data.glob("snapshots/*.snapshot")).stat().st_size,
        "full backup, bytes": periodic,
        "disk for a sealed record, bytes": sum(part.stat().st_blocks * 512 for part in parts) / records,
    }


def measure(cluster: Cluster, ports: Ports, records: int, repetitions: int) -> None:
    store, key = cluster.store, cluster.folder / "backup-key"
    store.run("access", "user", "create", "ann", given="a long password for ann")
    recipient = next(word for word in store.run("backup", "keygen", str(key)).split() if word.startswith("age1"))
    (cluster.folder / "archive").mkdir()
    store.run("backup", "set", f"--location={cluster.folder / 'archive'}", f"--recipient={recipient}")

    results, restored = [], []
    for written, length in ((0, records), (records, 10 * records)):
        _write(cluster.members[0], length - written)
        results.append(_bytes(cluster))
        restored.append(_restored(cluster, cluster.folder / str(length), ports))
    cluster.close()

    # The two clusters take turns, so that other load on the machine affects both.
    with closing(restored[0]), closing(restored[1]):
        for one in restored:
            one.start()
        restarts = [[_restart_seconds(one) for one in restored] for _ in range(repetitions)]
        joins = [[_join_seconds(one, ports, number) for one in restored] for number in range(repetitions)]
    for at, result in enumerate(results):
        result["restart, ms"] = statistics.median(pair[at] for pair in restarts) * 1e3
        result["new member serves, ms"] = statistics.median(pair[at] for pair in joins) * 1e3

    short, long = results
    print(f"records: {records}, {10 * records}")
    for name in short:
        print(f"{name}: {short[name]:.0f}, {long[name]:.0f} ({long[name] / max(short[name], 1):.2f})")
