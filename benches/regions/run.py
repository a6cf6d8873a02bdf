#!/usr/bin/env python3
"""Measures learners behind a long link, on the test bed of `chaos`. Needs root and an idle machine."""

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "chaos/bed"))

import catching_up
import continents
import network
import serving
from adapter import Failed

_ROOT = Path(__file__).resolve().parents[2]
_PAIR_ROWS = ["log", "snapshot"]
_CLUSTER_ROWS = {"change": serving.change, "cut": serving.cut, "outage": serving.outage}
_ROWS = [*_PAIR_ROWS, *_CLUSTER_ROWS]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    continents.add_options(parser)
    add = parser.add_argument
    add("--rows", type=lambda text: text.split(","), default=_ROWS, help=f"default: {','.join(_ROWS)}")
    add("--runs", type=int, default=3, help="log, snapshot, cut: the runs for each median; default 3")
    add("--etcd", type=Path, help="log, snapshot: etcd 3.7; by default it is built with Go")
    add("--entries", type=int, default=60_000, help="log: the writes that the learner lacks; default 60000")
    add("--value-bytes", type=int, default=256, help="log, cut: the size of a value; default 256")
    add("--changes", type=int, default=200, help="change: their number on each link; default 200")
    add("--lossy-percent", type=float, default=1, help="change: the loss of the second link; default 1")
    add("--rate", type=int, default=2_500, help="cut: writes per second; default 2500")
    add("--cut-seconds", type=float, default=10, help="cut: its duration; default 10")
    add("--outage-seconds", type=float, default=600, help="outage: its duration; default 600")
    add("--keep", type=Path, help="keep the data and logs in this new folder")

    options = parser.parse_args()
    if unknown := set(options.rows) - set(_ROWS):
        parser.error(f"unknown rows {sorted(unknown)}; there are {','.join(_ROWS)}")
    if min(options.runs, options.entries, options.changes, options.rate) < 1:
        parser.error("--runs, --entries, --changes and --rate must be at least 1")
    return options


def install_etcd() -> Path:
    """The version that the robustness suite uses. Debian and conda-forge have older ones."""
    program = _ROOT / "target/etcd-3.7"
    if not program.exists():
        command = ["go", "build", "-o", str(program), "go.etcd.io/etcd/server/v3"]
        subprocess.run(command, cwd=_ROOT / "chaos/robustness", env=os.environ | {"CGO_ENABLED": "0"}, check=True)
    return program


def measure(row: str, folder: Path, options: argparse.Namespace) -> None:
    """Each row has new members, so that no row depends on the earlier ones."""
    folder.mkdir(parents=True)
    network.heal(continents.FAR)
    if row in _PAIR_ROWS:
        catching_up.measure(folder, options, by_snapshot=row == "snapshot")
        return
    with contextlib.closing(continents.Continents(folder, options.program.resolve())) as site:
        site.start(continents.far_link(options))
        _CLUSTER_ROWS[row](site, options)


def main() -> None:
    options = arguments()
    if set(options.rows) & set(_PAIR_ROWS):
        options.etcd = options.etcd or install_etcd()
    network.enter(options, continents.REGIONS, continents.NEAR)

    algorithm = options.congestion_control or Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    print(f"{options.round_trip_ms:g} ms, {options.mbit:g} Mbit/s, {options.loss_percent:g} % loss, {algorithm}")

    # The test bed removes temporary files.
    folder, has_failed = (options.keep or Path(tempfile.mkdtemp())).resolve(), False
    for row in dict.fromkeys(options.rows):
        print(f"\n== {row}")
        try:
            measure(row, folder / row, options)
        except Failed as failure:
            print(f"FAILED: {failure}")
            has_failed = True
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
