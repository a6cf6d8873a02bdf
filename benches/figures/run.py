#!/usr/bin/env python3
"""Measures the figures of docs/performance.md, docs/scale.md and docs/audit.md that need no load generator."""

import argparse
import sys
import tempfile
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "client/conformance"))

import agent_load
import audit_trail
import idle_member
import learner
from cluster import Cluster, Ports


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the program `meridian`")
    parser.add_argument("subject", choices=("agent", "audit", "idle", "learner"))
    parser.add_argument("--quick", action="store_true", help="only check that the measurement works")
    parser.add_argument("--first-port", type=int, default=27100, help="the first of 40 ports")
    options = parser.parse_args()
    documents, objects, changes, seconds = (20, 10, 3, 0.5) if options.quick else (1_000, 10_000, 100, 15)
    ports, voters = Ports(options.first_port - 1), 3 if options.subject == "learner" else 1
    with (
        tempfile.TemporaryDirectory() as folder,
        closing(Cluster(options.program.resolve(), Path(folder), voters, ports, has_relays=False)) as cluster,
    ):
        cluster.start()
        if options.subject == "agent":
            agent_load.measure(cluster, ports.take(), documents, changes)
        elif options.subject == "audit":
            audit_trail.measure(cluster, ports, *((30, 1) if options.quick else (4_096, 7)))
        elif options.subject == "idle":
            idle_member.measure(cluster, objects, seconds)
        else:
            learner.measure(cluster, ports, changes, seconds)


if __name__ == "__main__":
    main()
