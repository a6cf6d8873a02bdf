#!/usr/bin/env python3
"""Measures an agent that has 1,000 documents and serves 200 programs.

    client/agent/measure.py target/release/meridian

It prints the memory of the agent, and its processor time for reads. Both are the same on a busy host.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "conformance"))

from adapter import eventually
from cluster import Cluster, Ports

_DOCUMENTS, _PROGRAMS, _FOLLOWED, _READS, _CONNECTIONS = 1_000, 200, 10, 20_000, 8
_CONTENT = {"max_items": 50, "countries": ["DE", "FR"], "pool": {"size": 20, "timeout_ms": 1_500}, "text": "x" * 800}


def memory(process: int) -> str:
    """The resident memory, and the part of it that is not the program's file."""
    lines = dict(line.split(":") for line in Path(f"/proc/{process}/status").read_text().splitlines())
    total, own = (int(lines[name].split()[0]) // 1_024 for name in ("VmRSS", "RssAnon"))
    return f"{total} MiB, without the program's file {own} MiB"


def processor_seconds(process: int) -> float:
    columns = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(columns[11]) + int(columns[12])) / os.sysconf("SC_CLK_TCK")


def follow(port: int, first: int) -> HTTPResponse:
    """Follows some documents, as a program does, and reads until it has all of them."""
    documents = [{"application": "shop", "document": f"d{(first + n) % _DOCUMENTS}"} for n in range(_FOLLOWED)]
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("POST", "/v1/config/watch", json.dumps({"documents": documents}))
    response = connection.getresponse()
    while not response.readline().startswith(b"event: revision"):
        pass
    return response


def read(port: int, count: int) -> None:
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    for number in range(count):
        connection.request("GET", f"/v1/config/shop/d{number % _DOCUMENTS}")
        if len(connection.getresponse().read()) < len(_CONTENT["text"]):  # type: ignore[arg-type]
            raise RuntimeError("a document is missing")
    connection.close()


@contextmanager
def started_agent(cluster: Cluster, folder: Path, port: int) -> Iterator[int]:
    """The process of an agent that has all documents."""
    names = json.dumps([f"shop/d{number}" for number in range(_DOCUMENTS)])
    settings = folder / "agent.toml"
    listen = f'listen = ["127.0.0.1:{port}"]\nserve = ["*"]\nprefetch = {names}\n'
    settings.write_text(f'cache = "{folder}/cache"\n[http]\n{listen}')
    command = [str(cluster.program), "agent", "--config", str(settings), "--endpoints", cluster.endpoints]
    agent = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    try:
        ready = [str(cluster.program), "agent", "--config", str(settings), "--ready"]
        eventually(60, "the agent is ready", lambda: subprocess.run(ready, capture_output=True).returncode == 0)
        yield agent.pid
    finally:
        agent.kill()
        agent.wait()


def main() -> None:
    program = Path(sys.argv[1]).resolve()
    folder = Path(tempfile.mkdtemp(prefix="meridian-agent-"))
    ports = Ports(int(os.environ.get("CONFORMANCE_PORT", "24000")))
    cluster = Cluster(program, folder / "members", 1, ports)
    try:
        cluster.start()
        cluster.store.create("shop")
        for first in range(0, _DOCUMENTS, 100):
            layers = [{"application": "shop", "document": f"d{first + number}"} for number in range(100)]
            edits = [{"set_content": {"layer": layer, "document": _CONTENT}} for layer in layers]
            cluster.store.request("POST", "/v1/changes", {"edits": edits})
        port = ports.take()
        with started_agent(cluster, folder, port) as agent:
            print(f"{_DOCUMENTS} documents: {memory(agent)}")
            streams = [follow(port, number * _FOLLOWED) for number in range(_PROGRAMS)]
            print(f"{len(streams)} programs: {memory(agent)}")
            before = processor_seconds(agent)
            with ThreadPoolExecutor(_CONNECTIONS) as pool:
                for done in [pool.submit(read, port, _READS // _CONNECTIONS) for _ in range(_CONNECTIONS)]:
                    done.result()
            print(f"reads per second of processor time: {_READS / (processor_seconds(agent) - before):,.0f}")
    finally:
        cluster.close()
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
