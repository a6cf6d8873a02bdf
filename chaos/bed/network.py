"""The network of the test bed, which `chaos network` provides.

A script starts itself again inside of it. There it is the observer, which reaches every host
without delay, also during a cut. Nothing outside can be reached, so tools are installed before.
"""

import argparse
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

_PROGRAM = "CHAOS_NETWORK_PROGRAM"


@dataclass(frozen=True)
class Link:
    round_trip_ms: float = 0
    mbit: float | None = None
    loss_percent: float = 0
    packet_bytes_max: int | None = None

    def options(self) -> list[str]:
        rate = [f"--mbit={self.mbit}"] if self.mbit else []
        size = [f"--packet-bytes-max={self.packet_bytes_max}"] if self.packet_bytes_max else []
        return [f"--round-trip-ms={self.round_trip_ms}", f"--loss-percent={self.loss_percent}", *rate, *size]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("program", type=Path, help="the program `meridian`")
    parser.add_argument("--chaos", type=Path, help="the program `chaos`; by default the one beside `meridian`")
    parser.add_argument("--congestion-control", help="of TCP, such as cubic or bbr; by default that of this machine")


def is_inside() -> bool:
    return _PROGRAM in os.environ


def chaos() -> str:
    """The program that runs this network."""
    return os.environ[_PROGRAM]


def enter(options: argparse.Namespace, regions: dict[str, str], link: Link, entrance: Path | None = None) -> None:
    """Starts this script again in a new network, and returns only there. `regions` is by host."""
    if is_inside():
        return
    program = (options.chaos or options.program.with_name("chaos")).resolve()
    if not program.is_file():
        sys.exit(f"{program} is missing: build it with `cargo build -p chaos`, or name it with --chaos")

    command = [str(program), "network", "up", *link.options()]
    for region in dict.fromkeys(regions.values()):
        command.append(f"--region={region}={','.join(host for host in regions if regions[host] == region)}")
    if options.congestion_control:
        command.append(f"--congestion-control={options.congestion_control}")
    if entrance:
        command.append(f"--enter={entrance}")

    sys.stdout.flush()
    script = [sys.executable, "-B", "-u", *sys.argv]
    os.execve(program, [*command, "--", *script], os.environ | {_PROGRAM: str(program)})


def at(place: str) -> list[str]:
    """The words before a command that runs on a host or in a region. It keeps its process id."""
    return ["nsenter", f"--net=/run/netns/{place}"]


def set_links(region: str, link: Link) -> None:
    _change("set", region, *link.options())


def cut(region: str, other: str | None = None) -> None:
    """Cuts the link to another region, or to all."""
    _change("cut", region, *([other] if other else []))


def heal(region: str) -> None:
    _change("heal", region)


def _change(*arguments: str) -> None:
    subprocess.run([chaos(), "network", *arguments], check=True)
