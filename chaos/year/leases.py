#!/usr/bin/env python3
"""Keeps many leases of 10 s on one connection of etcd's client, at each of three distant members in turn. None may be lost."""

import argparse
import contextlib
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))
sys.path.append(str(Path(__file__).resolve().parents[1] / "bed"))

import network
from adapter import Failed, eventually, expect
from growth import REGIONS, GrowingSite
from hosts import Host, Site
from programs import ETCD_PASSWORD, EtcdClient

_TOOLS = Path(__file__).resolve().parents[2] / "target/year"


def hold(site: Site, host: Host, options: argparse.Namespace) -> None:
    client = EtcdClient(_TOOLS, site, host.url, options.leases)
    try:
        eventually(180, "all leases are granted", lambda: client.state()["held"] == options.leases)
        time.sleep(options.seconds)
        keys = int(site.operate("meridian kv get leases/ --prefix --count-only -o simple"))
        expect((keys, client.state()["lost"]), (options.leases, 0), f"keys and lost leases at {host.name}")
    finally:
        client.process.kill()
    is_leader = "etcd_server_is_leader 1" in (site.request(host, "GET", "/metrics") or "")
    print(
        f"{host.name} ({'leader' if is_leader else 'follower'}): {keys} leases for {options.seconds} s, none lost",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    network.add_options(parser)
    parser.add_argument("--leases", type=int, default=10_000)
    parser.add_argument("--round-trip-ms", type=int, default=100, help="between any two members")
    parser.add_argument("--seconds", type=int, default=40, help="how long the leases are kept")
    options = parser.parse_args()
    if not network.is_inside():
        EtcdClient.install(_TOOLS)
    network.enter(options, REGIONS, network.Link(options.round_trip_ms))

    with (
        tempfile.TemporaryDirectory(prefix="meridian-leases-") as folder,
        contextlib.closing(GrowingSite(Path(folder), options.program.resolve())) as site,
    ):
        try:
            site.found(site.hosts[:1])
            site.shell("meridian access user create etcd; meridian access bind add etcd root", ETCD_PASSWORD)
            for host in site.hosts[1:3]:
                site.add(host)
            for host in site.members:
                hold(site, host, options)
        except Failed as failure:
            sys.exit(f"FAILED: {failure}")


if __name__ == "__main__":
    main()
