"""Recipes in which the agent writes the files of another program."""

import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from control_plane import control_plane

from outside import get
from reader import Reader, until


def traffic(reader: Reader) -> None:
    reader.leave_root()
    reader.start_member()
    reader.follow("traffic", "Set it up")
    front, is_done = reader.url(8080), threading.Event()

    def request_all_the_time() -> set[str]:
        answers = set()
        while not is_done.wait(0.002):
            answers.add(get(front))
        return answers

    # The page counts exact shares, which further requests would disturb. So the same moves are repeated under load.
    reader.follow("traffic", "Move the traffic", "Go back")
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(request_all_the_time) for _ in range(3)]
        try:
            for file, colours in [("green", "green"), ("routing", "blue green")] * 2:
                reader.run(f"meridian config set shop/traffic-routing --env prod --file {file}.yaml")
                reader.expect(f"curl -s '{front}/[1-100]' | sort -u", colours)
        finally:
            is_done.set()
        assert all(client.result() == {"blue", "green"} for client in clients)

    by_user = "{lbPolicy: RING_HASH, consistentHash: {httpHeaderName: x-user}}"
    reader.run(f"echo '{by_user}' | meridian config set shop/load-balancing --file -")
    reader.expect(f"curl -s -H 'X-User: ann' '{front}/[1-100]' | sort -u | wc -l", "1")
    reader.run("echo 'lbPolicy: LEAST_REQUEST' | meridian config set shop/load-balancing --file -")
    reader.expect(f"curl -s -H 'X-User: ann' '{front}/[1-100]' | sort -u", "blue green")

    reader.follow("traffic", "Switch between blue and green")
    reader.run("echo '{activeService: blue, previewService: green}' | meridian config set shop/blue-green --file -")
    reader.expect(f"curl -s {reader.url(8081)} {reader.url(8082)}", "blue green")


def database(reader: Reader) -> None:
    reader.leave_root()
    reader.start_member()
    reader.follow("database", "Set it up")
    psql = f"psql -h 127.0.0.1 -p {reader.port(6544)} shop -Atc"
    backends = f"seq 15 | xargs -P 15 -I _N {psql} 'select pg_backend_pid() from pg_sleep(2)' | sort -u"
    reader.expect(f"{backends} | wc -l", "5")
    before = set(reader.output(backends).split())
    reader.follow("database", "Change the values")
    until("12 connections", lambda: len(reader.output(backends).split()) == 12)
    after = reader.output(f"{psql} 'select pid from pg_stat_activity'").split()
    assert before < set(after), "connections were closed"

    for name, value, shown in [
        ("statement_timeout", "2m", "2min"),
        ("lock_timeout", "250ms", "250ms"),
        ("work_mem", "512Ki", "512kB"),
        ("effective_cache_size", "8Gi", "8GB"),
        ("random_page_cost", "1.1", "1.1"),
        ("track_io_timing", "true", "on"),
        ("timezone", "Europe/Amsterdam", "Europe/Amsterdam"),
    ]:
        reader.run(f"meridian config set shop/database-tuning /{name} {value} --env prod")
        reader.expect(f"psql -h 127.0.0.1 -p {reader.port(5544)} -U shop postgres -Atc 'show {name}'", shown)
    assert "pattern" in reader.output("meridian config set shop/database-tuning /statement_timeout 1m30s --env prod")


def start_prometheus(reader: Reader) -> None:
    """Its history has 1,000 requests per second for three days."""
    first = int(time.time()) - 3 * 86400
    samples = (f'http_requests_total{{job="shop"}} {1000 * at} {first + at}\n' for at in range(0, 3 * 86400, 60))
    (reader.folder / "history").write_text(f"{''.join(samples)}# EOF\n")
    reader.run(f"""
        promtool tsdb create-blocks-from --quiet --max-block-duration 200h openmetrics history metrics
        prometheus --config.file /dev/null --storage.tsdb.path metrics \
            --web.listen-address 127.0.0.1:{reader.port(9090)} 2> prometheus.log &""")
    reader.expect(f"curl -s {reader.url(9090)}/-/ready", "...is Ready.")


def autoscaling(reader: Reader) -> None:
    start_prometheus(reader)
    with control_plane(reader.program, reader.folder / "kubernetes", reader.port(6441)):
        reader.variables |= {name: os.environ[name] for name in ("KUBECONFIG", "KUBECACHEDIR")}
        reader.follow("autoscaling", "Set it up", "Change the values", "Follow a forecast")
        reader.run("meridian config set shop/compute-scaling /behavior/scaleDown/stabilizationWindowSeconds 77")
        reader.expect("kubectl get hpa shop -o jsonpath='{..scaleDown.stabilizationWindowSeconds}'", "77")
        reader.run("meridian config set shop/resource-allocation /limits/memory 1Gi")
        reader.expect("kubectl get deployment shop -o jsonpath='{..limits.memory}'", "1Gi")
