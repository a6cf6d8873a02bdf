"""Random flags and contexts: the program's results must be those of a member."""

import random
import runpy
from pathlib import Path
from typing import Any

from adapter import ensure
from scenario import Run, scenario
from scenarios.flag_definitions import Flags, case

# The generator of the tests with flagd's own providers.
_CASES = Path(__file__).resolve().parents[3] / "node/flagd/providers/cases.py"
_FLAGS = 40
_CONTEXTS = 50
_DEFAULT = "of the program"
_ODD_SHARE = 0.2
# Values that the engines for JSON logic convert or hash in different ways.
_ODD: dict[str, list[Any]] = {
    "targetingKey": ["müller", "用户-7", "😀", "x" * 300, "42"],
    "age": [True, False, "18", "", [18], {"years": 18}, 18.0, 1e21],
    "beta": [1, 0, "true", []],
    "company": ["société", True, 1.5, -7, 42.0, 2**53 - 1, ["acme"], {"id": 7}, ""],
    "country": [20, True, ["DE"], "", "ÖE"],
    "user": ["DE", ["DE"], {"plan": 20}, {}],
    "user.plan": ["DE", "FR"],
    "tags": [[20], [["DE"]], {"DE": True}, 20, []],
    "app": [2, 1.2, "1.2.3.4", "V2", "01.2", " 2", ""],
}


def with_odd_values(context: dict[str, Any], chance: random.Random) -> dict[str, Any]:
    if chance.random() >= _ODD_SHARE:
        return context
    return context | {name: chance.choice(_ODD[name]) for name in chance.sample(sorted(_ODD), 2)}


def differences(run: Run, flags: Flags, application: str, context: dict[str, Any]) -> list[str]:
    """Evaluates all flags at the member and in the program."""
    path = f"/flags/{application}/prod/ofrep/v1/evaluate/flags"
    answers = run.clusters.open().store.request("POST", path, {"context": context})["flags"]
    ensure(len(answers) == _FLAGS, f"the member evaluates {len(answers)} flags")
    results = flags.evaluate_all([case(one["key"], _DEFAULT, context) for one in answers])
    found = []
    for answer, result in zip(answers, results, strict=True):
        expected = (answer.get("value", _DEFAULT), answer.get("variant") or None, "errorCode" in answer)
        if (result["value"], result["variant"] or None, result["error"] is not None) != expected:
            found.append(f"{application} with {context}: the member has {answer}, the program {result}")
    return found


@scenario(75, title="random flags", seconds=8)
def random_flags(run: Run) -> None:
    store, relay = run.clusters.open().store, run.relay()
    adapter = run.adapter(relay.url)
    seeds = range(10 if run.is_thorough else 1)
    found = []
    for seed in seeds:
        generator, chance = runpy.run_path(str(_CASES))["Generator"](seed), random.Random(seed)
        application = f"{run.application}-seed-{seed}"
        store.create(application)
        store.put(f"{application}/flags", generator.definitions(_FLAGS))
        flags = Flags(run, adapter, application=application)
        for context in generator.contexts(_CONTEXTS):
            found += differences(run, flags, application, with_odd_values(context, chance))
    evaluations, requests = len(seeds) * _FLAGS * _CONTEXTS, relay.requests("/ofrep/")
    ensure(not found, "\n".join([f"{len(found)} of {evaluations} results differ", *found[:5]]))
    ensure(requests < evaluations / 4, f"{requests} of {evaluations} evaluations need a request")
    run.notes.append(f"{evaluations} equal results, {requests} with a request")
