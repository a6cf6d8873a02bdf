"""What programs beside the learners of a production cluster get."""

import argparse
import math
import statistics
import time
from collections import Counter
from contextlib import closing
from dataclasses import replace

import continents
import network
import readers
from adapter import Adapter, Failed, ensure
from continents import FAR, Continents

_CHANGE_INTERVAL_SECONDS = 0.1
_ROUND_INTERVAL_SECONDS = 2
_CATCH_UP_SECONDS = 60
_OUTAGE_RATE = 10


def change(site: Continents, options: argparse.Namespace) -> None:
    """From the request of a change at the leader until the callback of a program at each learner."""
    token = site.shell_at(
        site.voters[0], "meridian access token issue editor --role meridian:editor --config --ttl 1d -o simple"
    )
    programs = [readers.start_program(site, f"at-{host.name}", only=host) for host in site.learners]
    try:
        for number, loss in enumerate((options.loss_percent, options.lossy_percent)):
            network.set_links(FAR, replace(continents.far_link(options), loss_percent=loss))
            first = 1 + number * options.changes
            requested = _request_changes(site, token.strip(), range(first, first + options.changes))

            times = sorted(delay * 1e3 for program in programs for delay in _delays(program, requested))
            median, p99 = statistics.median(times), times[math.ceil(len(times) * 0.99) - 1]
            print(f"{loss:g} % loss: median {median:.0f} ms, p99 {p99:.0f} ms, of {len(requested)} changes")
    finally:
        for program in programs:
            program.kill()
    print("target for p99: 300 ms; 1000 ms with 1 % loss")


def _request_changes(site: Continents, token: str, versions: range) -> dict[int, float]:
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    requested = {}
    with closing(site.connection(site.voters[0], 30)) as connection:
        connection.connect()
        for version in versions:
            requested[version] = time.monotonic()
            connection.request("PUT", "/v1/config/shop/limits/value?path=/version", str(version), headers)
            response = connection.getresponse()
            text = response.read().decode()
            ensure(response.status == 200, f"a change fails: {text}")
            time.sleep(max(0.0, requested[version] + _CHANGE_INTERVAL_SECONDS - time.monotonic()))
    return requested


def _delays(program: Adapter, requested: dict[int, float]) -> list[float]:
    """A program can skip versions. Then it has a change when it has a later one."""
    program.wait_for("changed", 60, value={"version": max(requested)})
    events = program.find("changed")
    return [
        next(event["at"] for event in events if event["value"]["version"] >= version) - at
        for version, at in requested.items()
    ]


def cut(site: Continents, options: argparse.Namespace) -> None:
    """From the end of a cut until both learners serve all writes that are older than a second."""
    times, rates = [], []
    with site.load(site.voters[0], options.rate, options.value_bytes):
        for _ in range(options.runs):
            time.sleep(3)
            began, first = time.monotonic(), site.latest_revision()
            network.cut(FAR)
            time.sleep(options.cut_seconds)
            times.append(_heal(site))
            rates.append((site.latest_revision() - first) / (time.monotonic() - began))

    print(f"{statistics.median(rates):.0f} of {options.rate} writes/s, cut for {options.cut_seconds:g} s")
    print(f"current after {statistics.median(times):.1f} s ({min(times):.1f} to {max(times):.1f}); target: 5 s")


def _heal(site: Continents) -> float:
    network.heal(FAR)
    seconds = site.seconds_until_current(_CATCH_UP_SECONDS)
    if seconds is None:
        raise Failed(f"the learners are not current {_CATCH_UP_SECONDS} s after the cut")
    return seconds


def outage(site: Continents, options: argparse.Namespace) -> None:
    """Reads and starts of programs during a long cut, from when the learners have noticed it."""
    names: list[str] = []
    faults: list[str] = []
    with site.load(site.voters[0], _OUTAGE_RATE):
        network.cut(FAR)
        began = time.monotonic()
        readers.wait_until_cut_off(site)
        print(f"cut for {options.outage_seconds:g} s; the checks begin after {time.monotonic() - began:.1f} s")
        while not names or time.monotonic() < began + options.outage_seconds:
            names += readers.checks_while_cut_off(site, 0)
            faults += readers.faults_while_cut_off(site, 0)
            time.sleep(_ROUND_INTERVAL_SECONDS)

        for kind, result in (("local read", "stale"), ("start", "stale"), ("linearizable read", "unavailable")):
            tried, failed = (sum(line.startswith(kind) for line in lines) for lines in (names, faults))
            print(f"{kind}s: {tried - failed} of {tried} {result}, as they should be")
        print(f"current {_heal(site):.1f} s after the cut")
    ensure(not faults, "\n".join(f"{count} times {fault}" for fault, count in Counter(faults).most_common(10)))
