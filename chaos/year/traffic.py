"""A client that writes and reads all year, and remembers which writes were acknowledged."""

import threading
from base64 import b64decode, b64encode
from collections import Counter
from typing import Any

from adapter import ensure, eventually, expect
from hosts import Host, Site
from issuer import Issuer

_INTERVAL_SECONDS = 0.25
_TIMEOUT_SECONDS = 2.0


def _text(plain: str) -> str:
    return b64encode(plain.encode()).decode()


class Traffic:
    """A request succeeds if one of the members answers it within two seconds. Each member is tried once."""

    def __init__(self, site: Site, issuer: Issuer) -> None:
        self.has_majority = True
        """False from the loss of the majority until the end of the recovery."""
        self._counts: Counter[tuple[str, bool, bool]] = Counter()
        self.pause = threading.Lock()
        self._site, self._issuer = site, issuer
        self._acknowledged: set[str] = set()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _send(self, hosts: list[Host], method: str, body: dict[str, str], seconds: float = _TIMEOUT_SECONDS) -> Any:
        answers = (
            self._site.request(host, "POST", f"/v3/kv/{method}", body, self._issuer.token, seconds) for host in hosts
        )
        return next((answer for answer in answers if answer is not None), None)

    def _run(self) -> None:
        while not self._stopped.wait(_INTERVAL_SECONDS):
            with self.pause:
                key, has_majority = f"writes/{self._counts.total():06}", self.has_majority
                is_written = self._send(self._site.members, "put", {"key": _text(key)}) is not None
                if is_written:
                    self._acknowledged.add(key)
                is_read = self._send(self._site.members, "range", {"key": _text(key)}) is not None
                self._counts.update([("writes", has_majority, is_written), ("reads", has_majority, is_read)])

    def keys(self, host: Host, prefix: str) -> tuple[str, set[str]]:
        """The id of the cluster of a member, and its keys below a prefix that ends with a slash."""
        everything = {"key": _text(prefix), "range_end": _text(f"{prefix[:-1]}0")}
        answer = eventually(30, f"{host.name} answers a program", lambda: self._send([host], "range", everything, 10))
        return answer["header"]["cluster_id"], {b64decode(row["key"]).decode() for row in answer.get("kvs", [])}

    def check(self) -> None:
        """All members belong to one cluster, and each has all acknowledged writes."""
        acknowledged, clusters = self._acknowledged.copy(), set()
        for host in self._site.members:
            cluster, keys = self.keys(host, "writes/")
            clusters.add(cluster)
            ensure(acknowledged <= keys, f"{host.name} lacks the acknowledged writes {sorted(acknowledged - keys)[:5]}")
        expect(len(clusters), 1, "the number of clusters")

    def report(self) -> str:
        def share(kind: str, times: list[bool]) -> str:
            good, bad = (sum(self._counts[kind, time, result] for time in times) for result in (True, False))
            return f"{good} of {good + bad} {kind}"

        return (
            f"{share('reads', [True, False])}, {share('writes', [True, False])}; "
            f"without the loss of the majority {share('reads', [True])}, {share('writes', [True])}"
        )

    def close(self) -> None:
        self._stopped.set()
        self._thread.join()
