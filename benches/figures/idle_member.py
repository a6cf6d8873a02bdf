"""What a member uses without requests: empty, with many waiting changes, and with many tenants as well."""

import time
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from program import edit
from usage import memory, processor_seconds


def measure(cluster: Cluster, count: int, seconds: float) -> None:
    store, member = cluster.store, cluster.members[0].pid()

    def report(state: str) -> None:
        # The writes before still cause work.
        time.sleep(seconds / 3)
        before = processor_seconds(member)
        time.sleep(seconds)
        print(f"{state}: {(processor_seconds(member) - before) / seconds:.1%} of a core; {memory(member)}")

    report("empty")
    store.create("shop")
    print(f"after the first JSON request: {memory(member)}")
    for number in range(count):
        store.request("POST", "/v1/waiting", {"id": f"c{number}", "edits": [edit(f"d{number}", "new")]})
    report(f"{count} waiting changes")
    with ThreadPoolExecutor(8) as pool:
        # The tenant `default` exists already.
        list(pool.map(lambda number: store.request("POST", "/v1/tenants", {"name": f"t{number}"}), range(1, count)))
    report(f"and {count} tenants")
