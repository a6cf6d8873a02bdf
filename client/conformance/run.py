#!/usr/bin/env python3
"""Tests the clients of all languages against real members: see ``README.md``."""

import argparse
import importlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from pathlib import Path

from adapter import Failed, Language, NotApplicable
from scenario import SCENARIOS, Clusters, Run, Scenario

_HERE = Path(__file__).resolve().parent
# So many failed scenarios run once more, alone: a busy host can starve members and programs.
_REPEATED_MAX = 10


@dataclass(frozen=True)
class Outcome:
    """The result of a scenario with a language."""

    language: str
    scenario: Scenario
    verdict: str
    reason: str = ""
    seconds: float = 0.0


def load_scenarios() -> None:
    for file in sorted((_HERE / "scenarios").glob("[!_]*.py")):
        importlib.import_module(f"scenarios.{file.stem}")


def run_one(language: Language, scenario: Scenario, clusters: Clusters, scratch: Path) -> Outcome:
    folder = scratch / language.name / str(scenario.numbers[0])
    if folder.exists():
        folder = folder.with_name(f"{folder.name}-again")
    folder.mkdir(parents=True)
    run = Run(language, clusters, folder)
    began = time.monotonic()
    verdict, reason = "passed", ""
    try:
        if exception := language.exceptions.get(str(scenario.numbers[0])):
            raise NotApplicable(exception)
        with run.cleaned():
            scenario.run(run)
    except NotApplicable as why:
        verdict, reason = "not applicable", str(why)
    except Failed as why:
        verdict, reason = "FAILED", str(why)
    except Exception:
        # Also what goes wrong in the members or in this program.
        verdict, reason = "FAILED", traceback.format_exc()
    return Outcome(language.name, scenario, verdict, reason, time.monotonic() - began)


def show(outcome: Outcome) -> None:
    numbers = ", ".join(map(str, outcome.scenario.numbers))
    line = (
        f"{outcome.language:<8} {numbers:>8}  {outcome.scenario.title:<40} {outcome.verdict} ({outcome.seconds:.1f} s)"
    )
    print(f"{line}: {outcome.reason}" if outcome.reason else line, flush=True)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=Path, help="the program `meridian`")
    parser.add_argument("--language", action="append", default=[], help="only this language; can be repeated")
    parser.add_argument("--scenario", action="append", default=[], type=int, help="only this number; can be repeated")
    parser.add_argument(
        "--divide",
        action="store_true",
        help="run scenarios that need much processor time with one language only, another one each day",
    )
    parser.add_argument("--at-once", type=int, default=10, metavar="N", help="run N scenarios side by side; default: 10")
    parser.add_argument("--list", action="store_true", help="print the scenarios")
    parser.add_argument("--first-port", type=int, default=int(os.environ.get("CONFORMANCE_PORT", "24000")))
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the data and logs in this new folder")
    return parser.parse_args()


def languages(wanted: list[str], scratch: Path) -> list[Language]:
    """Builds the adapters of all languages that have one."""
    described = [*_HERE.parent.glob("*/conformance.json"), *_HERE.glob("*/conformance.json")]
    files = {file.parent.name: file for file in sorted(described)}
    unknown = [name for name in wanted if name not in files]
    if unknown:
        sys.exit(f"no adapter for {', '.join(unknown)}: expected client/{unknown[0]}/conformance.json")
    settings = {name: json.loads(file.read_text()) for name, file in files.items()}
    by_default = [name for name, found in settings.items() if not found.get("only_by_name")]
    chosen = [files[name] for name in wanted or by_default]
    return [Language.load(file, scratch / "adapters" / file.parent.name) for file in chosen]


def repeat_failed(
    outcomes: list[Outcome], languages: dict[str, Language], clusters: Clusters, scratch: Path
) -> list[Outcome]:
    """The outcomes after a second attempt of the failed ones. What passes then is reported and must be repaired."""
    failed = [one for one in outcomes if one.verdict == "FAILED"]
    if len(failed) > _REPEATED_MAX or os.environ.get("ONE_ATTEMPT"):
        return outcomes
    result = [one for one in outcomes if one.verdict != "FAILED"]
    for before in failed:
        outcome = run_one(languages[before.language], before.scenario, clusters, scratch)
        show(outcome)
        if outcome.verdict == "passed":
            print(f"FLAKY: {before.language} {before.scenario.title}", flush=True)
        result.append(outcome)
    return result


def main() -> int:
    options = arguments()
    load_scenarios()
    chosen = [one for one in SCENARIOS if not options.scenario or set(one.numbers) & set(options.scenario)]
    if options.list:
        for one in sorted(chosen, key=lambda one: one.numbers):
            print(f"{', '.join(map(str, one.numbers)):>8}  {one.title}")
        return 0
    if options.program is None:
        sys.exit("name the program `meridian`, for example target/debug/meridian")
    # Data in memory: the scenarios would otherwise wait for thousands of flushes.
    parent = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    scratch = options.keep or Path(tempfile.mkdtemp(prefix="meridian-conformance-", dir=parent))
    scratch.mkdir(parents=True, exist_ok=options.keep is None)
    clusters = Clusters(options.program.resolve(), scratch / "members", options.first_port)
    outcomes: list[Outcome] = []
    lock = threading.Lock()

    def stop(*_: object) -> None:
        # Adapters end with their standard input; members would stay.
        clusters.kill()
        os._exit(143)

    signal.signal(signal.SIGTERM, stop)

    def finish(language: Language, one: Scenario) -> None:
        outcome = run_one(language, one, clusters, scratch)
        with lock:
            outcomes.append(outcome)
            show(outcome)

    try:
        found = languages(options.language, scratch)
        pairs = [(language, one) for language in found for one in chosen]
        if options.divide:
            today = date.today().toordinal()
            pairs = [
                (language, one)
                for language, one in pairs
                if not one.is_costly or language is found[(today + one.numbers[0]) % len(found)]
            ]
        pairs.sort(key=lambda pair: -pair[1].seconds)
        with ThreadPoolExecutor(options.at_once) as pool:
            for task in [pool.submit(finish, *pair) for pair in pairs]:
                task.result()
        outcomes = repeat_failed(outcomes, {one.name: one for one in found}, clusters, scratch)
    except subprocess.CalledProcessError as error:
        print(f"cannot build an adapter: {error}", file=sys.stderr)
        return 1
    finally:
        clusters.close()
        if not options.keep:
            shutil.rmtree(scratch, ignore_errors=True)
    failed = sum(outcome.verdict == "FAILED" for outcome in outcomes)
    print(f"{len(outcomes)} scenarios, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
