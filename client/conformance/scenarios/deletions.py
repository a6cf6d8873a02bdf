"""Deleted values, and the secrets of a rejected token, do not return from a cache."""

from pathlib import Path
from typing import Any

from adapter import Adapter, ensure, eventually, expect
from scenario import Run, scenario
from scenarios.access import allow, token, token_file
from scenarios.live_secrets import open_secret


def wait_for_files(folder: Path, count: int) -> None:
    eventually(3.0, f"the cache has {count} files", lambda: len(list(folder.rglob("*.last"))) == count)


@scenario(155, title="deleted values leave the cache", seconds=8)
def deleted_values(run: Run) -> None:
    store = run.open_store({"max_items": 5})
    name = f"{run.application}/db"
    store.put_secret(name, "s3cret")

    def start(folder: Path) -> tuple[Adapter, list[Any]]:
        adapter = run.adapter(cache=folder)
        return adapter, [open_secret(run, adapter).get("code"), adapter.open(run.limits).get("code")]

    of_running, of_stopped = run.folder("running"), run.folder("stopped")
    (running, _), (stopped, _) = start(of_running), start(of_stopped)
    wait_for_files(of_running, 2)
    wait_for_files(of_stopped, 2)
    stopped.end()

    store.run("secret", "delete", name, "--permanently", "--yes")
    store.delete(run.limits)
    wait_for_files(of_running, 0)
    expect(running.value("s"), "s3cret", "value of the running program")
    expect(start(of_stopped)[1], ["SECRET_NOT_FOUND", "CONFIG_NOT_FOUND"], "errors of the next start")
    expect(list(of_stopped.rglob("*.last")), [], "files after the failed start")

    # The same contents as before, which the running program still has.
    store.put_secret(name, "s3cret")
    store.put(run.limits, {"max_items": 5})
    wait_for_files(of_running, 2)
    later = run.adapter(run.nobody(), cache=of_running)
    expect(open_secret(run, later).get("state"), "from-cache", "state of the new secret in an outage")


@scenario(156, title="deleted secrets leave the cache of the agent", seconds=8)
def deleted_at_agent(run: Run) -> None:
    store = run.open_store()
    name = f"{run.application}/db"
    folder = run.folder("agent")
    agent = run.agent(run.clusters.open(), settings={"cache": str(folder)}, http={"secrets": True})

    # The agent follows a secret however it was read, also after a restart. It has a file for it, and one for its state.
    for is_followed in (True, False):
        store.put_secret(name, f"s3cret-{is_followed}")
        adapter = run.adapter(agent.url)
        adapter.do("secret", name=f"{name}@prod")
        if is_followed:
            ensure("state" in open_secret(run, adapter), "the secret is followed")
        wait_for_files(folder, 2)
        adapter.end()
        if not is_followed:
            agent.kill()
            agent.start()

        store.run("secret", "delete", name, "--permanently", "--yes")
        wait_for_files(folder, 0)
        expect(run.adapter(agent.url).ask("secret", name=f"{name}@prod").get("code"), "SECRET_NOT_FOUND", "error")
        expect(list(folder.glob("*.state")), [], "states")


@scenario(199, title="secrets leave the cache with a rejected token", seconds=14)
def rejected_token(run: Run) -> None:
    store, members = run.secured_store(), run.clusters.secured().endpoints
    file, login = token_file(run, store), f"{run.application}/login"
    allow(run, store)
    allow(run, store, "reveal", "secret/environment/prod")
    store.put_secret(f"{run.application}/db", "s3cret")
    store.put(login, {"password": f"${{secret:{run.application}/db}}"}, "environment/prod")

    def start(folder: Path, endpoints: str = members) -> tuple[Adapter, list[bool]]:
        adapter = run.adapter(endpoints, cache=folder, token_file=file)
        answers = [open_secret(run, adapter), adapter.open(login, "any", id="login"), adapter.open(run.limits)]
        return adapter, ["state" in answer for answer in answers]

    of_running, of_stopped = run.folder("running"), run.folder("stopped")
    running, _ = start(of_running)
    # Only a stream says that a document has no secrets. Until it has done so, an SDK must assume that there are some.
    store.put(run.limits, {"max_items": 2})
    running.wait_for("changed", 3.0, value={"max_items": 2, "countries": []})
    stopped, _ = start(of_stopped)
    wait_for_files(of_running, 3)
    wait_for_files(of_stopped, 3)
    stopped.end()

    store.run("access", "token", "revoke", file.read_text().split("_")[2])
    expect(start(of_stopped)[1], [False] * 3, "values of a start with the revoked token")
    expect(list(of_stopped.rglob("*.last")) + list(of_stopped.glob("*.state")), [], "files after that start")
    eventually(9.0, "only the document without secrets is cached", lambda: len(list(of_running.glob("*.last"))) == 1)
    eventually(3.0, "the cache has no state", lambda: not list(of_running.glob("*.state")))

    file.write_text(token(run, store))
    eventually(12.0, "a new token brings the secrets back", lambda: len(list(of_running.glob("*.last"))) == 3)
    expect(start(of_running, run.nobody())[1], [True] * 3, "values of a start during an outage")
