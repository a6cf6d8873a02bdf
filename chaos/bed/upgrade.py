#!/usr/bin/env python3
"""Upgrades a cluster on two continents under load, goes back, and upgrades it again. Needs root.

The earlier program founds the cluster. A program beside the learners is never restarted, and must follow a change
after each replaced member. The work that the earlier program has begun must go on (`leftovers.py`).
"""

import argparse
import contextlib
import itertools
import json
import sys
import threading
import time
from base64 import b64decode, b64encode
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))

import continents
import readers
from adapter import PATIENCE, eventually, expect
from continents import Continents
from database import Database
from hosts import Host
from leftovers import Leftovers

_READY = "/readyz?exclude=non_learner"
_WRITE_INTERVAL_SECONDS = 0.1


class Writer:
    """Writes new keys. A write fails only if none of the voters accepts it at its first attempt."""

    def __init__(self, site: Continents) -> None:
        self.acknowledged: set[bytes] = set()
        self.failures = 0
        self._site = site
        issue = "meridian access token issue writer --role meridian:editor --prefix writes/ --ttl 1d -o simple"
        self._token = site.operate(issue).strip()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._stopped.wait(_WRITE_INTERVAL_SECONDS):
            key = b"writes/%06d" % (len(self.acknowledged) + self.failures)
            if any(self._put(host, key) for host in self._site.voters):
                self.acknowledged.add(key)
            else:
                self.failures += 1

    def _put(self, host: Host, key: bytes) -> bool:
        put = {"key": b64encode(key).decode()}
        return self._site.request(host, "POST", "/v3/kv/put", put, self._token, 2 * PATIENCE) is not None

    def has(self, host: Host, keys: set[bytes]) -> bool:
        """A local read, because earlier learners serve no others."""
        read = {"key": b64encode(b"writes/").decode(), "range_end": b64encode(b"writes0").decode()}
        answer = self._site.request(host, "POST", "/v3/kv/range", read | {"serializable": True}, self._token)
        return answer is not None and keys <= {b64decode(row["key"]) for row in answer.get("kvs", [])}

    def close(self) -> None:
        self._stopped.set()
        self._thread.join()


class Scenario:
    def __init__(self, site: Continents, writer: Writer) -> None:
        self._site, self._writer = site, writer
        self._program = readers.start_program(site, "follower")
        self._versions = itertools.count(1)

    def replace(self, hosts: list[Host], program: Path) -> None:
        for host in hosts:
            host.stop(is_orderly=True)
            host.program = program
            host.start()
            self._site.wait_until_ready(host, _READY)
            self._change()
        self._check_members()

    def finish(self, program: Path) -> None:
        """The last steps of docs/upgrades.md, with the new command line and new installation scripts."""
        self._site.program = program
        self._site.operate("meridian upgrade finish --yes")
        self._site.install_all()
        self.replace(self._site.hosts, program)

    def _change(self) -> None:
        version = next(self._versions)
        self._site.shell_at(self._site.voters[0], f"meridian config set shop/limits /version {version}", seconds=30)
        self._program.wait_for("changed", 60, value={"version": version})
        seen = [event["value"]["version"] for event in self._program.find("changed")]
        expect(seen, sorted(seen), "the versions that the program has seen")

    def _check_members(self) -> None:
        """Each has kept its place and all acknowledged writes, and the voters decrypt the secret of the first day."""
        site, acknowledged = self._site, self._writer.acknowledged.copy()
        listed = json.loads(site.operate("meridian status --cluster -o json"))["endpoints"]
        places = {one["meridian"]["name"]: (one["meridian"]["region"], one["role"] == "learner") for one in listed}
        expect(places, {host.name: (host.region, host in site.learners) for host in site.hosts}, "the members")

        for host in site.hosts:
            eventually(30, f"{host.name} has all acknowledged writes", partial(self._writer.has, host, acknowledged))
        for host in site.voters:
            secret = site.shell_at(host, "meridian secret get shop/db/password", seconds=30)
            expect(secret.strip(), "s3cret", f"the secret at {host.name}")


def run(site: Continents, options: argparse.Namespace) -> None:
    with contextlib.closing(Database(site.voters[2])) as database:
        site.further_settings = database.settings()
        _upgrade(site, database, options)


def _upgrade(site: Continents, database: Database, options: argparse.Namespace) -> None:
    began, earlier, program = time.monotonic(), site.program, options.program.resolve()
    site.start(continents.far_link(options))

    with site.load(site.voters[1], options.rate), contextlib.closing(Writer(site)) as writer:
        scenario, leftovers = Scenario(site, writer), Leftovers(site, database)
        # The first voter leads, so the leader is newer than all others in one upgrade, and older in the other.
        passes = [
            ("upgrade, the leader first", site.hosts, program),
            ("go back", site.hosts, earlier),
            ("upgrade, the learners first", site.hosts[::-1], program),
        ]
        for number, (name, hosts, target) in enumerate(passes, 1):
            print(f"{time.monotonic() - began:5.0f} s  {name}")
            scenario.replace(hosts, target)
            leftovers.check(number)
        print(f"{time.monotonic() - began:5.0f} s  finish")
        scenario.finish(program)
        leftovers.finish()

    expect(writer.failures, 0, f"the failed writes beside {len(writer.acknowledged)} successful ones")
    print(f"{time.monotonic() - began:5.0f} s  passed with {len(writer.acknowledged)} checked writes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    continents.add_options(parser)
    parser.add_argument("--earlier", type=Path, required=True, help="the program of the last release")
    parser.add_argument("--rate", type=int, default=200, help="further writes per second; default 200")
    continents.run_scenario(parser, run, founder=lambda options: options.earlier)


if __name__ == "__main__":
    main()
