"""Clients under load: bursts of calls, and steady calls while the leader stalls."""

import statistics
import time
from pathlib import Path
from typing import Any

from adapter import Adapter, ensure, ensure_fast, eventually, expect
from cluster import Cluster, Store
from keyspace import Keys
from scenario import Run, scenario, secure
from scenarios.access import allow, token_file
from scenarios.connections import Proxy
from scenarios.flag_definitions import Flags, case, store_keys
from scenarios.gateways import start_nginx
from scenarios.keys import repeating
from scenarios.versions import Service, holds
from scenarios.watches import expect_events

_HTTP2_CONNECTIONS_MAX = 16
_HTTP1_CONNECTIONS_MAX = 64
_WITHOUT_HTTP2 = ("python", "java")
# Enough calls to exceed both limits if each had a connection of its own.
_SMALL_BURST = 100
_LOCK_TTL_SECONDS = 10


def connections_max(run: Run) -> int:
    """The limit for a member with TLS, which offers HTTP/2."""
    return _HTTP1_CONNECTIONS_MAX if run.language.name in _WITHOUT_HTTP2 else _HTTP2_CONNECTIONS_MAX


def start(run: Run, endpoints: str, token: Path, **variables: str) -> Adapter:
    """An adapter with the SDK's default number of connections, which trusts the CA of the scenario."""
    settings = {
        "MERIDIAN_ENDPOINTS": endpoints,
        "MERIDIAN_TOKEN_FILE": str(token),
        "MERIDIAN_CACERT": str(run.scratch / "tls/ca.pem"),
        "MERIDIAN_INSTANCE": run.application,
        "CONFORMANCE_LOAD": "1",
    }
    return run.start(settings | variables)


def finish_load(adapter: Adapter, number: int, limit: int, what: str) -> dict[str, Any]:
    """Waits for the answer to ``load``, and checks the number of connections meanwhile."""
    answer, connections = adapter.answer_counting(number, 40.0)
    ensure("succeeded" in answer, f"`load` fails: {answer}")
    ensure(0 < connections <= limit, f"{what} use {connections} connections to one endpoint; the limit is {limit}")
    return answer


def expect_success(answer: dict[str, Any], total: int, what: str) -> None:
    expect((answer["succeeded"], answer["failed"], answer["failure"]), (total, 0, None), f"results of {what}")


@scenario(190, title="steady calls while the leader pauses", seconds=15, is_costly=True, runs_alone=True)
def paused_leader(run: Run) -> None:
    cluster = run.own_cluster(3, has_relays=False, certificates=run.scratch / "tls")
    service, leader = Service(run, cluster, cluster.store), cluster.leader()
    keys, busy = service.keys, Keys(service.store, "svc/busy")

    # Clients choose their member at random. This one must use the leader, so the others are out of
    # reach at first.
    followers = [run.relay(member) for member in cluster.members if member is not leader]
    for relay in followers:
        relay.stop()
    endpoints = ",".join([leader.url, *(f"https://127.0.0.1:{relay.port}" for relay in followers)])
    adapter = start(run, endpoints, service.token_file)
    token = adapter.do("lock", id="a", key="svc/lock", ttl=_LOCK_TTL_SECONDS)["token"]
    adapter.do("watch_after", id="w", key=keys.prefix, prefix=True, revision=token)

    # The first renewal is due during the pause, and the lock would expire before the calls end.
    rate, seconds = 300 if run.is_thorough else 60, _LOCK_TTL_SECONDS + 1
    get, put = {"command": "kv_get", "key": busy.name("a")}, {"command": "kv_put", "key": busy.name("a"), "value": "1"}
    number = adapter.send("load", calls=[get, get, get, get, put], rate=rate, seconds=seconds)

    def pause_once(step: int) -> None:
        if step == 1:
            for relay in followers:
                relay.unblock()
            leader.pause()
            time.sleep(3.0)
            leader.resume()

    written = keys.write({"a": "0"})
    with repeating(pause_once, 2.5), repeating(lambda step: written.extend(keys.write({"a": str(step)})), 0.2):
        answer = finish_load(adapter, number, connections_max(run), "steady calls")

    expect_success(answer, rate * seconds, "steady calls")
    expect(int(busy.stored("a")["version"]), rate * seconds // 5, "applied puts")
    ensure(max(answer["delays"]) > 0.5, "the pause has delayed calls")
    ensure_fast(statistics.median(answer["delays"][-rate:]), 0.5, "a call of the last second")
    run.notes.append(f"longest call {max(answer['delays']):.1f} s")

    expect_events(adapter, written, 10.0)
    ensure(holds(adapter, "a") and not adapter.find("lock_lost"), f"the lock stays with its holder: {adapter.logged()}")


class Bursts:
    """Keys, documents, a secret and a flag in a tenant with authentication, and bursts of calls for each."""

    def __init__(self, run: Run, cluster: Cluster) -> None:
        cluster.store.run("tenant", "create", run.application)
        store = Store(cluster.members, run.application)
        store.prepare()
        store.create(run.application)
        store.put_secret(f"{run.application}/db", "hunter2")
        store_keys(run, store, "ann")
        layers = [{"application": run.application, "document": f"d{number}"} for number in range(_SMALL_BURST)]
        edits = [{"set_content": {"layer": layer, "document": {"value": 1}}} for layer in layers]
        store.request("POST", "/v1/changes", {"edits": edits})

        secure(store)
        self.token = token_file(run, store)
        store.run("access", "grant", "add", run.application, "read,write", "--path", "svc")
        allow(run, store, "read,watch,evaluate")
        allow(run, store, "reveal", "secret/environment/prod")

        self._run = run
        self._keys = Keys(store, "svc")
        self._documents = layers

    def _send(self, adapter: Adapter, limit: int, calls: list[dict[str, Any]], total: int) -> None:
        what = f"{total} calls of `{calls[0]['command']}`"
        expect_success(finish_load(adapter, adapter.send("load", calls=calls, total=total), limit, what), total, what)

    def of_keys(self, adapter: Adapter, limit: int) -> None:
        """If this is the first command, the client does not know the protocol of its endpoint yet."""
        total, key = 3_000 if self._run.is_thorough else 300, self._keys.name("a")
        self._keys.write({"a": "0"})
        before = int(self._keys.stored("a")["version"])

        self._send(adapter, limit, [{"command": "kv_get", "key": key}], total)
        self._send(adapter, limit, [{"command": "kv_put", "key": key, "value": "1"}], total)
        expect(int(self._keys.stored("a")["version"]) - before, total, "applied puts")

    def of_configuration(self, adapter: Adapter, limit: int) -> None:
        application = self._run.application
        self._send(adapter, limit, [{"command": "secret", "name": f"{application}/db@prod"}], _SMALL_BURST)

        opening = {"command": "open", "environment": "prod", "type": "any"}
        opens = [opening | layer | {"id": layer["document"]} for layer in self._documents]
        self._send(adapter, limit, opens, _SMALL_BURST)

        # A flag that needs a member waits only briefly and then returns its default, so on a busy
        # host these calls may fail. They must neither open more connections nor block later ones.
        flags = Flags(self._run, adapter)

        def is_evaluated(user: str) -> bool:
            return flags.evaluate("vip", True, {"targetingKey": user})["value"] is False

        eventually(10.0, "the flag is evaluated", lambda: is_evaluated("first"))
        flag = {"command": "flag", "application": application, "environment": "prod"}
        calls = [flag | case("vip", False, {"targetingKey": f"user-{number}"}) for number in range(_SMALL_BURST)]
        answer = finish_load(adapter, adapter.send("load", calls=calls, total=_SMALL_BURST), limit, "flags")
        expect(answer["succeeded"] + answer["failed"], _SMALL_BURST, "evaluations that have ended")
        eventually(10.0, "the flag is evaluated after the burst", lambda: is_evaluated("last"))


@scenario(191, title="bursts of calls", seconds=8, is_costly=True, runs_alone=True)
def bursts(run: Run) -> None:
    cluster = run.own_cluster(certificates=run.scratch / "tls")
    calls = Bursts(run, cluster)
    adapter = start(run, cluster.endpoints, calls.token)
    calls.of_keys(adapter, connections_max(run))
    calls.of_configuration(adapter, connections_max(run))
    adapter.end()

    proxy = Proxy(run.clusters.ports.take())
    run.finally_call(proxy.close)
    variables = dict.fromkeys(("HTTPS_PROXY", "https_proxy"), f"http://127.0.0.1:{proxy.port}")
    adapter = start(run, f"https://member.test:{cluster.members[0].port}", calls.token, **variables)
    calls.of_keys(adapter, _HTTP1_CONNECTIONS_MAX)


@scenario(192, title="bursts through a load balancer with HTTP/1.1", seconds=8, is_costly=True, runs_alone=True)
def bursts_with_http1(run: Run) -> None:
    cluster, folder = run.own_cluster(), run.scratch / "tls"
    for arguments in (["authority"], ["member", "127.0.0.1"]):
        cluster.store.run("certificate", *arguments, "--directory", str(folder))
    calls = Bursts(run, cluster)

    # Without the directive `http2`, nginx offers only HTTP/1.1 in the handshake.
    port = run.clusters.ports.take()
    tls = f"ssl_certificate {folder}/127.0.0.1.pem; ssl_certificate_key {folder}/127.0.0.1-key.pem;"
    start_nginx(run, cluster.endpoints, cluster.endpoints, f"listen 127.0.0.1:{port} ssl; {tls}")
    adapter = start(run, f"https://127.0.0.1:{port}/member", calls.token)

    calls.of_keys(adapter, _HTTP1_CONNECTIONS_MAX)
    calls.of_configuration(adapter, _HTTP1_CONNECTIONS_MAX)


@scenario(197, title="frozen member behind a load balancer", seconds=9, is_costly=True, runs_alone=True)
def frozen_behind_balancer(run: Run) -> None:
    run.open_store()
    frozen, member = run.relay(), run.clusters.open().members[0]
    good, bad = f"server 127.0.0.1:{member.port};", f"server 127.0.0.1:{frozen.port};"
    # The lease has a rotation of its own, so that each renewal meets the frozen member.
    upstreams = f"upstream calls {{ {good} {good} {bad} }} upstream renewals {{ {good} {bad} }}"
    proxy = start_nginx(run, "http://calls", "http://renewals", upstreams=upstreams)
    get = {"command": "kv_get", "key": f"{run.application}/a"}
    caller = run.start({"MERIDIAN_ENDPOINTS": f"{proxy}/member", "CONFORMANCE_LOAD": "1"})
    holder = run.adapter(f"{proxy}/agent")
    caller.do("kv_get", key=get["key"])
    holder.do("lease", id="a", ttl=6)

    rate, seconds = 50, 7
    frozen.block()
    number = caller.send("load", calls=[get], rate=rate, seconds=seconds)
    time.sleep(seconds)
    frozen.unblock()
    answer = finish_load(caller, number, _HTTP1_CONNECTIONS_MAX, "steady calls")

    expect_success(answer, rate * seconds, "steady calls")
    ensure(max(answer["delays"]) > 1.0, "the frozen member has delayed calls")
    ensure_fast(statistics.median(answer["delays"][4 * rate : 6 * rate]), 0.3, "a call while the member is frozen")
    ensure(not holder.find("lease_lost"), f"the lease is kept: {holder.logged()}")
