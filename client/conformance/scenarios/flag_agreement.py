"""A program gets the results of a member: for each condition, for its whole target, and for its own types."""

import json
import urllib.request
from typing import Any

from adapter import ensure, eventually, expect
from cluster import Store
from scenario import Run, scenario
from scenarios import flag_cases
from scenarios.access import allow, token_file
from scenarios.flag_cases import CONTEXTS, LOGIC, switch
from scenarios.flag_definitions import SWITCH, Flags, case
from scenarios.life_cycle import evaluate, expect_sales, sell, start_experiment

_LABELS = {"tier": "canary", "zone": "a"}
_QUERY = "?region=eu&labels=tier=canary,zone=a"
_PLACES = {"in-region": "region/eu", "with-label": "labels/tier=canary"}


def values_of(answer: dict[str, Any]) -> dict[str, Any]:
    return {one["key"]: one["value"] for one in answer["flags"]}


def define_by_place(run: Run, store: Store, definitions: dict[str, Any], flag: dict[str, Any]) -> None:
    """Adds a flag for each of `_PLACES`, which has its rules only there."""
    document = f"{run.application}/flags"
    store.put(document, definitions | {"flags": definitions["flags"] | dict.fromkeys(_PLACES, SWITCH)})
    for name, place in _PLACES.items():
        store.put(document, {"flags": {name: flag}}, place)


@scenario(110, 111, title="each condition, in a region and in an outage", seconds=6)
def each_condition(run: Run) -> None:
    expect(flag_cases.operators_without_case(), [], "operators without a case")
    store = run.secured_store()
    define_by_place(run, store, flag_cases.definitions(), switch({"attribute": "value", "some": {"equals": 42}}))
    path = f"/flags/{run.application}/prod/ofrep/v1/evaluate/flags{_QUERY}"
    expected = [values_of(store.request("POST", path, {"context": context})) for context in CONTEXTS]
    ensure(all(any(values[name] for values in expected) for name in _PLACES), "the member uses region and labels")

    file = token_file(run, store)
    allow(run, store, "evaluate")
    relay = run.relay(run.clusters.secured().members[0])
    flags = Flags(run, run.adapter(relay.url, token_file=file, region="eu"), labels=_LABELS)
    eventually(6.0, "the program has the flags", lambda: flags.values(CONTEXTS[:1]) == expected[:1])
    relay.stop()

    differences = [
        f"{flag_cases.definitions()['flags'].get(name, name)} with {context!a}: the member has {value}"
        for context, values, found in zip(CONTEXTS, expected, flags.values(CONTEXTS), strict=True)
        for name, value in values.items()
        if found.get(name) != value
    ]
    ensure(not differences, "\n".join([f"{len(differences)} results differ", *differences[:8]]))
    run.notes.append(f"{sum(map(len, expected))} equal results")


@scenario(112, 113, title="requests for flags have the whole target", seconds=5)
def whole_target(run: Run) -> None:
    store, cluster = run.open_store(), run.clusters.open()
    define_by_place(run, store, {"flags": {}}, switch(LOGIC))
    user, on = {"targetingKey": "42"}, dict.fromkeys(_PLACES, True)
    off = dict.fromkeys(_PLACES, False)

    def ask(url: str, headers: dict[str, str]) -> dict[str, Any]:
        path = f"/flags/{run.application}/prod/ofrep/v1/evaluate/flags"
        body = json.dumps({"context": {"targetingKey": 1234567890123456789}}).encode()
        request = urllib.request.Request(url + path, body, headers | {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as answer:
            return dict(json.load(answer))

    agent = run.agent(cluster, settings={"region": "us", "labels.tier": "canary"})
    headers = {"Meridian-Region": "eu", "Meridian-Labels": "tier=canary,zone=a"}
    for url, unnamed in ((cluster.endpoints, off), (agent.url, off | {"with-label": True})):
        expect(values_of(ask(url, headers)), on, f"OFREP with headers at {url}")
        expect(values_of(ask(url, {})), unnamed, f"OFREP without headers at {url}")
        flags = Flags(run, run.adapter(url, region="eu"), labels=_LABELS)
        expect({name: flags.evaluate(name, False, user)["value"] for name in on}, on, f"single flags at {url}")
        expect(flags.values([user, {"targetingKey": 42}, {"targetingKey": 7}]), [on, on, off], f"all flags at {url}")

    [stream] = ask(cluster.endpoints, headers)["eventStreams"]
    ensure(stream["endpoint"]["requestUri"].endswith(_QUERY), f"the events are those of the target: {stream}")


@scenario(114, title="native types in contexts", seconds=3)
def native_types(run: Run) -> None:
    tests: dict[str, dict[str, Any]] = {
        "targetingKey": {"equals": "1234567890123456789"},
        "created": {"laterThan": "2024-05-31T23:59:59.999Z", "earlierThan": "2024-06-01T00:00:00.001Z"},
        "user.plan": {"equals": "PRO"},
        "groups": {"contains": "staff", "some": {"equals": "staff"}},
        "device": {"equals": "00000000-0000-0000-0000-000000000007"},
        "amount": {"equals": 19.5},
    }
    flags = {"rollout": SWITCH | {"rules": [{"name": "most", "percent": 99, "serve": "on"}]}}
    for name, test in tests.items():
        flags[f"{name}-here"] = switch({"attribute": name} | test)
        flags[f"{name}-asked"] = switch({"attribute": name} | test, LOGIC)
    run.open_store().put(f"{run.application}/flags", {"flags": flags})

    relay = run.relay()
    adapter = run.start({"MERIDIAN_ENDPOINTS": relay.url, "TZ": "Asia/Tokyo"})
    results = adapter.do("native_flags", application=run.application, environment="prod")["results"]
    expect([[name for name in flags if not one.get(name)] for one in results], [[], [], []], "flags that are not on")
    expect(relay.requests("/ofrep/"), len(results), "requests")


@scenario(115, 116, title="one warning for a mistake; all flags are no usage", seconds=3)
def mistakes(run: Run) -> None:
    store = run.open_store()
    rollout = SWITCH | {"rules": [{"name": "most", "percent": 99, "serve": "on"}]}
    without_value = {"variants": {"on": True}, "enabled": False}
    store.put(f"{run.application}/flags", {"flags": {"most": rollout, "unused": SWITCH, "none": without_value}})
    flags = Flags(run, run.adapter())
    expect(flags.values([{"targetingKey": "ann"}]), [{"most": True, "unused": False}], "all flags")

    flags.evaluate_all([case(name, False, {"targeting_key": "private"}) for name in ("most", "misspelt")] * 3)
    lines = [one["text"] for one in flags.adapter.find("log") if one["level"] == "warning"]
    counts = [sum(word in line for line in lines) for word in ("targetingKey", "misspelt", "private")]
    expect(counts, [1, 1, 0], f"the warnings {lines}")
    flags.adapter.do("close")

    def usage() -> dict[str, int]:
        found = store.request("GET", f"/v1/applications/{run.application}/flag-usage?environment=prod")["flags"]
        return {f"{flag['flag']}={one['variant']}": one["count"] for flag in found for one in flag["variants"]}

    expect(eventually(3.0, "the usage is reported", usage), {"most=off": 3}, "usage")


@scenario(117, title="events count with the rules of their region", seconds=6)
def events_of_region(run: Run) -> None:
    store = run.open_store()
    early = run.adapter(region="us")
    evaluate(run, early)
    start_experiment(run, store)
    basket = {"rules": [{"name": "law", "serve": "off"}]}
    store.put(f"{run.application}/flags", {"flags": {"basket": basket}}, "region/eu")

    # Users in `eu` never see the experiment.
    excluded = run.adapter(region="eu")
    place = {"application": run.application, "environment": "prod"}
    excluded.do("track", **place, flag="basket", name="purchase", amount=1_000, users=["ann", "bob"])
    excluded.do("close")

    # This user got the program's default, because the flag did not exist yet. Rust does not remember evaluations.
    if run.language.name != "rust":
        early.do("track", **place, flag="basket", name="purchase", amount=1_000, users=["ann"])
    early.do("close")

    included = run.adapter(region="us")
    evaluate(run, included)
    sell(run, included, "us")
    included.do("close")
    expect_sales(run, store, 1)
