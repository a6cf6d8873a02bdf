"""The cluster of docs/regions.md: three voters in near regions, and two learners far away."""

import argparse
import contextlib
import subprocess
import sys
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from pathlib import Path

import network
from adapter import PATIENCE, Failed, ensure, eventually
from hosts import Host, Site
from network import Link

FAR = "us-east"
REGIONS = {"e1": "eu-west", "e2": "eu-central", "e3": "eu-north", "u1": FAR, "u2": FAR}
NEAR = Link(round_trip_ms=10)
GREETING = {"key": b64encode(b"greeting").decode()}
_POLICY = """survive = "region"
leader = ["eu-west"]
voters = { eu-west = 1, eu-central = 1, eu-north = 1 }
learners = { us-east = 2 }
"""
_APPLICATION = """
meridian env create prod
meridian app create shop
meridian config set shop/limits /version 0
printf s3cret | meridian secret put shop/db/password
meridian flag create shop pay
meridian kv put greeting hello
meridian access token issue --app shop --env prod -o simple > token
meridian access token issue keys --role meridian:reader --exact greeting --ttl 30d -o simple > key-token
"""


def add_options(parser: argparse.ArgumentParser) -> None:
    network.add_options(parser)
    parser.add_argument("--round-trip-ms", type=float, default=150, help="to the learners; default 150")
    parser.add_argument("--mbit", type=float, default=100, help="the rate of that link; default 100")
    parser.add_argument("--loss-percent", type=float, default=0, help="its lost packets in each direction")


def far_link(options: argparse.Namespace) -> Link:
    return Link(options.round_trip_ms, options.mbit, options.loss_percent)


class Continents(Site):
    """It has the application `shop`, and a key. Each has a token that may only read it."""

    def __init__(self, folder: Path, program: Path) -> None:
        super().__init__(folder, program, REGIONS)
        self.voters, self.learners = self.hosts[:3], self.hosts[3:]
        self.token_file = folder / "token"
        self.key_token = ""

    def start(self, link: Link) -> None:
        network.set_links(FAR, link)
        self.found(self.voters, self.learners)
        for host in self.hosts:
            self.wait_until_ready(host, "/readyz?exclude=non_learner")

        (self.folder / "policy.toml").write_text(_POLICY)
        self.shell_at(self.voters[0], "meridian placement set policy.toml", seconds=30)
        self.shell_at(self.voters[0], _APPLICATION)
        self.key_token = (self.folder / "key-token").read_text().strip()
        self.admit_load()
        ensure(self.seconds_until_current(60) is not None, "the new learners do not become current")

    @contextlib.contextmanager
    def load(self, host: Host, rate: int, value_bytes: int = 256) -> Iterator[None]:
        """Writes through a member, from its region."""
        command = [*network.at(host.region), network.chaos(), "load", host.url, f"--identity={self.identity}"]
        with subprocess.Popen([*command, f"--rate={rate}", f"--value-bytes={value_bytes}"]) as process:
            try:
                yield
                ensure(process.poll() is None, "the load has ended by itself")
            finally:
                process.kill()

    def revision(self, host: Host) -> int:
        """The revision that a local read returns; zero if it fails."""
        read = GREETING | {"serializable": True}
        answer = self.request(host, "POST", "/v3/kv/range", read, self.key_token, 2 * PATIENCE)
        return int(answer["header"]["revision"]) if answer else 0

    def latest_revision(self) -> int:
        return eventually(30, "a voter answers", lambda: self.revision(self.voters[0]))

    def seconds_until_current(self, limit: float) -> float | None:
        """Waits until both learners serve all that a voter had a second before. None after the limit."""
        began = time.monotonic()
        seen: dict[float, int] = {}
        while time.monotonic() < began + limit * PATIENCE:
            seen[time.monotonic()] = self.latest_revision()
            served = min(self.revision(host) for host in self.learners)
            now = time.monotonic()
            if any(revision <= served and now - at <= PATIENCE for at, revision in seen.items()):
                return now - began
            time.sleep(0.1)
        return None


def run_scenario(
    parser: argparse.ArgumentParser,
    run: Callable[[Continents, argparse.Namespace], None],
    founder: Callable[[argparse.Namespace], Path],
) -> None:
    """Parses the options, and runs a scenario in the test bed. `founder` selects the first program of the hosts."""
    parser.add_argument("--keep", type=Path, help="keep the data and logs in this new folder")
    options = parser.parse_args()
    network.enter(options, REGIONS, NEAR)

    # The test bed removes temporary files.
    folder = (options.keep or Path(tempfile.mkdtemp())).resolve()
    with contextlib.closing(Continents(folder, founder(options).resolve())) as site:
        try:
            run(site, options)
        except Failed as failure:
            sys.exit(f"FAILED: {failure}\nRun it again with --keep FOLDER for the logs.")
