"""Values and their changes."""

import time
from typing import Any

from adapter import Adapter, ensure, eventually, expect
from cluster import Store
from scenario import Run, scenario
from scenarios.reports import reported, wait_for_report

_QUIET_SECONDS = 0.7


def opened(run: Run, value: dict[str, Any], **fields: Any) -> Adapter:
    """An adapter that follows the document ``limits``."""
    run.open_store(value)
    adapter = run.adapter()
    expect(adapter.open(run.limits, **fields).get("state"), "connected", "state")
    expect(adapter.value()["max_items"], value["max_items"], "first value")
    return adapter


@scenario(1, title="typed value")
def typed_value(run: Run) -> None:
    store = run.open_store({"max_items": 50, "countries": ["DE"]})
    store.put(run.limits, {"max_items": 100}, "environment/prod")
    store.put(run.limits, {"countries": ["DE", "FR"]}, "region/eu")
    adapter = run.adapter()
    expect(adapter.open(run.limits, region="eu"), {"n": 1, "state": "connected"}, "answer")
    expect(adapter.value(), {"max_items": 100, "countries": ["DE", "FR"]}, "value")


@scenario(2, title="change")
def change(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    began = time.monotonic()
    run.open_store({"max_items": 2})
    found = adapter.wait_for("changed", 1.0 + time.monotonic() - began)
    expect(found["value"]["max_items"], 2, "value of the callback")
    expect(adapter.value()["max_items"], 2, "value")
    time.sleep(_QUIET_SECONDS)
    expect(len(adapter.find("changed")), 1, "number of callbacks")


@scenario(3, title="same content")
def same_content(run: Run) -> None:
    adapter = opened(run, {"max_items": 1, "countries": ["DE"]})
    store = run.open_store({"max_items": 1, "countries": ["DE"]})
    # The order of the members is content, too. A higher layer does not change it.
    store.put(run.limits, {"countries": ["DE"], "max_items": 1}, "environment/prod")
    time.sleep(_QUIET_SECONDS)
    expect(adapter.find("changed"), [], "callbacks")


@scenario(4, title="other environment")
def other_environment(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    run.open_store().put(run.limits, {"max_items": 2}, "environment/staging")
    time.sleep(_QUIET_SECONDS)
    expect(adapter.find("changed"), [], "callbacks")


@scenario(5, 6, title="invalid value, valid again", seconds=4)
def invalid_value(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    store = run.open_store({"max_items": "confidential"})
    rejected = eventually(2.0, "the status has the rejected document", lambda: adapter.status()["rejected"])
    expect(rejected["path"], "/max_items", "path of the problem")
    wait_for_report(run, "rejected")
    expect(reported(run)["place"], "/max_items", "path in the report")
    ensure("/max_items" in adapter.logged(), "the log has the path as a JSON pointer")
    before = rejected["revision"]
    store.put(run.limits, {"countries": []})
    eventually(2.0, "a missing field is rejected", lambda: (adapter.status()["rejected"] or {})["revision"] > before)
    expect(adapter.value()["max_items"], 1, "old value")
    expect(adapter.find("changed"), [], "callbacks")
    ensure(run.application in adapter.logged(), "the log names the document")
    ensure("confidential" not in adapter.logged(), "the log has no values")
    store.put(run.limits, {"max_items": 3})
    expect(adapter.wait_for("changed", 1.0)["value"]["max_items"], 3, "new value")
    expect(adapter.status()["rejected"], None, "rejected")


@scenario(7, title="check fails")
def check_fails(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    run.open_store({"max_items": 5000})
    eventually(2.0, "the status has the rejected document", lambda: adapter.status()["rejected"])
    expect(adapter.value()["max_items"], 1, "old value")
    ensure("5000" not in adapter.logged(), "the log has no values")


@scenario(8, title="unknown field")
def unknown_field(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    run.open_store({"max_items": 2, "later": {"nested": [1, None]}})
    expect(adapter.wait_for("changed", 1.0)["value"]["max_items"], 2, "value")


@scenario(9, title="numbers")
def numbers(run: Run) -> None:
    store = run.open_store()
    exact = {"large": 2**53 + 1, "ratio": 1.10, "zero": -0.0, "exponent": 1.5e-7}
    store.put(f"{run.application}/numbers", exact)
    store.put(f"{run.application}/wrong", exact | {"large": 1.5})
    adapter = run.adapter()
    answer = adapter.open(f"{run.application}/numbers", "numbers")
    if answer.get("code") != "INVALID_DOCUMENT":
        expect(adapter.value(), exact, "numbers")
    expect(
        adapter.open(f"{run.application}/wrong", "numbers", id="b").get("code"),
        "INVALID_DOCUMENT",
        "a fraction as integer",
    )


@scenario(10, title="deleted document")
def deleted_document(run: Run) -> None:
    adapter = opened(run, {"max_items": 1})
    run.open_store().delete(run.limits)
    eventually(2.0, "the status says that the document is missing", lambda: adapter.status()["rejected"])
    expect(adapter.value()["max_items"], 1, "old value")
    expect(adapter.open(run.limits, id="b").get("code"), "CONFIG_NOT_FOUND", "a new program")
    answer = adapter.open(run.limits, id="c", default={"max_items": 9})
    expect(answer.get("state"), "from-default", "state of a new program with a default")
    expect(adapter.value("c")["max_items"], 9, "default")


@scenario(11, title="created later")
def created_later(run: Run) -> None:
    store = run.open_store()
    adapter = run.adapter()
    document = f"{run.application}/later"
    adapter.open(document, default={"max_items": 9})
    expect(adapter.value()["max_items"], 9, "default")
    time.sleep(_QUIET_SECONDS)
    expect(adapter.status()["state"], "from-default", "state while the value is the default")
    ensure(adapter.status()["trouble"], "the status says why the value is the default")
    store.put(document, {"max_items": 2})
    expect(adapter.wait_for("changed", 1.0)["value"]["max_items"], 2, "value")
    adapter.wait_for_state("connected", 1.0)
    expect(adapter.status()["trouble"], None, "trouble once the document exists")


@scenario(28, title="secret rotated")
def secret_rotated(run: Run) -> None:
    store = run.open_store()
    store.run("secret", "put", f"{run.application}/db", given="first-s3cret")
    document = f"{run.application}/credentials"
    store.put(document, {"user": "ann", "password": f"${{secret:{run.application}/db}}"})
    adapter = run.adapter()
    adapter.open(document, "credentials")
    expect(adapter.value(), {"user": "ann", "password": "first-s3cret"}, "value")
    store.run("secret", "put", f"{run.application}/db", given="other-s3cret")
    expect(adapter.wait_for("changed", 2.0)["value"]["password"], "other-s3cret", "new secret")
    time.sleep(_QUIET_SECONDS)
    expect(len(adapter.find("changed")), 1, "number of callbacks")


@scenario(29, title="secrets in output")
def secrets_in_output(run: Run) -> None:
    store = run.open_store()
    store.run("secret", "put", f"{run.application}/db", given="first-s3cret")
    document = f"{run.application}/credentials"
    store.put(document, {"user": "ann", "password": f"${{secret:{run.application}/db}}"})
    adapter = run.adapter()
    adapter.open(document, "credentials")
    found = adapter.ask("secret", name=f"{run.application}/db@prod")
    expect(found["value"], "first-s3cret", "value of the secret")
    ensure(f"{run.application}/db" in found["shown"], f"the name of the secret is printed: {found['shown']}")
    shown = found["shown"] + adapter.logged()
    # A document with a secret that has the wrong type, and a callback that fails with the value in its error.
    rejected = adapter.open(document, id="b")
    expect(rejected.get("code"), "INVALID_DOCUMENT", "document of another type")
    adapter.ask("callbacks", fail=True)
    store.run("secret", "put", f"{run.application}/db", given="other-s3cret")
    adapter.wait_for("changed", 2.0)
    missing = adapter.ask("secret", name=f"{run.application}/nothing")
    expect(missing.get("code"), "SECRET_NOT_FOUND", "missing secret")
    time.sleep(0.2)
    shown += adapter.logged() + str(rejected) + str(missing) + (run.scratch / "adapter.log").read_text()
    ensure("s3cret" not in shown, "logs, errors and printed objects have no secrets")


def expect_common_changes(run: Run, store: Store, adapter: Adapter) -> None:
    """Changes two documents together, and compares them in the callbacks."""
    names = ("first", "second")

    def write(number: int) -> None:
        edits = [
            {"set_content": {"layer": {"application": run.application, "document": name}, "document": {"n": number}}}
            for name in names
        ]
        store.request("POST", "/v1/changes", {"edits": edits})

    write(0)
    for name, beside in (names, reversed(names)):
        adapter.open(f"{run.application}/{name}", "any", id=name, beside=beside)
    for number in range(1, 21):
        write(number)
    for name in names:
        adapter.wait_for("changed", 3.0, id=name, value={"n": 20})
    seen = [(one["value"]["n"], one["beside"]["n"]) for one in adapter.find("changed")]
    # The other document can be newer, because a callback gets the value of its change.
    expect([pair for pair in seen if pair[0] > pair[1]], [], "callbacks with a new and an old document")


@scenario(40, title="two documents, one change")
def two_documents(run: Run) -> None:
    expect_common_changes(run, run.open_store(), run.adapter())


@scenario(52, title="two documents through an agent", seconds=8, is_costly=True)
def through_agent(run: Run) -> None:
    cluster = run.own_cluster()
    adapter = run.adapter(run.agent(cluster).url)
    expect_common_changes(run, cluster.store, adapter)
    [member] = cluster.members

    def states() -> set[str]:
        return {str(adapter.status(name)["state"]) for name in ("first", "second")}

    member.kill()
    eventually(20.0, "the values are old", lambda: "connected" not in states())
    member.start()
    cluster.wait()
    eventually(20.0, "the values are connected", lambda: states() == {"connected"})
    for name in ("first", "second"):
        cluster.store.put(f"{run.application}/{name}", {"n": 21})
        adapter.wait_for("changed", 10.0, id=name, value={"n": 21})
        expect(adapter.status(name)["state"], "connected", "state after a restart")
