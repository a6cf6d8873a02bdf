"""Deleted secrets and documents do not return from a cache."""

from pathlib import Path
from typing import Any

from adapter import Adapter, ensure, eventually, expect
from scenario import Run, scenario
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

    # The agent has one copy for streams and one for single reads, and can learn of the deletion in either way.
    for is_followed in (True, False):
        store.put_secret(name, f"s3cret-{is_followed}")
        adapter = run.adapter(agent.url)
        adapter.do("secret", name=f"{name}@prod")
        wait_for_files(folder, 1 if is_followed else 2)
        ensure("state" in open_secret(run, adapter), "the secret is followed")
        wait_for_files(folder, 2)
        adapter.end()
        if not is_followed:
            agent.kill()
            agent.start()

        store.run("secret", "delete", name, "--permanently", "--yes")
        if not is_followed:
            expect(run.adapter(agent.url).ask("secret", name=f"{name}@prod").get("code"), "SECRET_NOT_FOUND", "error")
        wait_for_files(folder, 0)
        eventually(3.0, "the cache has no state", lambda: not list(folder.glob("*.state")))
