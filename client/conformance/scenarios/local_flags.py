"""Flags that the program evaluates itself, from definitions that it follows like a document."""

from adapter import ensure, ensure_fast, eventually, expect
from scenario import Run, scenario
from scenarios.access import allow, token_file
from scenarios.flag_definitions import PRO, SWITCH, Flags, case, define
from scenarios.reports import wait_for_report

_EVALUATIONS = 200


@scenario(66, 67, title="flags without a request, usage", seconds=4)
def without_request(run: Run) -> None:
    store = run.open_store()
    define(run, store)
    relay = run.relay()
    flags = Flags(run, run.adapter(relay.url))
    expect(flags.result("constant", False), (True, "STATIC", None), "a flag without rules")
    expect(flags.evaluate("nothing", True)["error"], "FLAG_NOT_FOUND", "an unknown flag")
    wait_for_report(run, "current", "flags")
    before = relay.writes
    contexts = [
        {"targetingKey": f"u{number}", "plan": "free" if number % 4 else "pro"} for number in range(_EVALUATIONS)
    ]
    results = flags.evaluate_all([case("basket", False, context) for context in contexts])
    expected = [(True, "on") if context["plan"] == "pro" else (False, "off") for context in contexts]
    expect([(one["value"], one["variant"]) for one in results], expected, "results")
    expect(relay.requests("/ofrep/"), 0, "requests for evaluations")
    ensure(relay.writes - before < 20, f"the client sends data {relay.writes - before} times while it evaluates")
    flags.adapter.do("close")

    def usage() -> dict[str, int]:
        found = store.request("GET", f"/v1/applications/{run.application}/flag-usage?environment=prod")["flags"]
        return {one["variant"]: one["count"] for flag in found if flag["flag"] == "basket" for one in flag["variants"]}

    counts = eventually(3.0, "the usage is reported at `close`", usage)
    expect(counts, {"on": _EVALUATIONS // 4, "off": _EVALUATIONS * 3 // 4}, "usage")


@scenario(68, title="flag and document, one change", seconds=4)
def same_revision(run: Run) -> None:
    store = run.open_store()

    def write(number: int) -> None:
        contents = {
            "page": {"n": number},
            "flags": {"flags": {"odd": SWITCH | {"default": "on" if number % 2 else "off"}}},
        }
        edits = [
            {"set_content": {"layer": {"application": run.application, "document": name}, "document": content}}
            for name, content in contents.items()
        ]
        store.request("POST", "/v1/changes", {"edits": edits})

    write(0)
    adapter = run.adapter()
    expect(Flags(run, adapter).evaluate("odd", True)["value"], False, "first value")
    adapter.open(f"{run.application}/page", "any", beside_flag="odd")
    for number in range(1, 11):
        write(number)
        found = adapter.wait_for("changed", 3.0, value={"n": number})
        expect(found["beside_flag"], number % 2 == 1, f"the flag in the callback of change {number}")
    # The plain document is another value than the definitions.
    adapter.open(f"{run.application}/flags", "any", id="plain")
    expect(adapter.value("plain")["flags"]["odd"]["default"], "off", "the document `flags`")


def expect_last_definitions(flags: Flags, when: str) -> None:
    expect(flags.result("basket", False, PRO), (True, "TARGETING_MATCH", None), f"a flag with rules {when}")
    killed = flags.evaluate("risky", True, PRO)
    expect((killed["value"], killed["error"]), (False, None), f"a killed flag {when}")
    ensure_fast(flags.usual_seconds("basket", PRO), 0.02, f"an evaluation {when}")


@scenario(69, 70, title="flags in an outage, and from the cache", seconds=10)
def outage(run: Run) -> None:
    store = run.open_store()
    define(run, store)
    relay, folder = run.relay(), run.folder("flags")
    flags = Flags(run, run.adapter(relay.url), cache=str(folder))
    expect(flags.evaluate("risky", False, PRO)["value"], True, "value before the flag is killed")
    [file] = eventually(3.0, "the cache has a file", lambda: list(folder.glob("*.last")))
    before = file.read_bytes()
    define(run, store, is_killed=True)
    eventually(2.0, "the flag is killed", lambda: flags.evaluate("risky", True, PRO)["value"] is False)
    eventually(3.0, "the cache has the change", lambda: file.read_bytes() != before)
    flags.adapter.open(run.limits)
    relay.block()
    expect_last_definitions(flags, "while the member is silent")
    relay.stop()
    flags.adapter.wait_for_state("stale", 5.0)
    expect_last_definitions(flags, "in the outage")
    flags.adapter.kill()
    adapter = run.adapter(relay.url)
    expect_last_definitions(Flags(run, adapter, cache=str(folder)), "from the cache")
    adapter.kill()
    empty = Flags(run, run.adapter(relay.url))
    answer = empty.evaluate("constant", False)
    expect(answer["value"], False, "value without definitions")
    ensure(answer["error"] not in (None, "FLAG_NOT_FOUND"), f"the error without definitions: {answer}")
    ensure_fast(empty.usual_seconds("basket", PRO), 0.02, "an evaluation without definitions")
    relay.unblock()
    eventually(8.0, "the flags recover", lambda: empty.result("constant", False) == (True, "STATIC", None))


@scenario(71, title="flags with only `evaluate`", seconds=4)
def only_evaluate(run: Run) -> None:
    store = run.secured_store()
    define(run, store)
    file = token_file(run, store)
    allow(run, store, "evaluate")
    relay = run.relay(run.clusters.secured().members[0])
    flags = Flags(run, run.adapter(relay.url, token_file=file))
    expect(flags.result("risky", False, PRO), (True, "TARGETING_MATCH", None), "result")
    define(run, store, is_killed=True)
    eventually(2.0, "the flag is killed", lambda: flags.evaluate("risky", True, PRO)["value"] is False)
    expect(relay.requests("/ofrep/"), 0, "requests for evaluations")
    wait_for_report(run, "current", "flags", store=store)
    expect(flags.adapter.open(flags.document, "any").get("code"), "PERMISSION_DENIED", "the plain document")
