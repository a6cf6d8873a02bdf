"""Many changes, many documents, callbacks and processes."""

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from adapter import PATIENCE, NotApplicable, ensure, ensure_fast, eventually, expect
from keyspace import Keys
from scenario import Run, scenario
from scenarios.reports import instance_names, reported, wait_for_report

_DOCUMENTS = 1_000


@scenario(35, title="many changes in a short time", seconds=8, is_costly=True)
def many_changes(run: Run) -> None:
    store = run.open_store({"max_items": 1, "countries": ["x" * 50_000]})
    adapter = run.adapter()
    adapter.open(run.limits)
    store.put(run.limits, {"max_items": 2, "countries": ["y" * 50_000]})
    adapter.wait_for("changed", 2.0)
    before = adapter.memory()

    ends = time.monotonic() + 3.0

    def write(first: int) -> int:
        """As many changes as the member accepts in the time."""
        number = first
        while time.monotonic() < ends:
            number += 1
            store.put(run.limits, {"max_items": number % 1_000, "countries": ["z" * 50_000]})
        return number - first

    with ThreadPoolExecutor(4) as pool:
        changes = sum(pool.map(write, range(0, 4_000, 1_000)))
    store.put(run.limits, {"max_items": 777})
    adapter.wait_for("changed", 5.0, value={"max_items": 777, "countries": []})
    ensure(len(adapter.find("changed")) <= changes + 2, "there are not more callbacks than changes")
    grown = (adapter.memory() - before) >> 20
    ensure(grown < 64, f"the memory grows by {grown} MiB")


@scenario(36, title="slow callback", seconds=6)
def slow_callback(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    adapter.open(run.limits)
    adapter.ask("callbacks", sleep=3.0 * PATIENCE)
    store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 1.0)
    number, ends = 2, time.monotonic() + 1.0 * PATIENCE
    # The adapters reject more than 1,000 items, and an optimised member accepts more changes than that in the time.
    while time.monotonic() < ends and number < 1_000:
        number += 1
        store.put(run.limits, {"max_items": number})
    eventually(1.0, "`get` returns the last value at once", lambda: adapter.value()["max_items"] == number)
    adapter.wait_for("changed", 5.0, value={"max_items": number, "countries": []})
    time.sleep(0.3)
    expect(len(adapter.find("changed")), 2, "number of callbacks")


@scenario(37, title="failing callback")
def failing_callback(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    adapter.open(run.limits)
    adapter.ask("callbacks", fail=True)
    for number in (2, 3):
        revision = store.put(run.limits, {"max_items": number})
        adapter.wait_for("changed", 1.0, value={"max_items": number, "countries": []})
    line = adapter.wait_for("log", 1.0, level="error")["text"]
    ensure("limits" in line, f"the log names the document: {line}")
    eventually(2.0, "the status has the problem", lambda: "callback" in str(adapter.status()["trouble"]))
    eventually(8.0, "the report has the revision", lambda: reported(run).get("rejected_revision") == revision)
    expect((reported(run)["state"], reported(run)["place"]), ("failed", "callback"), "report")
    adapter.ask("callbacks", fail=False)
    store.put(run.limits, {"max_items": 4})
    wait_for_report(run, "current")
    expect(adapter.status()["trouble"], None, "trouble after a successful callback")


@scenario(38, title="fork", seconds=4)
def fork(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    adapter.open(run.limits)
    keys = Keys(store, run.application)
    adapter.do("register", id="r", key=keys.name("parent"), value="here", ttl=60)
    registered = keys.stored("parent")
    if adapter.ask("fork", id="a", workers=4).get("unsupported"):
        raise NotApplicable("there is no `fork`")
    time.sleep(0.3)
    store.put(run.limits, {"max_items": 2})
    for number in range(4):
        found = adapter.wait_for("worker", 5.0, number=number)
        expect((found["value"]["max_items"], found["closed"]), (2, True), f"worker {number}")
    adapter.wait_for("changed", 1.0, value={"max_items": 2, "countries": []})
    wait_for_report(run, "current")
    expect(instance_names(run), [run.application], "instances after the workers have closed their clients")
    expect(keys.stored("parent"), registered, "the parent's registration")


@scenario(39, title="1,000 documents", seconds=15, is_costly=True, runs_alone=True)
def many_documents(run: Run) -> None:
    cluster = run.own_cluster()
    store = cluster.store

    def write(value: int) -> None:
        for first in range(0, _DOCUMENTS, 100):
            edits = [
                {
                    "set_content": {
                        "layer": {"application": run.application, "document": f"d{number}"},
                        "document": {"value": value},
                    }
                }
                for number in range(first, first + 100)
            ]
            store.request("POST", "/v1/changes", {"edits": edits})

    write(1)
    adapter = run.adapter(cluster.endpoints)
    adapter.ask("count")
    began = time.monotonic()
    opened = [
        adapter.send("open", id=str(number), application=run.application, document=f"d{number}", type="any")
        for number in range(_DOCUMENTS)
    ]
    for number in opened:
        expect(adapter.answer(number).get("state"), "connected", "state")
    seconds = time.monotonic() - began
    ensure_fast(seconds, 5.0, "opening all documents")
    write(2)
    eventually(10.0, "all changes arrive", lambda: len(adapter.find("changed", value={"value": 2})) >= _DOCUMENTS)
    # One for the stream, and idle ones for reads and reports.
    ensure(len(adapter.connections()) <= 6, f"{len(adapter.connections())} connections")


@scenario(43, title="end", seconds=8)
def end(run: Run) -> None:
    run.open_store()
    adapter = run.adapter()
    fields: dict[str, Any] = {"application": run.application, "document": "limits", "environment": "prod"}
    adapter.ask("cycle", times=1, **fields)
    before = adapter.ask("count")["tasks"]
    connections = len(adapter.connections())
    after = adapter.ask("cycle", times=100, **fields)["tasks"]
    ensure(after <= before, f"{after} tasks after 100 clients, {before} before")
    eventually(2.0, "the connections are closed", lambda: len(adapter.connections()) <= connections)
    adapter.open(run.limits)
    adapter.end()
