"""The driver of python-etcd3; `drivers.py` describes its commands."""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import etcd3  # type: ignore[import-not-found]

# The client only has blocking calls, so further calls wait for a thread.
_THREADS = 64


def connect() -> Any:
    # The client takes only one endpoint.
    host, port = os.environ["DRIVER_ENDPOINTS"].split(",")[0].removeprefix("https://").split(":")
    login = {"user": os.environ["DRIVER_USER"], "password": os.environ["DRIVER_PASSWORD"]}
    return etcd3.client(host, int(port), ca_cert=os.environ["DRIVER_CA"], timeout=10, **login)


def tour(client: Any, key: str) -> dict[str, Any]:
    revision = client.put(key, "1").header.revision
    read = client.get(key)[0].decode()

    events, cancel = client.watch(key, start_revision=revision + 1)
    compare, put = client.transactions.value(key) == "1", client.transactions.put(key, "2")
    swapped = [client.transaction([compare], [put], [])[0] for _ in range(2)]
    watched = next(events).value.decode()
    cancel()

    lease, leased_key = client.lease(60), f"{key}/leased"
    client.put(leased_key, "1", lease=lease)
    renewed = lease.refresh()[0].TTL
    leased = [client.get(leased_key)[0] is not None]
    lease.revoke()
    leased.append(client.get(leased_key)[0] is not None)
    return {"read": read, "swapped": swapped, "watched": watched, "renewed": renewed, "leased": leased}


def load(client: Any, command: dict[str, Any]) -> dict[str, Any]:
    [call], seconds, rate = command["calls"], command.get("seconds", 0), command.get("rate", 0)
    # Appending to a list needs no lock.
    failures: list[str] = []
    successes: list[None] = []
    began = time.monotonic()

    def once(due: float = 0.0) -> float:
        try:
            client.get(call["key"]) if call["command"] == "kv_get" else client.put(call["key"], call["value"])
            successes.append(None)
        except Exception as error:
            failures.append(repr(error))
        return time.monotonic() - due

    def loop() -> None:
        while time.monotonic() - began < seconds:
            once()

    with ThreadPoolExecutor(command.get("at_once", _THREADS)) as pool:
        for _ in range(command.get("total", 0)):
            pool.submit(once)
        for _ in range(command.get("at_once", 0)):
            pool.submit(loop)

        delays = []
        for number in range(round(rate * seconds)):
            due = began + number / rate
            time.sleep(max(0.0, due - time.monotonic()))
            delays.append(pool.submit(once, due))

    results = {"succeeded": len(successes), "failed": len(failures), "failure": failures[0] if failures else None}
    return results | {"seconds": time.monotonic() - began, "delays": [delay.result() for delay in delays]}


def main() -> None:
    client = connect()
    for line in sys.stdin:
        command = json.loads(line)
        answer = tour(client, command["key"]) if command["command"] == "tour" else load(client, command)
        print(json.dumps(answer | {"n": command["n"]}), flush=True)


if __name__ == "__main__":
    main()
