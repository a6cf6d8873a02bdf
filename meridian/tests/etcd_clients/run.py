#!/usr/bin/env python3
"""Runs the usual etcd client of each language against a cluster from `meridian init`.

The clients are unchanged. They use TLS, and log in to a second tenant with a password.
"""

import argparse
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "client/conformance"))

import drivers
from adapter import Adapter, Failed, Language, expect
from production import PREFIX, Production

_TOUR = {"read": "1", "swapped": [True, False], "watched": "2", "renewed": 60, "leased": [True, False]}


def check(cluster: Production, language: Language, log: Path) -> None:
    key = PREFIX + language.name
    driver = Adapter(language, cluster.driver_variables(), log)
    try:
        answer = driver.ask("tour", key=key, seconds=90)
        expect({name: answer.get(name) for name in _TOUR}, _TOUR, "results")
        burst = driver.answer(driver.send("load", calls=[{"command": "kv_get", "key": key}], total=20), 90)
        expect((burst["succeeded"], burst["failure"]), (20, None), "calls at once")
    finally:
        driver.kill()

    expect(cluster.in_tenant("kv", "get", key, "--print-value-only").strip(), "2", "the value in the tenant")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary `meridian`")
    parser.add_argument("--language", action="append", choices=drivers.CLIENTS, help="only this one; can be repeated")
    options = parser.parse_args()
    languages = [drivers.build(name) for name in options.language or drivers.CLIENTS]

    has_failed = False
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="meridian-etcd-clients-")))
        cluster = Production(options.program.resolve(), folder, cleanup)
        for language in languages:
            log, name = folder / f"{language.name}.log", f"{language.name} ({drivers.CLIENTS[language.name]})"
            try:
                check(cluster, language, log)
                print(f"{name}: passed", flush=True)
            except Failed as failure:
                has_failed = True
                print(f"{name}: FAILED: {failure}\n{log.read_text(errors='replace')[-4000:]}", flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
