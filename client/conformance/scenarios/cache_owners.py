"""Tenants and clusters that share a cache folder."""

import hashlib
import json
import struct
from base64 import urlsafe_b64encode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from adapter import Adapter, ensure, eventually, expect
from cluster import Cluster, Store
from delivery.commands import environment_of, meridian
from keyspace import Keys
from scenario import Run, scenario
from scenarios.deletions import wait_for_files
from scenarios.live_secrets import open_secret

_DEFAULT = {"max_items": 9}


def tenant(run: Run, name: str, max_items: int, cluster: Cluster | None = None) -> Store:
    """A tenant with a document, a secret and a key that have the same names as those of the others."""
    cluster = cluster or run.clusters.open()
    cluster.store.run("tenant", "create", f"{run.application}-{name}")
    store = Store(cluster.members, f"{run.application}-{name}")
    store.prepare()
    store.create(run.application)
    store.put(run.limits, {"max_items": max_items})
    store.put_secret(f"{run.application}/db", f"s3cret-{name}")
    Keys(store, run.application).write({"owner": name})
    return store


def new_token(store: Store, name: str) -> str:
    return store.run("access", "token", "issue", name, "--role=root", "--whole-tenant", "--ttl=1h").split()[0]


def open_all(run: Run, adapter: Adapter) -> tuple[Any, ...]:
    """The document's state, and the values of document, secret and key."""
    state = adapter.open(run.limits).get("state")
    open_secret(run, adapter)
    adapter.do("watch", id="w", key=run.application, prefix=True)
    return state, adapter.value()["max_items"], adapter.value("s"), *adapter.do("keys", id="w")["entries"].values()


def expect_refusal(run: Run, adapter: Adapter, reason: str, what: str) -> None:
    """A default shortens the start."""
    expect(adapter.open(run.limits, default=_DEFAULT).get("state"), "from-default", f"state {what}")
    ensure(reason in str(adapter.status()["cache_trouble"]), f"the status has the reason {what}: {adapter.status()}")


def fill(run: Run, endpoints: str, folder: Path) -> None:
    """Lets a program that is new to the cache write to it."""
    before = set(folder.glob("tenants/*"))
    adapter = run.adapter(endpoints, cache=folder)
    expect(adapter.open(run.limits).get("state"), "connected", "state")
    eventually(3.0, "the cache has a new record", lambda: set(folder.glob("tenants/*")) - before)
    adapter.end()


def write_released(run: Run, folder: Path, name: str, max_items: int) -> Path:
    """Writes the file of versions up to 0.3, for the tenant in their option."""
    parts = [part.encode() for part in (name, run.application, "limits", "prod", "")]
    identity = b"".join(struct.pack(">I", len(part)) + part for part in parts)
    body = json.dumps({"max_items": max_items}).encode()
    content = struct.pack(">8sHIIQqqQ", b"MERIDIAN", 1, len(identity), len(body), 0, 1, 1, 0) + identity + body
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    file = folder / f"{hashlib.sha256(identity).hexdigest()[:32]}.last"
    file.touch(0o600)
    file.write_bytes(content + hashlib.sha256(content).digest())
    return file


@scenario(164, title="two tenants in one cache", seconds=20, is_costly=True)
def two_tenants(run: Run) -> None:
    stores = {"acme": tenant(run, "acme", 2), "zeta": tenant(run, "zeta", 3)}
    values = {"acme": (2, "s3cret-acme", "acme"), "zeta": (3, "s3cret-zeta", "zeta")}
    relay, folder = run.relay(), run.folder("tenants")
    tokens = {name: new_token(store, "first") for name, store in stores.items()}
    for number, (name, token) in enumerate(tokens.items(), 1):
        adapter = run.adapter(relay.url, token=token, cache=folder)
        expect(open_all(run, adapter), ("connected", *values[name]), f"values of {name}")
        wait_for_files(folder, 3 * number)
        adapter.end()
    stored = b"".join(bytes(file) + file.read_bytes() for file in folder.rglob("*") if file.is_file())
    ensure(not any(token[-40:].encode() in stored for token in tokens.values()), "the cache has no token")

    relay.stop()
    starts = [
        ("acme", run.adapter(relay.url, token=new_token(stores["acme"], "second"), cache=folder)),
        ("zeta", run.adapter(run.nobody(), tenant=f"{run.application}-zeta", cache=folder)),
    ]
    stranger = run.adapter(relay.url, token=new_token(tenant(run, "new", 4), "first"), cache=folder)
    with ThreadPoolExecutor(len(starts)) as pool:
        found = [(name, pool.submit(open_all, run, adapter)) for name, adapter in starts]
        answer = stranger.open(run.limits)
    for name, result in found:
        expect(result.result(), ("from-cache", *values[name]), f"cached values of {name}")
    ensure("MERIDIAN_TENANT" in answer.get("message", ""), f"a third tenant is told what to do: {answer}")


@scenario(165, title="caches of released versions", seconds=10, is_costly=True)
def released(run: Run) -> None:
    token, folder = new_token(tenant(run, "acme", 2), "first"), run.folder("released")
    of_anybody = write_released(run, folder, "default", 5)
    write_released(run, folder, "named", 6)
    of_default, of_named, doubtful = (
        run.adapter(run.nobody(), cache=folder, **variables)
        for variables in ({}, {"tenant": "named"}, {"token": token})
    )
    for adapter, max_items in ((of_default, 5), (of_named, 6)):
        expect(adapter.open(run.limits).get("state"), "from-cache", "state")
        expect(adapter.value()["max_items"], max_items, "cached value")
    expect_refusal(run, doubtful, "MERIDIAN_TENANT", "with a token of another tenant than `default`")

    run.adapter(token=token, cache=folder).open(run.limits)
    eventually(3.0, "the file of an unknown owner is replaced", lambda: not of_anybody.exists())


@scenario(166, title="two clusters in one cache", seconds=8, is_costly=True)
def two_clusters(run: Run) -> None:
    run.open_store({"max_items": 2})
    relays = [run.relay(), run.relay(run.own_cluster(value={"max_items": 3}).members[0])]
    folder = run.folder("clusters")
    for relay in relays:
        fill(run, relay.url, folder)
        relay.stop()

    first, last = (run.adapter(relay.url, cache=folder) for relay in relays)
    expect_refusal(run, first, "another cluster", "with the file of another cluster")
    expect((last.open(run.limits).get("state"), last.value()["max_items"]), ("from-cache", 3), "the last writer")


@scenario(167, title="renewed JWTs and certificates find the cache", seconds=15, is_costly=True)
def renewed(run: Run) -> None:
    store = run.open_store({"max_items": 2})
    store.run("certificate", "authority", "--directory", str(run.scratch))

    def jwt(name: str, number: int) -> dict[str, str]:
        claims = {"iss": "https://idp.test", "sub": name, "aud": ["meridian", "other"], "exp": number}
        return {"token": f"e30.{urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.c2ln"}

    def certificate(name: str, number: int) -> dict[str, str]:
        store.run("certificate", "client", f"spiffe://test/{name}", "--directory", str(run.scratch))
        files = {"cert": run.scratch / f"{name}.pem", "key": run.scratch / f"{name}-key.pem"}
        return {kind: str(file.rename(file.with_suffix(f".{number}"))) for kind, file in files.items()}

    # `run` writes the cache, so all SDKs must identify a caller in the same way. The member accepts everybody.
    for credential in (jwt, certificate):
        folder = run.folder(credential.__name__)
        variables = {f"MERIDIAN_{name.upper()}": value for name, value in credential("ann", 1).items()}
        environment_of(run, variables, run.limits, "--env=prod", "--cache", folder)
        same, other = (run.adapter(run.nobody(), cache=folder, **credential(name, 2)) for name in ("ann", "bob"))
        expect(same.open(run.limits).get("state"), "from-cache", f"state with a renewed {credential.__name__}")
        expect_refusal(run, other, "MERIDIAN_TENANT", f"with another caller's {credential.__name__}")


@scenario(168, title="tenants in the caches of run and of programs behind agents", seconds=20, needs_sdk=False)
def commands(run: Run) -> None:
    stores = {name: tenant(run, name, number) for number, name in enumerate(("acme", "zeta", "new"))}
    relay, folder = run.relay(), run.folder("run")
    arguments = (run.application, "--env=prod", "--cache", str(folder))

    def variables(name: str, token: str) -> dict[str, str]:
        return {"MERIDIAN_ENDPOINTS": relay.url, "MERIDIAN_TOKEN": new_token(stores[name], token)}

    names, behind = ("acme", "zeta"), {}
    for name in names:
        environment_of(run, variables(name, "first"), *arguments)

        # These programs have no credentials, so only their agent can name the tenant.
        token = run.scratch / "token"
        token.write_text(new_token(stores[name], "agent"))
        agent = run.agent(run.clusters.open(), "--token-file", str(token))
        fill(run, agent.url, run.folder("programs"))
        agent.kill()
        behind[name] = agent.url

    relay.stop()
    for number, name in enumerate(names):
        found, _ = environment_of(run, variables(name, "second"), *arguments)
        expect(found, {"MAX_ITEMS": str(number), "db": f"s3cret-{name}"}, f"cached variables of {name}")
        adapter = run.adapter(behind[name], cache=run.folder("programs"))
        adapter.open(run.limits)
        expect(adapter.value()["max_items"], number, f"cached value behind the agent of {name}")
    answer = meridian(run, variables("new", "first"), "--timeout=2s", "run", *arguments, "--", "true")
    ensure(not answer.is_success and "MERIDIAN_TENANT" in answer.told, f"a third tenant is told what to do: {answer}")


@scenario(171, title="two tenants in one cache, with a member of an earlier release", seconds=12)
def unnamed_tenants(run: Run) -> None:
    cluster = run.old_cluster()
    stores = [tenant(run, name, number, cluster) for number, name in enumerate(("acme", "zeta"), 1)]
    relay, folder = run.relay(cluster.members[0]), run.folder("unnamed")
    for number, store in enumerate(stores, 1):
        run.adapter(relay.url, token=new_token(store, "first"), cache=folder).open(run.limits)
        wait_for_files(folder, number)

    relay.stop()
    for number, store in enumerate(stores, 1):
        adapter = run.adapter(relay.url, token=new_token(store, "second"), cache=folder)
        expect((adapter.open(run.limits).get("state"), adapter.value()["max_items"]), ("from-cache", number), "value")
