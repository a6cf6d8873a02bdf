#!/usr/bin/env python3
"""Follows a company through a year, while programs run that are never restarted. CONTRIBUTING.md describes the scenario."""

import argparse
import contextlib
import os
import pickle
import subprocess
import sys
import tempfile
import time
import venv
from pathlib import Path
from random import Random

_CLIENTS = Path(__file__).resolve().parents[2] / "client"
sys.path.append(str(_CLIENTS / "conformance"))
sys.path.append(str(_CLIENTS.parent / "chaos/bed"))

import events  # noqa: E402
import network  # noqa: E402
import processes  # noqa: E402
from adapter import Failed, Language  # noqa: E402
from company import Company  # noqa: E402
from growth import REGIONS, GrowingSite  # noqa: E402
from issuer import Issuer  # noqa: E402
from programs import EtcdClient, Spring, VaultAgent  # noqa: E402

_LANGUAGES = ["python", "node", "go", "java", "rust"]
_LINK = network.Link(round_trip_ms=20)
_ADAPTERS = "adapters.pickle"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    network.add_options(parser)
    parser.add_argument(
        "--earlier", type=Path, help="`meridian` of the last release; without it, the year has no upgrade"
    )
    parser.add_argument("--seed", type=int, default=1, help="chooses the order of the events")
    parser.add_argument("--event", action="append", choices=list(events.NAMES), help="only these events, in this order")
    parser.add_argument("--language", action="append", choices=_LANGUAGES, help="only these SDKs")
    parser.add_argument("--without-vault", action="store_true", help="leave out Spring Cloud Vault and `vault agent`")
    parser.add_argument(
        "--tools", type=Path, default=_CLIENTS.parent / "target/year", help="where clients are installed"
    )
    parser.add_argument("--keep", type=Path, help="keep the data and logs in this new folder")
    return parser.parse_args()


def install_python_extras(folder: Path) -> None:
    """The adapter for Python evaluates flags through OpenFeature. It runs with the first `python3` on the path."""
    venv.create(folder, with_pip=not folder.exists(), symlinks=True)
    install = ["install", "--quiet", "--disable-pip-version-check", "cryptography", "openfeature-sdk"]
    subprocess.run([folder / "bin/pip", *install], check=True)
    os.environ["PATH"] = f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}"


def load(name: str, tools: Path) -> Language:
    if name == "python":
        install_python_extras(tools / "python-extras")
    folder = _CLIENTS / "conformance/rust" if name == "rust" else _CLIENTS / name
    return Language.load(folder / "conformance.json", tools / name)


def install(options: argparse.Namespace) -> None:
    tools = options.tools.resolve()
    languages = [load(name, tools) for name in options.language or _LANGUAGES]
    (tools / _ADAPTERS).write_bytes(pickle.dumps(languages))
    EtcdClient.install(tools)
    if not options.without_vault:
        Spring.install(tools)
        VaultAgent.install(tools)


def live(options: argparse.Namespace, folder: Path, stack: contextlib.ExitStack) -> None:
    tools = options.tools.resolve()
    languages: list[Language] = pickle.loads((tools / _ADAPTERS).read_bytes())
    random = Random(options.seed)
    year = [events.NAMES[name] for name in options.event or []] or events.order(
        random, set() if options.earlier else {events.upgrade}
    )

    began = time.monotonic()
    site = GrowingSite(folder, (options.earlier or options.program).resolve())
    stack.callback(site.close)
    issuer = stack.enter_context(contextlib.closing(Issuer(folder)))
    company = Company(site, issuer, options.program.resolve(), tools)
    stack.callback(company.close)
    stack.callback(processes.kill_all)
    company.start_services(languages)
    if not options.earlier:
        company.start_other_clients(not options.without_vault)
    company.check()
    for event in year:
        print(f"{time.monotonic() - began:5.0f} s  {event.__name__.replace('_', ' ')}", flush=True)
        event(company, random)
        if event is events.upgrade:
            company.start_other_clients(not options.without_vault)
        company.check(may_lose_leases=event is events.lose_the_majority)
    company.outlive_credentials()
    company.check()
    print(f"{time.monotonic() - began:5.0f} s  seed {options.seed} passed; successful: {company.traffic.report()}")


def main() -> None:
    options = arguments()
    if not network.is_inside():
        install(options)
    network.enter(options, REGIONS, _LINK)

    with contextlib.ExitStack() as stack:
        folder = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="meridian-year-")))
        folder.mkdir(parents=True, exist_ok=True)
        try:
            live(options, folder.resolve(), stack)
        except Failed as failure:
            sys.exit(f"seed {options.seed} FAILED: {failure}\nRun it again with --keep FOLDER for the logs.")


if __name__ == "__main__":
    main()
