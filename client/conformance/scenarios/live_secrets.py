"""Secrets as live values, and secrets from an agent."""

import time
from base64 import b64encode
from typing import Any

from adapter import PATIENCE, Adapter, ensure, ensure_fast, eventually, expect
from scenario import Run, scenario
from scenarios.access import allow, token_file


def open_secret(run: Run, adapter: Adapter, **fields: Any) -> dict[str, Any]:
    return adapter.ask("open_secret", id="s", name=f"{run.application}/db@prod", **fields)


@scenario(76, title="live secret", seconds=8)
def live_secret(run: Run) -> None:
    store = run.open_store()
    store.put_secret(f"{run.application}/db", "first-s3cret")
    relay, folder = run.relay(), run.folder("secret")
    adapter = run.adapter(relay.url)
    expect(open_secret(run, adapter, cache=str(folder)).get("state"), "connected", "state")
    expect(adapter.value("s"), "first-s3cret", "value")
    missing = adapter.ask("open_secret", id="missing", name=f"{run.application}/nothing@prod")
    expect(missing.get("code"), "SECRET_NOT_FOUND", "a missing secret")
    [file] = eventually(3.0, "the cache has a file", lambda: list(folder.glob("*.last")))
    before = file.read_bytes()
    store.put_secret(f"{run.application}/db", "other-s3cret")
    adapter.wait_for("changed", 2.0, id="s", value="other-s3cret")
    eventually(3.0, "the cache has the change", lambda: file.read_bytes() != before)
    ensure(
        not any(text in file.read_bytes() for text in (b"s3cret", b64encode(b"other-s3cret"))), "the cache is encrypted"
    )
    relay.stop()
    adapter.wait_for_state("stale", 5.0, "s")
    expect(adapter.value("s"), "other-s3cret", "value in the outage")
    later = run.adapter(relay.url, cache=folder)
    expect(open_secret(run, later).get("state"), "from-cache", "state with the cache of MERIDIAN_CACHE")
    expect(later.value("s"), "other-s3cret", "cached value")
    store.put_secret(f"{run.application}/db", "third-s3cret")
    relay.unblock()
    for one in (adapter, later):
        one.wait_for("changed", 5.0, id="s", value="third-s3cret")
        ensure("s3cret" not in one.logged() + str(one.status("s")), "the log and the status have no secrets")
    expect(len(adapter.find("changed")), 2, "number of callbacks")


@scenario(170, title="a secret changes together with documents", seconds=6)
def together(run: Run) -> None:
    store = run.open_store()

    def write(number: int) -> None:
        secret = {"name": f"{run.application}/db", "value": b64encode(str(number).encode()).decode()}
        document = {"layer": {"application": run.application, "document": "host"}, "document": {"n": number}}
        store.request("POST", "/v1/changes", {"edits": [{"set_content": document}, {"set_secret": secret}]})

    write(0)
    relays = [run.relay(), run.relay()]
    secret_first, document_first = adapters = [run.adapter(relay.url) for relay in relays]
    open_secret(run, secret_first)
    for adapter in adapters:
        adapter.open(f"{run.application}/host", "any", beside="s")
    open_secret(run, document_first)

    for number in range(1, 13):
        write(number)
        for adapter in adapters:
            found = adapter.wait_for("changed", 5.0, id="a", value={"n": number})
            expect(found["beside"], str(number), "the secret in the callback of the document")

    # Separate streams can pass by luck. The relay does not see the paths of gRPC.
    for number, (adapter, relay) in enumerate(zip(adapters, relays, strict=True), 100):
        before = relay.requests("/v1/config/watch")
        relay.cut()
        write(number)
        adapter.wait_for("changed", 5.0, id="a", value={"n": number})
        adapter.wait_for("changed", 5.0, id="s", value=str(number))
        ensure(relay.requests("/v1/config/watch") - before <= 1, "one stream has the secret and the document")


@scenario(149, title="secrets in a program with an environment", seconds=3)
def environment(run: Run) -> None:
    store = run.open_store()
    for name, value in {"db": "general", "db@prod": "prod-s3cret", "db@staging": "staging", "key": "shared"}.items():
        store.put_secret(f"{run.application}/{name}", value)
    adapter = run.start({"MERIDIAN_ENDPOINTS": run.clusters.open().endpoints, "MERIDIAN_ENVIRONMENT": "prod"})

    for name, value in {"db@staging": "staging", "db": "general", "key": "shared"}.items():
        adapter.ask("open_secret", id=name, name=f"{run.application}/{name}")
        expect(adapter.value(name), value, f"live value of {name}")
        expect(adapter.ask("secret", name=f"{run.application}/{name}").get("value"), value, name)
    expect(adapter.logged().count("does not apply to secrets"), 1, "number of warnings")
    ensure(f"{run.application}/db@prod" in adapter.logged(), "the warning has the name for the environment")

    store.put(run.limits, {"max_items": f"${{secret:{run.application}/db}}"}, "environment/prod")
    answer = adapter.open(run.limits)
    ensure("code" in answer, f"a secret in place of a number is rejected: {answer}")
    ensure("s3cret" not in str(answer) + adapter.logged(), "the error and the log have no secrets")


@scenario(85, title="permission for a live secret lost", seconds=10)
def permission_lost(run: Run) -> None:
    store = run.secured_store()
    file = token_file(run, store)
    allow(run, store, "reveal", "secret/environment/prod")
    store.run("secret", "put", f"{run.application}/db", "--env", "prod", given="first")
    adapter = run.adapter(run.clusters.secured().endpoints, token_file=file)
    expect(open_secret(run, adapter).get("state"), "connected", "state")
    store.run("access", "grant", "remove", run.application, "1")
    store.run("secret", "put", f"{run.application}/db", "--env", "prod", given="second")
    eventually(
        3.0, "the status has the problem", lambda: adapter.status("s")["trouble"] or adapter.status("s")["rejected"]
    )
    expect(adapter.value("s"), "first", "old value")
    allow(run, store, "reveal", "secret/environment/prod")
    adapter.wait_for("changed", 10.0, id="s", value="second")


@scenario(86, title="agent with silent members", seconds=12)
def silent_members(run: Run) -> None:
    store = run.open_store()
    name = f"{run.application}/db"
    store.put_secret(name, "first")
    relay, folder = run.relay(), run.folder("agent")
    agent = run.agent(run.clusters.open(), through=relay, settings={"cache": str(folder)}, http={"secrets": True})
    adapter = run.adapter(agent.url)
    adapter.open(run.limits)
    expect(adapter.do("secret", name=f"{name}@prod")["value"], "first", "secret by its name")
    expect(open_secret(run, adapter).get("state"), "connected", "state of the live secret")
    store.put_secret(name, "second")
    adapter.wait_for("changed", 2.0, id="s", value="second")
    expect(adapter.do("secret", name=f"{name}@prod")["value"], "second", "rotated secret by its name")
    later = run.adapter(agent.url)
    later.ask("count")
    relay.block()
    began = time.monotonic()
    expect(later.ask("secret", name=f"{name}@prod").get("value"), "second", "secret while members are silent")
    ensure_fast(time.monotonic() - began, 2.0, "reading the secret")
    ensure("state" in open_secret(run, later), "a new program follows the secret")
    expect(later.value("s"), "second", "live secret while members are silent")
    adapter.wait_for_state("stale", 8.0)
    agent.kill()
    agent.start()
    later.open(run.limits)
    later.wait_for_state("from-cache", 5.0)
    latest = run.adapter(agent.url)
    latest.open(run.limits)
    open_secret(run, latest)
    expect(latest.value("s"), "second", "live secret that joins the stream of a document")
    relay.unblock()
    store.put_secret(name, "third")
    later.wait_for("changed", 10.0, id="s", value="third")
    later.wait_for_state("connected", 10.0)


@scenario(89, title="agent with an expired token", seconds=8)
def expired_token(run: Run) -> None:
    store = run.secured_store()
    store.run("access", "role", "put", run.application)
    allow(run, store)
    allow(run, store, "reveal", "secret/environment/prod")
    store.run("secret", "put", f"{run.application}/db", "--env", "prod", given="s3cret")
    file = token_file(run, store)
    agent = run.agent(run.clusters.secured(), "--token-file", str(file), http={"secrets": True})
    adapter = run.adapter(agent.url)
    name = f"{run.application}/db@prod"
    expect(adapter.do("secret", name=name)["value"], "s3cret", "secret with a valid token")
    adapter.open(run.limits)

    # On a busy host, starting the adapter can outlast a short token, so the agent gets that only now.
    agent.kill()
    seconds = int(2 + 2 * PATIENCE)
    token_file(run, store, seconds)
    expires = time.monotonic() + seconds
    agent.start()
    expect(adapter.do("secret", name=name)["value"], "s3cret", "secret before the token expires")

    time.sleep(max(0.0, expires - time.monotonic()))
    eventually(5.0, "the secret is refused", lambda: "code" in adapter.ask("secret", name=name))
    began = time.monotonic()
    answer = adapter.ask("secret", name=name)
    ensure_fast(time.monotonic() - began, 1.0, "the refusal")
    expect(answer.get("code"), "AGENT_CREDENTIAL", "error")
    ensure(str(file) in answer["message"], f"the error names the file of the agent's token: {answer}")
    eventually(5.0, "the status of a document names it, too", lambda: str(file) in str(adapter.status()["trouble"]))
