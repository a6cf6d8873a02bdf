#!/usr/bin/env python3
"""Tests the clients of all languages against real members: see ``README.md``."""

import argparse
import contextlib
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
from pathlib import Path

import frameworks
import processes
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


@dataclass(frozen=True)
class Session:
    """What all scenarios of one start of this program share."""

    clusters: Clusters
    scratch: Path
    is_thorough: bool


def run_one(language: Language, scenario: Scenario, session: Session) -> Outcome:
    folder = session.scratch / language.name / str(scenario.numbers[0])
    if folder.exists():
        folder = folder.with_name(f"{folder.name}-again")
    folder.mkdir(parents=True)
    run = Run(language, session.clusters, folder, session.is_thorough)
    began = time.monotonic()
    verdict, reason = "passed", ""
    try:
        if exception := language.exceptions.get(str(scenario.numbers[0])):
            raise NotApplicable(exception)
        with run.cleaned():
            scenario.run(run)
        reason = "; ".join(run.notes)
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
        f"{outcome.language:<8} {numbers:>10}  {outcome.scenario.title:<40} {outcome.verdict} ({outcome.seconds:.1f} s)"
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
        help="run scenarios that need much processor time with one language only, which the commit chooses",
    )
    parser.add_argument(
        "--slow", action="store_true", help="also run slow scenarios, and others with more faults and cases"
    )
    parser.add_argument("--old-program", type=Path, metavar="PATH", help="`meridian` of an earlier release")
    parser.add_argument(
        "--at-once", type=int, default=10, metavar="N", help="run N scenarios side by side; default: 10"
    )
    parser.add_argument("--list", action="store_true", help="print the scenarios")
    parser.add_argument("--first-port", type=int, default=int(os.environ.get("CONFORMANCE_PORT", "24000")))
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the data and logs in this new folder")
    return parser.parse_args()


def descriptions(wanted: list[str]) -> list[Path]:
    """The files ``conformance.json`` of these languages, or of all that run by default."""
    described = [*_HERE.parent.glob("*/conformance.json"), *_HERE.glob("*/conformance.json")]
    files = {file.parent.name: file for file in sorted(described)}
    unknown = [name for name in wanted if name not in files]
    if unknown:
        sys.exit(f"no adapter for {', '.join(unknown)}: expected client/{unknown[0]}/conformance.json")
    settings = {name: json.loads(file.read_text()) for name, file in files.items()}
    by_default = [name for name, found in settings.items() if not found.get("only_by_name")]
    return [files[name] for name in wanted or by_default]


def selected(scenarios: list[Scenario], options: argparse.Namespace) -> list[Scenario]:
    if options.scenario:
        return [one for one in scenarios if set(one.numbers) & set(options.scenario)]
    return [one for one in scenarios if options.slow or options.list or not one.is_slow]


def print_list(files: list[Path], options: argparse.Namespace) -> None:
    rows = [(one, "") for one in sorted(selected(SCENARIOS, options), key=lambda one: one.numbers)]
    rows += [(one, f"{file.parent.name}: ") for file in files for one in selected(frameworks.of(file), options)]
    for one, language in rows:
        print(f"{', '.join(map(str, one.numbers)):>10}  {language}{one.title}{' (slow)' if one.is_slow else ''}")


def commit_id() -> str:
    """The first digits of the commit under test. Zeros if it is unknown."""
    with contextlib.suppress(OSError, subprocess.CalledProcessError):
        command = ["git", "rev-parse", "HEAD"]
        return subprocess.check_output(command, cwd=_HERE, stderr=subprocess.DEVNULL, text=True)[:7]
    return "0" * 7


def share(scenarios: list[Scenario], file: Path, files: list[Path]) -> list[Scenario]:
    """The scenarios of one language, if each costly one runs with only one of them. Prints the choice."""
    commit, place = commit_id(), sorted(files).index(file)
    kept = [one for one in scenarios if not one.is_costly or place == (int(commit, 16) + one.numbers[0]) % len(files)]
    costly = sorted(one.numbers[0] for one in kept if one.is_costly)
    print(f"commit {commit}: {file.parent.name} runs the costly scenarios {costly}", flush=True)
    return kept


def plan(files: list[Path], options: argparse.Namespace, scratch: Path) -> list[tuple[Language, Scenario]]:
    """Builds the adapters, and returns what is to run, long scenarios first."""
    pairs: list[tuple[Language, Scenario]] = []
    for file in files:
        scenarios = selected(SCENARIOS + frameworks.of(file), options)
        if options.divide:
            scenarios = share(scenarios, file, files)
        language = Language.load(file, scratch / "adapters" / file.parent.name)
        pairs += [(language, one) for one in scenarios if one.needs_sdk or file == files[0]]
    return sorted(pairs, key=lambda pair: -pair[1].seconds)


def run_all(pairs: list[tuple[Language, Scenario]], session: Session, at_once: int) -> list[Outcome]:
    lock = threading.Lock()

    def finish(pair: tuple[Language, Scenario]) -> Outcome:
        outcome = run_one(*pair, session)
        with lock:
            show(outcome)
        return outcome

    with ThreadPoolExecutor(at_once) as pool:
        outcomes = list(pool.map(finish, [pair for pair in pairs if not pair[1].runs_alone]))
    outcomes += [finish(pair) for pair in pairs if pair[1].runs_alone]
    return repeat_failed(outcomes, {language.name: language for language, _ in pairs}, session)


def repeat_failed(outcomes: list[Outcome], languages: dict[str, Language], session: Session) -> list[Outcome]:
    """The outcomes after a second attempt of the failed ones. What passes then is reported and must be repaired."""
    failed = [one for one in outcomes if one.verdict == "FAILED"]
    if len(failed) > _REPEATED_MAX or os.environ.get("ONE_ATTEMPT"):
        return outcomes
    result = [one for one in outcomes if one.verdict != "FAILED"]
    for before in failed:
        outcome = run_one(languages[before.language], before.scenario, session)
        show(outcome)
        if outcome.verdict == "passed":
            print(f"FLAKY: {before.language} {before.scenario.title}", flush=True)
        result.append(outcome)
    return result


def main() -> int:
    options = arguments()
    load_scenarios()
    files = descriptions(options.language)
    if options.list:
        print_list(files, options)
        return 0
    if options.program is None:
        sys.exit("name the program `meridian`, for example target/debug/meridian")
    # Data in memory: the scenarios would otherwise wait for thousands of flushes.
    parent = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    scratch = Path(options.keep or tempfile.mkdtemp(prefix="meridian-conformance-", dir=parent)).resolve()
    scratch.mkdir(parents=True, exist_ok=options.keep is None)
    old_program = options.old_program and options.old_program.resolve()
    clusters = Clusters(options.program.resolve(), scratch / "members", options.first_port, old_program)

    def stop(*_: object) -> None:
        # Adapters end with their standard input; members and other programs would stay.
        processes.kill_all()
        clusters.kill()
        os._exit(143)

    signal.signal(signal.SIGTERM, stop)
    try:
        outcomes = run_all(plan(files, options, scratch), Session(clusters, scratch, options.slow), options.at_once)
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
