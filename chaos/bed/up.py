#!/usr/bin/env python3
"""Runs three voters and two distant learners for manual use, until it is stopped. Needs root."""

import argparse
import signal
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))

import continents
import network
from adapter import Failed
from continents import FAR, Continents


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    continents.add_options(parser)
    parser.add_argument("folder", type=Path, help="a new folder for the files of the hosts and the operator")
    options = parser.parse_args()
    folder = options.folder.resolve()
    if not network.is_inside() and folder.exists():
        parser.error(f"{folder} exists already")
    folder.mkdir(parents=True, exist_ok=True)
    network.enter(options, continents.REGIONS, continents.NEAR, folder / "enter")

    site = Continents(folder, options.program.resolve())
    try:
        site.start(continents.far_link(options))
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")

    print(f"""The cluster is ready. In another terminal:
    cd {folder}; . meridian-setup/env
    ./enter {FAR} {site.program} status --cluster
    ./enter eu-west {network.chaos()} load {site.voters[0].url} --identity identity --rate 2500
    ./enter observer {network.chaos()} network cut {FAR}
    ./enter u1 kill "$(cat u1/pid)"
    ./enter u1 {site.program} server --config u1/etc/meridian/node.toml""")
    # Members that are stopped by hand must not stay as zombies.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    signal.pause()


if __name__ == "__main__":
    main()
