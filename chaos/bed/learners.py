#!/usr/bin/env python3
"""Checks a distant region of learners through faults, while writes continue. Needs root.

A program beside the learners is never restarted, and must follow a change after each event.
"""

import argparse
import dataclasses
import functools
import itertools
import json
import shutil
import sys
import time
from base64 import b64encode
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))

import continents
import network
import readers
from adapter import PATIENCE, Failed, ensure, eventually, expect
from continents import FAR, NEAR, Continents
from hosts import Host

_EVENTS = [
    "write_through_a_learner",
    "work_alone",
    "rebuild_a_host",
    "fall_behind",
    "take_a_detour",
    "lose_large_packets",
    "recover_far_away",
]
_BACKGROUND_RATE = 10
_CATCH_UP_SECONDS = 30


class Scenario:
    def __init__(self, site: Continents, options: argparse.Namespace) -> None:
        self._site, self._options = site, options
        self._program = readers.start_program(site, "follower")
        self._versions = itertools.count(1)
        self._version = 0
        issue = "meridian access token issue writer --role root --ttl 1d -o simple"
        self._token = site.operate(issue).strip()

    def write_through_a_learner(self) -> None:
        """The command line logs in with the password of root."""
        site = self._site
        for host in site.learners:
            site.shell_at(host, f"meridian kv put through {host.name}")
            for reader in (host, site.voters[1]):
                found = site.shell_at(reader, "meridian kv get through -o simple")
                expect(found.split()[-1:], [host.name], f"the value at {reader.name}")

    def work_alone(self) -> None:
        """The region is cut off, and then its learners are killed and started again."""
        site, known = self._site, self._version
        self._wait_until_current()
        network.cut(FAR)
        self._change()
        self._program.wait_for_state("stale", 30)
        readers.wait_until_cut_off(site)
        faults = readers.faults_while_cut_off(site, known)
        ensure(not faults, "\n    ".join(["while the region is cut off:", *faults]))

        for host in site.learners:
            host.stop()
            host.start()
        readers.wait_until_cut_off(site)
        faults = readers.faults_while_cut_off(site, known)
        ensure(not faults, "\n    ".join(["after the restart of the learners:", *faults]))

        found = self._program.value(), self._program.status()["state"]
        expect(found, ({"version": known}, "stale"), "the running program")
        network.heal(FAR)

    def rebuild_a_host(self) -> None:
        """The first learner, which relays to the second, gets new files from the recovery file."""
        site, host = self._site, self._site.learners[0]
        host.lose_disk()
        shutil.rmtree(host.folder / "etc")
        site.shell("rm -r meridian-setup/[eu][0-9]; meridian init")
        site.install(host)
        site.wait_until_ready(host)
        self._wait_for_roles()

    def fall_behind(self) -> None:
        """The learners must catch up with a load that does not wait for them."""
        site, options = self._site, self._options
        with site.load(site.voters[0], options.rate, options.value_bytes):
            network.cut(FAR)
            # On a busy machine, the cut lasts longer, so that the backlog is the same.
            backlog: int = site.latest_revision() + options.rate * options.cut_seconds

            def is_behind() -> bool:
                time.sleep(0.5)
                return site.latest_revision() >= backlog

            eventually(10 * options.cut_seconds, "the voters take the load", is_behind)
            network.heal(FAR)
            self._wait_until_current()

    def take_a_detour(self) -> None:
        """Only the link between the leader and the learners is cut."""
        site, leader = self._site, self._leader()
        network.cut(FAR, leader.region)
        self._write_through(site.learners)
        self.write_through_a_learner()
        self._wait_until_current()
        expect(self._leader().name, leader.name, "the leader")
        network.heal(FAR)

    def lose_large_packets(self) -> None:
        """All links of the leader have a wrong MTU. The placement policy prefers its region."""
        site, leader = self._site, self._leader()
        network.set_links(leader.region, dataclasses.replace(NEAR, packet_bytes_max=1400))
        others = [host for host in site.hosts if host is not leader]
        self._write_through(others)
        ensure(self._leader() is not leader, "the leader has not changed")

        network.set_links(leader.region, NEAR)
        network.set_links(FAR, continents.far_link(self._options))
        self._write_through([leader])

    def recover_far_away(self) -> None:
        """All voters are lost. A learner founds the cluster again, and the other hosts join it."""
        site, survivor = self._site, self._site.learners[0]
        self._wait_until_current()
        for host in site.hosts:
            host.stop()
        for host in site.voters:
            host.lose_disk()
        self._program.wait_for_state("stale", 30)

        site.shell(f"meridian recover --config {survivor.settings} --yes", place=survivor.name)
        for host in site.learners:
            host.start()
            site.wait_until_ready(host)
        found = site.shell_at(survivor, "meridian run shop/limits --env prod -- printenv VERSION", seconds=30)
        expect(int(found), self._version, "the recovered version")

        for host in site.voters:
            host.start()
        for host in site.voters:
            site.wait_until_ready(host)
        self._wait_for_roles(seconds=120)

    def check(self) -> None:
        """The program gets a new change, knows that it is current, and has never gone back."""
        self._change()
        self._program.wait_for("changed", 60, value={"version": self._version})
        self._program.wait_for_state("connected", 30)
        seen = [event["value"]["version"] for event in self._program.find("changed")]
        expect(seen, sorted(seen), "the versions that the program has seen")

    def _leader(self) -> Host:
        site = self._site

        def leads(host: Host) -> bool:
            return "\netcd_server_is_leader 1" in (site.request(host, "GET", "/metrics") or "")

        return eventually(30, "a voter leads", lambda: list(filter(leads, site.voters)))[0]

    def _write_through(self, hosts: list[Host]) -> None:
        """Writes a large value through each member, and prints when that has succeeded."""
        began = time.monotonic()
        put = {"key": b64encode(b"large").decode(), "value": b64encode(bytes(4000)).decode()}
        for host in hosts:
            write = functools.partial(self._site.request, host, "POST", "/v3/kv/put", put, self._token, PATIENCE)
            eventually(30, f"{host.name} accepts a write", write)
            print(f"         {host.name} accepts writes after {time.monotonic() - began:.1f} s")

    def _change(self) -> None:
        self._version = next(self._versions)
        line = f"meridian config set shop/limits /version {self._version}"
        self._site.shell_at(self._site.voters[0], line, seconds=30)

    def _wait_until_current(self) -> None:
        before = self._lags()
        if self._site.seconds_until_current(_CATCH_UP_SECONDS) is None:
            raise Failed(f"the learners do not become current: their lag went from {before} to {self._lags()} writes")

    def _lags(self) -> list[int]:
        """From the metrics, which also a member has that refuses reads."""

        def revision(metrics: str | None) -> int:
            _, _, rest = (metrics or "").partition("\netcd_debugging_mvcc_current_revision ")
            return int(rest.partition("\n")[0] or 0)

        applied = [revision(self._site.request(host, "GET", "/metrics")) for host in self._site.learners]
        latest = self._site.latest_revision()
        return [latest - one for one in applied]

    def _wait_for_roles(self, seconds: float = 30) -> None:
        site = self._site
        expected = sorted((host.name, host.region, host in site.learners) for host in site.hosts)

        def have_roles() -> bool:
            listed = json.loads(site.operate("meridian status --cluster -o json"))["endpoints"]
            found = [(one["meridian"]["name"], one["meridian"]["region"], one["role"] == "learner") for one in listed]
            return sorted(found) == expected

        eventually(seconds, f"the members are {expected}", have_roles)


def run(site: Continents, options: argparse.Namespace) -> None:
    began = time.monotonic()
    site.start(continents.far_link(options))
    scenario = Scenario(site, options)
    with site.load(site.voters[0], _BACKGROUND_RATE):
        scenario.check()
        for event in options.event or _EVENTS:
            print(f"{time.monotonic() - began:5.0f} s  {event.replace('_', ' ')}")
            getattr(scenario, event)()
            scenario.check()
    print(f"{time.monotonic() - began:5.0f} s  passed")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    continents.add_options(parser)
    parser.add_argument("--event", action="append", choices=_EVENTS, help="only these events, in this order")
    # Few large values load the link as many small ones do, and a debug build can write them.
    parser.add_argument("--rate", type=int, default=30, help="writes per second in fall_behind; default 30")
    parser.add_argument("--value-bytes", type=int, default=32_000, help="their size; default 32000")
    parser.add_argument("--cut-seconds", type=int, default=5, help="the cut in fall_behind; default 5")
    continents.run_scenario(parser, run, founder=lambda options: options.program)


if __name__ == "__main__":
    main()
