"""Feature flags through OpenFeature."""

import json
from typing import Any

from adapter import Adapter, eventually, expect
from scenario import Run, scenario
from scenarios.flag_definitions import Flags

_FLAGS = {
    "flags": {
        "new-basket": {
            "state": "ENABLED",
            "variants": {"on": True, "off": False},
            "defaultVariant": "off",
            "targeting": {"if": [{"==": [{"var": "plan"}, "pro"]}, "on", "off"]},
        },
        "colour": {"state": "ENABLED", "variants": {"blue": "blue"}, "defaultVariant": "blue"},
        "limit": {"state": "ENABLED", "variants": {"low": 2.5}, "defaultVariant": "low"},
        "page": {"state": "ENABLED", "variants": {"a": {"rows": [1, 2]}}, "defaultVariant": "a"},
    }
}


def evaluate(run: Run, adapter: Adapter, name: str, kind: str, default: Any, **context: Any) -> tuple[Any, Any]:
    """The value and the error of a flag."""
    fields: dict[str, Any] = {"application": run.application, "environment": "prod"}
    answer = adapter.ask("flag", name=name, type=kind, default=default, context=context, **fields)
    return answer.get("value"), answer.get("error")


def expect_flags(run: Run, adapter: Adapter) -> None:
    pro = {"targetingKey": "ann", "plan": "pro"}
    expect(evaluate(run, adapter, "new-basket", "boolean", False, **pro), (True, None), "boolean")
    expect(
        evaluate(run, adapter, "new-basket", "boolean", True, targetingKey="ann"), (False, None), "boolean for others"
    )
    expect(evaluate(run, adapter, "colour", "string", "red"), ("blue", None), "text")
    expect(evaluate(run, adapter, "limit", "number", 1.0), (2.5, None), "number")
    expect(evaluate(run, adapter, "page", "object", {}), ({"rows": [1, 2]}, None), "object")


@scenario(44, title="flags")
def flags(run: Run) -> None:
    store = run.open_store()
    store.run("flag", "import", run.application, "-", "--from", "flagd", given=json.dumps(_FLAGS))
    adapter = run.adapter()
    expect_flags(run, adapter)
    expect(evaluate(run, adapter, "nothing", "boolean", True), (True, "FLAG_NOT_FOUND"), "unknown flag")
    expect(evaluate(run, adapter, "colour", "boolean", True), (True, "TYPE_MISMATCH"), "wrong type")


@scenario(45, title="flags from an agent without members", seconds=6)
def flags_without_members(run: Run) -> None:
    cluster = run.own_cluster()
    cluster.store.run("flag", "import", run.application, "-", "--from", "flagd", given=json.dumps(_FLAGS))
    agent = run.agent(cluster, http={"serve": [f"{run.application}/*"], "prefetch": [f"{run.application}/flags"]})
    adapter = run.start({"MERIDIAN_ENDPOINTS": agent.url})
    found = ({"rows": [1, 2]}, None)
    eventually(10.0, "the agent serves flags", lambda: evaluate(run, adapter, "page", "object", {}) == found)
    expect_flags(run, adapter)
    unserved = Flags(run, adapter, application="other").evaluate("new-basket", True)
    expect((unserved["value"], unserved["error"]), (True, "GENERAL"), "a flag that the agent does not serve")
    # Besides the prefetched flags, the agent keeps those of prod for later programs. They arrive over another stream.
    eventually(10.0, "the agent keeps the flags", lambda: agent.metric("meridian_agent_documents") == 2)
    for member in cluster.members:
        member.kill()
    expect_flags(run, adapter)
    # A program that starts during the outage.
    expect_flags(run, run.start({"MERIDIAN_ENDPOINTS": agent.url}))
