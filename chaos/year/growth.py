"""A cluster that begins on one host, and grows to five in three regions."""

import json
from collections.abc import Callable
from pathlib import Path

from adapter import eventually
from hosts import Host, Site

REGIONS = {"m1": "eu", "m2": "us", "m3": "asia", "m4": "eu", "m5": "us"}


class GrowingSite(Site):
    def __init__(self, folder: Path, program: Path) -> None:
        super().__init__(folder, program, REGIONS)
        for host in self.hosts:
            # The year can begin with a release whose `init` has no regions.
            host.variables = {"MERIDIAN_REGION": host.region, "MERIDIAN_WAL_SEGMENT_BYTES": str(4 << 20)}

    def add(self, host: Host, meanwhile: Callable[[], None] = lambda: None) -> None:
        """A further host."""
        self.shell(f"meridian init member {host.address}")
        self.operate(f"meridian member add {host.name} --peer-urls {host.peer_url}")
        meanwhile()
        self.install(host)
        self.wait_until_ready(host)
        self.members = [*self.members, host]
        self.wait_for_voters()

    def wait_for_voters(self) -> None:
        def are_voters() -> bool:
            if not all(self.request(host, "GET", "/readyz") is not None for host in self.members):
                return False
            listed = json.loads(self.operate("meridian member list -o json"))["members"]
            voters = sorted(member["name"] for member in listed if not member["learner"])
            return len(voters) == len(listed) and voters == sorted(host.name for host in self.members)

        eventually(60, f"the voters are {[host.name for host in self.members]}", are_voters)
