"""What members list about a program."""

import time
from typing import Any

from adapter import PATIENCE, ensure, eventually, expect
from cluster import Store
from scenario import Run, scenario

# After this time, a callback counts as failed.
_HANGING_SECONDS = 10.0


def instances(run: Run, store: Store | None = None) -> list[dict[str, Any]]:
    """The instances of the application, by default at the shared member."""
    found = (store or run.clusters.open().store).request("GET", f"/v1/instances?application={run.application}")
    return list(found["instances"])


def instance_names(run: Run) -> list[str]:
    return [one["instance"] for one in instances(run)]


def reported(run: Run, document: str = "limits", store: Store | None = None) -> dict[str, Any]:
    """The row of a document in ``meridian instances list``; empty if the instance has not reported it."""
    rows = [row for one in instances(run, store) if one["instance"] == run.application for row in one["documents"]]
    return next((row for row in rows if row["document"] == document), {})


def wait_for_report(
    run: Run, state: str, document: str = "limits", seconds: float = 8.0, store: Store | None = None
) -> None:
    what = f"`{document}` is reported as `{state}`"
    eventually(seconds, what, lambda: reported(run, document, store).get("state") == state)


@scenario(42, title="reports", seconds=8)
def reports(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    adapter.open(run.limits)
    store.put(run.limits, {"max_items": 2})
    wait_for_report(run, "current", seconds=10.0)
    adapter.ask("close")
    eventually(3.0, "the instance is removed", lambda: not reported(run))


@scenario(77, title="default, unknown environment", seconds=4)
def default_reported(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    adapter.open(f"{run.application}/misspelt", id="document", default={"max_items": 9})
    adapter.open(run.limits, id="environment", environment="production", default={"max_items": 9})
    wait_for_report(run, "default", "misspelt")
    wait_for_report(run, "no-environment")
    for name in ("document", "environment"):
        status = adapter.status(name)
        expect((adapter.value(name)["max_items"], status["state"]), (9, "from-default"), f"with a misspelt {name}")
        ensure(status["trouble"], f"the status says that the {name} is missing")
    store.put(f"{run.application}/misspelt", {"max_items": 2})
    wait_for_report(run, "current", "misspelt")


@scenario(78, title="hanging callback", seconds=16)
def hanging_callback(run: Run) -> None:
    store = run.open_store()
    other = f"{run.application}/other"
    store.put(other, {"max_items": 1})
    adapter = run.adapter()
    adapter.open(run.limits)
    adapter.open(other, id="b")
    wait_for_report(run, "current")
    before = reported(run)["revision"]
    adapter.ask("callbacks", id="a", sleep=_HANGING_SECONDS + 2.0 + PATIENCE)
    store.put(run.limits, {"max_items": 2})
    began = adapter.wait_for("changed", 2.0, id="a")["at"]
    revision = store.put(other, {"max_items": 3})
    adapter.wait_for("changed", 2.0, id="b")
    eventually(3.0, "the other document is reported", lambda: reported(run, "other").get("revision") == revision)
    row = reported(run)
    if time.monotonic() - began < _HANGING_SECONDS - 1:
        expect(row["revision"], before, "reported revision while the callback runs")
    time.sleep(max(0.0, began + _HANGING_SECONDS - 1 - time.monotonic()))
    wait_for_report(run, "failed", seconds=4.0)
    expect(reported(run)["place"], "callback", "place of the problem")
    ensure("callback" in str(adapter.status()["trouble"]), "the status has the problem")
    lines = [str(one["text"]) for one in adapter.find("log") if one["level"] in ("warning", "error")]
    ensure(any("limits" in line for line in lines), f"the log names the document: {lines}")
    wait_for_report(run, "current")
    expect(adapter.status()["trouble"], None, "trouble after the callback has returned")


@scenario(84, title="ended programs free the agent", seconds=8)
def ended_programs(run: Run) -> None:
    run.open_store()
    agent = run.agent(run.clusters.open())
    adapter = run.adapter(agent.url)
    adapter.do("cycle", times=12, application=run.application, document="limits", environment="prod")
    adapter.open(run.limits)
    eventually(5.0, "only the running program has a stream", lambda: agent.metric("meridian_agent_streams") <= 1)
    expect(agent.metric("meridian_agent_documents"), 1, "documents that count towards the agent's limit")
    run.open_store({"max_items": 2})
    adapter.wait_for("changed", 2.0)
