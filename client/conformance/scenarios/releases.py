"""Members and agents of an earlier release: everything works, or the client says what needs an upgrade."""

import subprocess
import time

from adapter import Adapter, ensure, eventually, expect
from cluster import Cluster
from keyspace import Keys
from scenario import Run, scenario
from scenarios.flag_definitions import PRO, Flags, define
from scenarios.reports import wait_for_report
from scenarios.watches import expect_events, watch


def has_live_secrets(cluster: Cluster) -> bool:
    """They came with the preview of 0.2.0, which calls itself 0.1.1."""
    version = subprocess.run([cluster.program, "--version"], check=True, capture_output=True, text=True).stdout
    return "+fd9253b3" in version or not version.startswith("meridian 0.1.")


def expect_documents_and_flags(run: Run, cluster: Cluster, adapter: Adapter) -> None:
    store = cluster.store
    define(run, store)
    store.put_secret(f"{run.application}/db", "s3cret")
    expect(adapter.open(run.limits).get("state"), "connected", "state")
    flags = Flags(run, adapter)
    expect(flags.result("risky", False, PRO), (True, "TARGETING_MATCH", None), "flag")
    expect(flags.evaluate("nothing", True)["error"], "FLAG_NOT_FOUND", "an unknown flag")
    define(run, store, is_killed=True)
    eventually(3.0, "the flag is killed", lambda: flags.evaluate("risky", True, PRO)["value"] is False)
    name = f"{run.application}/db@prod"
    expect(adapter.do("secret", name=name)["value"], "s3cret", "secret by its name")
    answer = adapter.ask("open_secret", id="s", name=name)
    if has_live_secrets(cluster):
        expect(answer.get("state"), "connected", "state of the live secret")
        store.put_secret(f"{run.application}/db", "other-s3cret")
        adapter.wait_for("changed", 2.0, id="s", value="other-s3cret")
    else:
        ensure("0.2" in answer.get("message", ""), f"the error names the version that live secrets need: {answer}")
    store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 2.0, value={"max_items": 2, "countries": []})
    wait_for_report(run, "current", store=store)


@scenario(95, title="member of an earlier release", seconds=12)
def old_member(run: Run) -> None:
    cluster = run.old_cluster()
    relay = run.relay(cluster.members[0])
    adapter = run.adapter(relay.url)
    expect_documents_and_flags(run, cluster, adapter)
    if relay.requests("/ofrep/"):
        ensure("upgrad" in adapter.logged().lower(), "the log says that an upgrade avoids the requests for flags")
    keys = Keys(cluster.store, run.application)
    adapter.do("register", id="service", key=keys.name("service"), value="here", ttl=30)
    # The registration opens its own stream a little later. The relay does not see the paths of gRPC.
    if run.language.name != "rust":
        eventually(3.0, "the registration has its stream", lambda: relay.requests("/v3/watch") > 0)
    watch(adapter, keys)
    # The first batch can come before the stream is open.
    written = keys.write({"a": "0"})
    expect_events(adapter, written, 5.0)
    streams = relay.requests("/watch")
    # Members of 0.1 send heartbeats every 15 seconds.
    time.sleep(4.5)
    expect(relay.requests("/watch"), streams, "streams after a time without heartbeats")
    expect(adapter.status()["state"], "connected", "state after this time")
    relay.cut()
    expect_events(adapter, written + keys.write({"a": "1"}), 5.0)


@scenario(96, title="agent of an earlier release", seconds=8)
def old_agent(run: Run) -> None:
    cluster = run.old_cluster()
    folder = run.folder("agent")
    agent = run.agent(cluster, settings={"cache": str(folder)}, http={"secrets": True})
    adapter = run.adapter(agent.url)
    expect_documents_and_flags(run, cluster, adapter)
    ensure("code" in adapter.ask("kv_get", key="a"), "keys are an error, and not absent")
    alone = run.adapter(run.nobody())
    expect(alone.open(run.limits, cache=str(folder)).get("state"), "from-cache", "state with the agent's cache")
