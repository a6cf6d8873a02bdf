"""The memory and processor time of an agent that serves 200 programs."""

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection

from adapter import eventually, with_variables
from cluster import Cluster
from program import Program, deliver_change
from usage import memory, memory_bytes, processor_seconds

_PROGRAMS, _FOLLOWED, _CONNECTIONS = 200, 10, 8
_TEXT = "x" * 800
_CONTENT = {"max_items": 50, "countries": ["DE", "FR"], "pool": {"size": 20, "timeout_ms": 1_500}, "text": _TEXT}


def _read(port: int, documents: list[str]) -> None:
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    for name in documents:
        connection.request("GET", f"/v1/config/shop/{name}")
        if len(connection.getresponse().read()) < len(_TEXT):
            raise RuntimeError("a document is missing")
    connection.close()


@contextmanager
def _started_agent(cluster: Cluster, port: int, documents: list[str]) -> Iterator[int]:
    """The process of an agent that has all documents."""
    names = json.dumps([f"shop/{name}" for name in documents])
    settings = cluster.folder / "agent.toml"
    listen = f'listen = ["127.0.0.1:{port}"]\nserve = ["*"]\nprefetch = {names}\n'
    settings.write_text(f'cache = "{cluster.folder}/cache"\n[http]\n{listen}')
    command = [str(cluster.program), "agent", "--config", str(settings), "--endpoints", cluster.endpoints]
    agent = subprocess.Popen(command, stderr=subprocess.DEVNULL, env=with_variables({}))
    try:
        ready = [*command, "--ready"]
        eventually(60, "the agent is ready", lambda: subprocess.run(ready, capture_output=True).returncode == 0)
        yield agent.pid
    finally:
        agent.kill()
        agent.wait()


def measure(cluster: Cluster, port: int, count: int, changes: int) -> None:
    """The agent has `count` documents."""
    documents = [f"d{number}" for number in range(count)]
    cluster.store.create("shop")
    for first in range(0, count, 100):
        layers = [{"application": "shop", "document": name} for name in documents[first : first + 100]]
        edits = [{"set_content": {"layer": layer, "document": _CONTENT}} for layer in layers]
        cluster.store.request("POST", "/v1/changes", {"edits": edits})
    with _started_agent(cluster, port, documents) as agent:
        print(f"{count} documents: {memory(agent)}")
        own = memory_bytes(agent, "RssAnon")
        # All have the first document in common.
        common, *others = documents
        programs = [
            Program(port, [common, *{others[(first + n) % len(others)] for n in range(1, _FOLLOWED)}])
            for first in range(0, _PROGRAMS * _FOLLOWED, _FOLLOWED)
        ]
        each = (memory_bytes(agent, "RssAnon") - own) / _PROGRAMS
        print(f"{_PROGRAMS} programs with {_FOLLOWED} documents: {memory(agent)}; {each / 1e3:.0f} KB for each")

        before, reads = processor_seconds(agent), documents * 3
        with ThreadPoolExecutor(_CONNECTIONS) as pool:
            list(pool.map(lambda _: _read(port, reads), range(_CONNECTIONS)))
        print(
            f"processor time of a read: {(processor_seconds(agent) - before) / len(reads) / _CONNECTIONS * 1e6:.0f} µs"
        )

        before = processor_seconds(agent)
        for _ in range(changes):
            deliver_change(cluster.store, common, programs)
        print(f"agent: {(processor_seconds(agent) - before) / changes / _PROGRAMS * 1e6:.0f} µs for each program")
