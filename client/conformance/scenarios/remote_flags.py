"""Flags that the program asks a member for."""

import time

from adapter import PATIENCE, ensure, ensure_fast, eventually, expect
from cluster import Store
from relay import Relay
from scenario import Run, scenario
from scenarios.flag_definitions import PRO, SWITCH, Flags, case, define, store_keys


def expect_last_result(run: Run, flags: Flags, relay: Relay, name: str) -> None:
    """A flag that is on for `PRO` is asked from a member, and survives an outage."""
    flags.adapter.open(run.limits)
    expect(flags.result("constant", False), (True, "STATIC", None), "a flag without rules")
    expect(relay.requests("/ofrep/"), 0, "requests for a flag without rules")
    expect(flags.result(name, False, PRO), (True, "TARGETING_MATCH", None), "result of the member")
    ensure(relay.requests("/ofrep/"), "a member is asked")
    relay.block()
    first = flags.evaluate(name, False, PRO)
    expect((first["value"], first["reason"]), (True, "STALE"), "first result while the member is silent")
    ensure_fast(first["seconds"], 0.6, "this evaluation")
    flags.adapter.wait_for_state("stale", 8.0)
    lines = len([one for one in flags.adapter.find("log") if one["level"] != "debug"])
    expect(flags.result(name, False, PRO), (True, "STALE", None), "result in the outage")
    ensure_fast(flags.usual_seconds(name, PRO), 0.02, "an evaluation in the outage")
    stranger = {"targetingKey": "nobody", "plan": "unknown"}
    value, _, error = flags.result(name, True, stranger)
    ensure(value is True and error not in (None, "FLAG_NOT_FOUND"), f"without a last result: {value}, {error}")
    ensure_fast(flags.usual_seconds(name, stranger), 0.02, "an evaluation without a last result")
    expect(flags.result("constant", False), (True, "STATIC", None), "a flag without rules in the outage")
    lines = len([one for one in flags.adapter.find("log") if one["level"] != "debug"]) - lines
    ensure(lines <= 2, f"the evaluations in the outage log {lines} lines")
    relay.unblock()
    eventually(8.0, "the member is asked again", lambda: flags.result(name, False, PRO)[1] == "TARGETING_MATCH")


@scenario(72, title="flags with stored keys", seconds=8)
def stored_keys(run: Run) -> None:
    store = run.open_store()
    define(run, store)
    store_keys(run, store, "ann")
    relay = run.relay()
    flags = Flags(run, run.adapter(relay.url))
    expect_last_result(run, flags, relay, "vip")
    store_keys(run, store, "bob")
    eventually(3.0, "the new keys apply", lambda: flags.evaluate("vip", True, PRO)["value"] is False)


@scenario(101, title="last results end with their definitions", seconds=8)
def last_results(run: Run) -> None:
    store = run.open_store()
    define(run, store)
    store_keys(run, store, "ann")
    relay = run.relay()
    flags = Flags(run, run.adapter(relay.url))
    flags.adapter.open(run.limits)
    found = flags.evaluate("vip", False, PRO)
    expect((found["value"], found["provider"]), (True, "ready"), "the flag and its provider")
    store_keys(run, store, "bob")
    wait_for_changes(run, store, flags)
    relay.stop()
    eventually(6.0, "the provider is stale", lambda: flags.evaluate("constant", False)["provider"] == "stale")
    expect(flags.evaluate("vip", False, PRO)["value"], False, "the flag of a user who was removed before the outage")
    relay.unblock()
    eventually(8.0, "the provider is ready", lambda: flags.evaluate("constant", False)["provider"] == "ready")


@scenario(102, title="killed prerequisite in an outage", seconds=4)
def killed_prerequisite(run: Run) -> None:
    store = run.open_store()
    define(run, store)
    store_keys(run, store, "ann")
    for_vips = SWITCH | {"rules": [{"name": "vips", "if": {"segment": "vips"}, "serve": "on"}]}
    chain = {
        name: for_vips | {"requires": [{"flag": required, "variants": ["on"]}]}
        for name, required in (("vip", "risky"), ("lounge", "vip"))
    }
    store.put(f"{run.application}/flags", {"flags": chain}, "environment/prod")
    relay = run.relay()
    flags = Flags(run, run.adapter(relay.url))
    flags.adapter.open(run.limits)
    expect([flags.evaluate(name, False, PRO)["value"] for name in chain], [True, True], "flags before the change")
    store.run("flag", "off", run.application, "risky", "--everywhere")
    wait_for_changes(run, store, flags)
    relay.stop()
    for name in chain:
        found = flags.evaluate(name, True, PRO)
        expect((found["value"], found["error"]), (False, None), f"{name}, whose prerequisite is killed")
    expect(flags.result("risky", True, PRO), (False, "DISABLED", None), "the killed flag")


def wait_for_changes(run: Run, store: Store, flags: Flags) -> None:
    """Waits until the program has the present definitions, without an evaluation: a later document has arrived."""
    store.put(run.limits, {"max_items": 2})
    flags.adapter.wait_for("changed", 3.0, value={"max_items": 2, "countries": []})
    # A client may load stored keys before it uses their definitions.
    time.sleep(0.3 * PATIENCE)


@scenario(74, title="rate limit", seconds=8)
def rate_limit(run: Run) -> None:
    store = run.tenant_store()
    define(run, store)
    store_keys(run, store, "ann")
    relay = run.relay()
    flags = Flags(run, run.adapter(relay.url, tenant=run.application, instance="-"))
    expect(flags.evaluate("vip", False, PRO)["value"], True, "value before the limit")
    run.clusters.open().store.run("tenant", "quota", run.application, "--requests-per-second", "2")
    before, began = len(relay.paths), time.monotonic()
    results = flags.evaluate_all([case("vip", False, PRO)] * 60)
    ensure_fast(time.monotonic() - began, 1.5, "evaluating 60 times at the limit")
    expect({(one["value"], one["error"]) for one in results}, {(True, None)}, "results at the limit")
    for _ in range(6):
        answer = flags.adapter.ask("kv_get", key="nothing")
        ensure(answer.get("code") in (None, "RATE_EXCEEDED"), f"a read waits or has the member's error: {answer}")
    requests, seconds = len(relay.paths) - before, time.monotonic() - began
    # In each second, two requests succeed and one is refused.
    ensure(requests <= 5 + 3 * seconds, f"the client respects `Retry-After`: {requests} requests in {seconds:.1f} s")
