#!/usr/bin/env python3
"""Compares the processor time of a flag with five rules with that in LaunchDarkly's SDK.

    pip install openfeature-sdk launchdarkly-server-sdk
    benchmark/flags.py target/release/meridian 25900

It starts a member on this port and the next. LaunchDarkly's SDK reads the same rules from a file and sends no events. Each evaluation has
another user, whose context exists before the measurement. The programs alternate, and the median of the rounds counts.
"""

import importlib
import json
import logging
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "src"))
sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Member, Ports
from openfeature import api
from openfeature.evaluation_context import EvaluationContext

import meridian_config as meridian

# It has no place among the packages that the type checker needs.
ldclient: Any = importlib.import_module("ldclient")

_ROUNDS, _USERS = 9, 2_000
_COUNTRIES = ["NZ", "IS", "LU"]
_CONDITIONS: list[dict[str, Any]] = [
    {"attribute": "email", "endsWith": "@example.com"},
    {"attribute": "country", "in": _COUNTRIES},
    {"all": [{"attribute": "plan", "equals": "enterprise"}, {"attribute": "seats", ">=": 100}]},
    {"attribute": "app", "version": ">3.0.0"},
]
_CLAUSES: list[list[tuple[str, str, list[Any]]]] = [
    [("email", "endsWith", ["@example.com"])],
    [("country", "in", _COUNTRIES)],
    [("plan", "in", ["enterprise"]), ("seats", "greaterThanOrEqual", [100])],
    [("app", "semVerGreaterThan", ["3.0.0"])],
]


def define(member: Member) -> None:
    rules = [{"name": f"r{number}", "if": condition, "serve": "on"} for number, condition in enumerate(_CONDITIONS)]
    split = {"name": "split", "split": [["on", 20], ["off", 80]]}
    flag = {"variants": {"on": True, "off": False}, "default": "off", "rules": [*rules, split]}
    member.run("app", "create", "shop")
    member.run("config", "set", "shop/flags", "/flags", json.dumps({"basket": flag}))


def launchdarkly(folder: Path) -> Any:
    rules: list[dict[str, Any]] = [
        {"variation": 0, "clauses": [{"attribute": name, "op": op, "values": values} for name, op, values in clauses]}
        for clauses in _CLAUSES
    ]
    split = {"variations": [{"variation": 0, "weight": 20_000}, {"variation": 1, "weight": 80_000}]}
    flag = {"key": "basket", "version": 1, "on": True, "salt": "s", "variations": [True, False], "offVariation": 1}
    flag |= {"rules": [*rules, {"clauses": [], "rollout": split}], "fallthrough": {"variation": 1}}
    (folder / "flags.json").write_text(json.dumps({"flags": {"basket": flag}}))
    source = importlib.import_module("ldclient.integrations").Files.new_data_source([str(folder / "flags.json")])
    return ldclient.LDClient(ldclient.Config("none", update_processor_class=source, send_events=False))


def users(chance: random.Random, is_unique: bool) -> list[dict[str, Any]]:
    """Most reach the last rule. With ``is_unique``, numbers and versions do not repeat either."""
    return [
        {
            "targetingKey": f"user-{number}",
            "email": f"user-{number}@{'example.com' if number % 50 == 0 else 'example.org'}",
            "country": chance.choice(["DE", "FR", "US", "GB", "JP", "BR", "IN"] * 5 + ["NZ"]),
            "plan": chance.choice(["free"] * 7 + ["pro"] * 2 + ["enterprise"]),
            "seats": number if is_unique else chance.choice([1, 2, 5, 10, 25, 50, 100, 500]),
            "app": f"2.{chance.randrange(10)}.{number if is_unique else chance.randrange(4)}",
        }
        for number in (chance.getrandbits(40) for _ in range(_USERS))
    ]


def compare(title: str, shop: meridian.Configuration, theirs: Any, is_unique: bool = False) -> None:
    provider, flags = shop.openfeature_provider(), api.get_client()
    api.set_provider_and_wait(provider)

    def their_context(user: dict[str, Any]) -> Any:
        return ldclient.Context.from_dict(user | {"kind": "user", "key": user["targetingKey"]})

    def open_context(user: dict[str, Any]) -> EvaluationContext:
        return EvaluationContext(user["targetingKey"], user)

    programs: dict[str, tuple[Callable[[dict[str, Any]], Any], Callable[[Any], object]]] = {
        "LaunchDarkly": (their_context, lambda one: theirs.variation("basket", one, False)),
        "flag()": (dict, lambda one: shop.flag("basket", False, one)),
        "provider": (open_context, lambda one: provider.resolve_boolean_details("basket", False, one).value),
        "OpenFeature's client": (open_context, lambda one: flags.get_boolean_value("basket", False, one)),
    }
    times: dict[str, list[float]] = {name: [] for name in programs}
    for number in range(_ROUNDS):
        chosen, shares = users(random.Random(f"{title}{number}"), is_unique), []
        for name, (prepare, evaluate) in programs.items():
            contexts = [prepare(user) for user in chosen]
            began = time.process_time()
            results = [evaluate(context) for context in contexts]
            times[name].append((time.process_time() - began) / _USERS)
            shares.append(results.count(True) / _USERS)
        # The splits hash differently, but must select the same share.
        assert min(shares) > 0.2 and max(shares) - min(shares) < 0.06, shares
    print(title)
    for name, seconds in times.items():
        ratio = statistics.median(own / other for own, other in zip(seconds, times["LaunchDarkly"], strict=True))
        print(f"  {name:<22}{statistics.median(seconds) * 1e6:6.1f} µs  {ratio:4.2f}")


def main(program: Path, port: int, folder: Path) -> None:
    with Member(program, folder, ports=Ports(port - 1)) as member, meridian.Client(member.url, timeout=60) as client:
        define(member)
        shop, theirs = client.config("shop", environment="", cache=""), launchdarkly(folder)
        compare("connected", shop, theirs)
        member.kill()
        compare("without members", shop, theirs)
        compare("without members, and no number or version repeats", shop, theirs, is_unique=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    logging.disable(logging.WARNING)
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(sys.argv[1]).resolve(), int(sys.argv[2]), Path(scratch))
