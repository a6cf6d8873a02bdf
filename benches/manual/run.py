#!/usr/bin/env python3
"""Measures the tables of the manual, and writes them into its pages. Needs an idle machine, and root for the regions."""

import argparse
import subprocess
import sys
import tomllib
from pathlib import Path

import page
from tables import KINDS, Programs

_ROOT = Path(__file__).resolve().parents[2]
_TABLES = tomllib.loads(Path(__file__).with_name("tables.toml").read_text())


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("program", type=Path, help="the binary `meridian`")
    add("table", nargs="*", choices=_TABLES, metavar="TABLE", help=f"default: all of {', '.join(_TABLES)}")
    add("--etcd", type=Path, required=True, help="the binary of etcd")
    add("--compare", type=Path, default=_ROOT / "target/dist/compare", help="the load generator")
    add("--chaos", type=Path, default=_ROOT / "target/debug/chaos", help="the test bed")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    programs = Programs(*(path.resolve() for path in (options.program, options.etcd, options.compare, options.chaos)))
    version = subprocess.check_output([programs.meridian, "--version"], text=True).split()[1].partition("+")[0]

    # A table can take ten minutes, so each is written at once, and a failure does not end the others.
    failed = []
    for name in options.table or _TABLES:
        definition = _TABLES[name]
        try:
            lines = KINDS[definition["kind"]](definition, programs)
            page.replace_table(_ROOT / definition["page"], name, version, lines)
        except (subprocess.CalledProcessError, LookupError) as problem:
            print(f"the table {name} is unchanged: {problem}", file=sys.stderr)
            failed.append(name)

    if failed:
        print(f"measure these tables again: {' '.join(failed)}", file=sys.stderr)
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
