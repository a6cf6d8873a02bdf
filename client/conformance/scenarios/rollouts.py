"""Rollouts: what they give to programs, and what stops them."""

import os
import signal
import time
from collections.abc import Callable
from functools import partial

from adapter import PATIENCE, Adapter, Failed, NotApplicable, ensure, eventually, expect
from scenario import Run, scenario
from scenarios.reports import instance_names, reported, wait_for_report

# Members take starts that are closer together for the same one.
_LIFE_SECONDS = 2.2
_CRASHES_MAX = 8


def start_rollout(run: Run, items: int, step: str = "10m:resume", bake: str = "1h") -> None:
    """Gives a new ``max_items`` to the instance. The change has the name of the application."""
    store = run.clusters.open().store
    store.run("change", "create", run.application, "--set", f"{run.limits}#/max_items={items}")
    store.run("rollout", "start", run.application, "--step", f"instance={run.application}:{step}", "--bake", bake)


def outcome(run: Run) -> tuple[str, str] | None:
    """The status and the reason of a rollout that has stopped."""
    found = run.clusters.open().store.request("GET", f"/v1/rollouts/{run.application}")["rollout"]
    return (found["status"], found["reason"]) if found["status"] in ("completed", "aborted", "paused") else None


def expect_outcome(run: Run, status: str, reason: str, seconds: float = 15.0) -> None:
    expect(eventually(seconds, "the rollout ends", lambda: outcome(run)), (status, reason), "outcome of the rollout")


def program(run: Run) -> Adapter:
    """A process of the scenario's instance."""
    adapter = run.adapter()
    expect(adapter.open(run.limits).get("state"), "connected", "state")
    return adapter


@scenario(41, title="rollout", seconds=12)
def rollout(run: Run) -> None:
    store = run.open_store({"max_items": 1})
    folder = run.folder("rollout")
    adapter = run.adapter()
    adapter.open(run.limits, cache=str(folder))
    wait_for_report(run, "current")
    start_rollout(run, 2)
    adapter.wait_for("changed", 8.0, value={"max_items": 2, "countries": []})
    ensure(adapter.status()["rollout"], "the status names the change")
    time.sleep(0.5)
    alone = run.adapter(run.nobody())
    alone.open(run.limits, cache=str(folder))
    expect(alone.value()["max_items"], 1, "cached value during the rollout")
    store.run("rollout", "abort", run.application)
    adapter.wait_for("changed", 8.0, value={"max_items": 1, "countries": []})
    expect(adapter.status()["rollout"], None, "rollout after the abort")


@scenario(79, title="failed callback aborts a rollout", seconds=6)
def failed_callback(run: Run) -> None:
    run.open_store()
    adapter = program(run)
    wait_for_report(run, "current")
    adapter.ask("callbacks", fail=True)
    start_rollout(run, 13, step="3s", bake="1s")
    expect_outcome(run, "aborted", "rejected")
    adapter.wait_for("changed", 8.0, value={"max_items": 1, "countries": []})


@scenario(80, title="served target behind an agent", seconds=8)
def served_target(run: Run) -> None:
    store = run.open_store()
    store.put(run.limits, {"countries": ["DE"]}, "region/eu")
    agent = run.agent(run.clusters.open(), settings={"environment": "prod", "region": "eu"})
    adapter = run.adapter(agent.url)
    adapter.open(run.limits, environment=None)
    expect(adapter.value()["countries"], ["DE"], "value for the agent's region")
    wait_for_report(run, "current")
    expect((reported(run)["environment"], reported(run)["region"]), ("prod", "eu"), "reported target")
    start_rollout(run, 5000)
    expect_outcome(run, "aborted", "rejected")


@scenario(81, title="three processes, one instance", seconds=20)
def three_processes(run: Run) -> None:
    store = run.open_store()
    first, second = program(run), program(run)
    wait_for_report(run, "current")
    start_rollout(run, 2, step="4s", bake="1s")
    first.wait_for("changed", 8.0)
    # A process that joins the others is no restart, either.
    time.sleep(_LIFE_SECONDS)
    third = program(run)
    expect_outcome(run, "completed", "", 40.0)
    expect(instance_names(run), [run.application], "instances")
    second.ask("callbacks", fail=True)
    store.put(run.limits, {"max_items": 3})
    wait_for_report(run, "failed")
    # The others report last.
    third.end()
    first.do("open", id="b", application=run.application, document="other", environment="prod", type="any", default={})
    wait_for_report(run, "default", "other")
    expect(reported(run)["state"], "failed", "state with one failed process")
    second.kill()
    wait_for_report(run, "current", seconds=15.0)


def crash_until_aborted(run: Run, start: Callable[[], Callable[[], None]]) -> None:
    """Replaces a worker again and again, as a supervisor does. ``start`` returns the function that kills it."""
    for crashes in range(_CRASHES_MAX):
        kill = start()
        time.sleep(_LIFE_SECONDS + 0.5 * (PATIENCE - 1))
        kill()
        # Two restarts pause a rollout, and further ones abort it.
        if (found := outcome(run)) not in (None, ("paused", "crash")):
            expect(found, ("aborted", "crashed"), "outcome of the rollout")
            run.notes.append(f"aborted after {crashes + 1} crashes")
            return
    raise Failed(f"the rollout is not aborted after {_CRASHES_MAX} crashes: {outcome(run)}")


@scenario(82, title="crashing processes abort a rollout", seconds=14, is_costly=True)
def crashing_processes(run: Run) -> None:
    run.open_store()
    steady = program(run)
    wait_for_report(run, "current")
    start_rollout(run, 13)
    steady.wait_for("changed", 8.0)
    crash_until_aborted(run, lambda: program(run).kill)


def fork(adapter: Adapter, workers: int) -> list[int]:
    """The ids of new workers that never read the value."""
    answer = adapter.do("fork", id="a", workers=workers, stay=True)
    if answer.get("unsupported"):
        raise NotApplicable("there is no `fork`")
    pids = [int(pid) for pid in answer["pids"]]
    expect([os.getpgid(pid) for pid in pids if pid > 0], [adapter.process.pid] * workers, "process groups of workers")
    return pids


@scenario(83, title="forked workers are one instance", seconds=14)
def forked_workers(run: Run) -> None:
    store = run.open_store()
    parent = program(run)
    pids = fork(parent, 2)
    store.put(run.limits, {"max_items": 2})
    for pid in pids:
        parent.wait_for("changed", 3.0, pid=pid, value={"max_items": 2, "countries": []})
    wait_for_report(run, "current")
    start_rollout(run, 13)
    for pid in pids:
        parent.wait_for("changed", 8.0, pid=pid, value={"max_items": 13, "countries": []})
    time.sleep(1.0)
    expect(instance_names(run), [run.application], "instances")
    expect(outcome(run), None, "outcome of the rollout before the first crash")
    crash_until_aborted(run, lambda: partial(os.kill, fork(parent, 1)[0], signal.SIGKILL))
