#!/usr/bin/env python3
"""Measures what everyday operations cost one member at the size of a company: processor time, bytes and memory."""

import argparse
import resource
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing
from http.client import HTTPException
from itertools import zip_longest
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / path) for path in ("client/conformance", "benches/figures"))

from cluster import Ports, Refused
from company import COMPANIES, PEOPLE, Company
from rows import ROWS, Row
from server import PASSWORD, Server
from stock import Stock
from table import Cell, Results, markdown, quantity

# After this time in one row, the program and the earlier program get no further runs.
_BUDGET_SECONDS = (6.0, 2.0)


def _names(known: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        if not set(text.split(",")) <= set(known):
            raise argparse.ArgumentTypeError(f"choose from {', '.join(known)}")
        return text.split(",")

    return parse


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("program", type=Path, help="the program `meridian`")
    add("--earlier", type=Path, metavar="PROGRAM", help="an earlier version to compare with")
    add("--companies", type=_names(COMPANIES), default="usual,tenfold,previews,flags", help=", ".join(COMPANIES))
    add("--rows", type=_names(ROWS), default=list(ROWS), help=", ".join(ROWS))
    add("--runs", type=int, default=7, help="the runs for each median; slow rows get fewer")
    add("--keep", type=Path, metavar="DIR", help="keep and reuse the companies, in DIR/present and DIR/earlier")
    add("--upgrade", action="store_true", help="run the program on the companies that the earlier version has built")
    add("--build", action="store_true", help="only build the companies")
    add("--serve", type=int, metavar="PORT", help="only serve a copy of the first company, until Ctrl-C")
    add("--first-port", type=int, default=26340, help="the first of 60 ports")

    options = parser.parse_args()
    if options.upgrade and not options.earlier:
        parser.error("--upgrade needs --earlier")
    if options.build and not options.keep:
        parser.error("--build needs --keep")
    if options.runs < 1:
        parser.error("--runs must be at least 1")
    return options


def _runs(row: Row, server: Server, company: Company, runs: int, seconds: float) -> Iterator[Cell]:
    try:
        with closing(row.samples(server, company)) as samples:
            for run in range(1 if row.runs_once else runs):
                server.sign_in()
                began = time.monotonic()
                sample = next(samples)
                # The duration of the first run includes the preparation.
                seconds -= time.monotonic() - began if run > 0 else sample
                yield sample
                if seconds <= 0:
                    return
    except (Refused, OSError, HTTPException) as problem:
        yield Refused(problem)


def _measure(row: Row, servers: list[Server], company: Company, runs: int) -> list[Cell]:
    """The median for each member. They take turns, so that other load on the machine affects both."""
    each = (_runs(row, server, company, runs, budget) for server, budget in zip(servers, _BUDGET_SECONDS, strict=False))
    cells: list[Cell] = []
    for samples in zip(*zip_longest(*each), strict=True):
        refusal = next((sample for sample in samples if isinstance(sample, Refused)), None)
        cells.append(refusal or statistics.median(sample for sample in samples if sample is not None))
    return cells


def _compare(options: argparse.Namespace, programs: list[tuple[Path, Stock]], ports: Ports) -> Results:
    results: Results = {}
    wanted = {*options.rows, *(ROWS[name].beside for name in options.rows)}
    for company in options.companies:
        with ExitStack() as stack:
            servers = [stack.enter_context(stock.serve(company, program, ports)) for program, stock in programs]
            for name, row in ROWS.items():
                if name in wanted and (company == options.companies[0] or not row.only_first_company):
                    cells = results[name, company] = _measure(row, servers, COMPANIES[company], options.runs)
                    print(company, name, *(quantity(cell, name) for cell in cells), sep="\t", file=sys.stderr)
    return results


def _announce(server: Server) -> None:
    print(f"console: {server.member.url}/ui/\nprocess: {server.member.pid()}\nfolder: {server.folder}")
    for name, role in PEOPLE.items():
        print(f"user {name} ({role}), password {PASSWORD}")
    print(f"export MERIDIAN_ENDPOINTS={server.member.url} MERIDIAN_TOKEN={server.token('root')}", flush=True)


def main() -> None:
    options = _options()
    # Members and copies are removed while the stack unwinds.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    with tempfile.TemporaryDirectory() as temporary:
        folder, program = (options.keep or Path(temporary)).resolve(), options.program.resolve()
        earlier = Stock(options.earlier.resolve(), folder / "earlier") if options.earlier else None
        own = earlier if earlier and options.upgrade else Stock(program, folder / "present")
        programs = [(program, own), *([(earlier.builder, earlier)] if earlier else [])]
        ports = Ports(options.first_port - 1)

        if options.serve:
            own.provide(options.companies[0], ports)
            with own.serve(options.companies[0], program, Ports(options.serve - 1)) as server:
                _announce(server)
                signal.pause()
            return

        for company in options.companies:
            for _program, stock in programs:
                stock.provide(company, ports)
        if not options.build:
            results = _compare(options, programs, ports)
            print(markdown(results))
            sys.exit(1 if any(isinstance(cells[0], Refused) for cells in results.values()) else 0)


if __name__ == "__main__":
    main()
