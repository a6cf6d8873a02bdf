"""Each variable in the table of the manual has its effect on a program. A new one fails until it has a check here."""

import re
from collections.abc import Callable
from pathlib import Path

from adapter import ensure, eventually, expect
from cluster import Store
from scenario import Run, scenario, secure
from scenarios.access import allow, token
from scenarios.connections import Proxy, names_of_this_host, secured_member
from scenarios.life_cycle import end
from scenarios.reports import instances

_MANUAL = Path(__file__).parents[3] / "docs/clients/behaviour.md"


def documented() -> set[str]:
    section = _MANUAL.read_text().partition("\n## Connect\n")[2].partition("\n## ")[0]
    cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("| `")]
    return {name for cell in cells for name in re.findall(r"`([A-Z_]+)`", cell)}


def target(run: Run) -> dict[str, str]:
    store = run.tenant_store()
    store.put(run.limits, {"max_items": 2}, "environment/staging")
    store.put(run.limits, {"countries": ["DE"]}, "region/eu")
    folder = run.folder("target")
    variables = {
        "MERIDIAN_ENDPOINTS": f"{run.nobody()}, {run.clusters.open().endpoints},",
        "MERIDIAN_TENANT": run.application,
        "MERIDIAN_INSTANCE": "web 7",
        "MERIDIAN_ENVIRONMENT": "staging",
        "MERIDIAN_REGION": "eu",
        "MERIDIAN_CACHE": str(folder),
    }

    # Templates of deployments leave unused variables empty.
    adapter = run.start(dict.fromkeys(documented(), "") | variables)
    adapter.open(run.limits, environment=None)
    expect(adapter.value(), {"max_items": 2, "countries": ["DE"]}, "value")
    listed = eventually(8.0, "the instance reports", lambda: instances(run, store))
    expect([one["instance"] for one in listed], ["web-7"], "instances")
    eventually(3.0, "the cache has a file", lambda: list(folder.glob("*.last")))
    end(adapter, "return")
    expect(instances(run, store), [], "instances after the exit")

    alone = run.start(variables | {"MERIDIAN_ENDPOINTS": run.nobody()})
    alone.open(run.limits, environment=None)
    expect(alone.value(), {"max_items": 2, "countries": ["DE"]}, "value in an outage")
    return variables


def credentials(run: Run) -> dict[str, str]:
    file = run.scratch / "token"

    def prepare(store: Store) -> None:
        secure(store)
        file.write_text(token(run, store) + "\n")
        allow(run, store)

    cluster, _, variables = secured_member(run, prepare)
    [member] = cluster.members
    assert member.tls is not None
    member.tls.load_cert_chain(variables["MERIDIAN_CERT"], variables["MERIDIAN_KEY"])
    member.flags.append("--client-cert-auth")
    member.kill()
    cluster.start()

    # A Secret of Kubernetes that was made from a file has its line feed. The file wins over the token.
    for tokens in ({"MERIDIAN_TOKEN": file.read_text()}, {"MERIDIAN_TOKEN": "wrong", "MERIDIAN_TOKEN_FILE": str(file)}):
        variables |= tokens
        adapter = run.start(variables | {"MERIDIAN_ENDPOINTS": member.url})
        answer = adapter.open(run.limits)
        ensure(answer.get("state") == "connected", f"with {list(tokens)}: {answer}")
        eventually(8.0, "the instance reports", lambda: instances(run, cluster.store))
        end(adapter, "return")
        expect(instances(run, cluster.store), [], "instances after the exit")

    halved = run.start(variables | {"MERIDIAN_ENDPOINTS": member.url, "MERIDIAN_CERT": ""})

    def is_told() -> bool:
        return bool(halved.process.poll()) or any("both files" in line["text"] for line in halved.find("log"))

    eventually(10.0, "a key without a certificate is an error or a warning", is_told)
    return variables


def proxies(run: Run) -> dict[str, str]:
    proxy, relay = Proxy(run.clusters.ports.take()), run.relay()
    run.finally_call(proxy.close)
    variables = {"HTTPS_PROXY": f"http://127.0.0.1:{proxy.port}", "NO_PROXY": ""}
    names = names_of_this_host()
    if not names:
        run.notes.append("proxies are not checked: this host has no name besides localhost")

    for name in names:
        there = variables | {"MERIDIAN_ENDPOINTS": f"https://{name}:{relay.port}"}
        excepted = run.start(there | {"NO_PROXY": name})
        excepted.open(run.limits, default={"max_items": 9})
        expect(proxy.asked, [], "requests to the proxy for an excepted name")
        run.start(there).send("kv_get", key="a")
        eventually(8.0, "the proxy is asked", lambda: proxy.asked)
    return variables


# Each returns the variables whose effect it has seen.
_CHECKS: tuple[Callable[[Run], dict[str, str]], ...] = (target, credentials, proxies)


@scenario(125, title="all documented variables", seconds=16, is_costly=True)
def all_variables(run: Run) -> None:
    checked = {name for check in _CHECKS for name in check(run)}
    expect(checked, documented(), "variables with a check")
