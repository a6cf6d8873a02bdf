"""The end of a process, and processes that serve without following."""

import re
import subprocess
import time
from typing import Any

from adapter import PATIENCE, Adapter, Failed, ensure, eventually, expect
from cluster import Refused, Store
from scenario import Run, scenario
from scenarios.access import allow, opened, token_file
from scenarios.flag_definitions import SWITCH, Flags, define
from scenarios.reports import reported, wait_for_report

_USERS = 40
_BATCH_USERS = 20_000
_AMOUNT = 2.5
# Members take starts that are closer together for the same one.
_START_SECONDS = 2.2
_JOBS = 6


def end(adapter: Adapter, how: str) -> None:
    """Ends a program that does not close its client."""
    adapter.send("exit", how=how)
    code = adapter.process.wait(10 * PATIENCE)
    expect(code == 0, how in ("return", "exit"), f"success of `{how}` with the exit code {code}")


def java_tells_exit_status() -> bool:
    return int(re.findall(r"\d+", subprocess.check_output(["java", "--version"], text=True))[0]) >= 21


def start_experiment(run: Run, store: Store) -> None:
    basket = SWITCH | {"rules": [{"name": "test", "split": [["off", 50], ["on", 50]]}]}
    store.put(f"{run.application}/flags", {"flags": {"basket": basket}})
    options = ["--env", "prod", "--rule", "test", "--control", "off", "--metric", "revenue=sum(purchase)"]
    store.run("experiment", "create", f"{run.application}/basket", *options)
    store.run("experiment", "start", f"{run.application}/basket")


def evaluate(run: Run, adapter: Adapter) -> None:
    place = {"application": run.application, "environment": "prod"}
    adapter.do("flag", **place, name="basket", type="boolean", default=False, context={"targetingKey": "ann"})


def sell(run: Run, adapter: Adapter, group: str, count: int = _USERS) -> None:
    """Reports an exposure and a purchase for each user of a group."""
    place = {"application": run.application, "environment": "prod"}
    users = [f"{group}-{number}" for number in range(count)]
    adapter.do("track", **place, flag="basket", name="purchase", amount=_AMOUNT, users=users)


def expect_sales(run: Run, store: Store, groups: int, count: int = _USERS) -> None:
    def results() -> tuple[Any, ...]:
        report = store.request("POST", "/v1/experiments/status", {"experiment": f"{run.application}/basket"})["report"]
        means = {round(mean, 6) for metric in report["metrics"] for mean in metric["values"].values()}
        usage = store.request("GET", f"/v1/applications/{run.application}/flag-usage?environment=prod")["flags"]
        evaluations = sum(one["count"] for flag in usage for one in flag["variants"])
        return sum(one["units"] for one in report["units"]), means, evaluations

    expected = (groups * count, {_AMOUNT}, groups)
    try:
        eventually(10.0, "the experiment has all events", lambda: results() == expected)
    except Failed:
        expect(results(), expected, "users, their mean revenue, and evaluations")


@scenario(120, title="flush", seconds=8)
def flush(run: Run) -> None:
    store, relay = run.open_store(), run.relay()
    start_experiment(run, store)
    adapter = run.adapter(relay.url)
    evaluate(run, adapter)
    sell(run, adapter, "first")
    # An invalid value must not affect the rest of its batch.
    place = {"application": run.application, "environment": "prod"}
    adapter.do("track", **place, flag="basket", name="purchase", amount=2e12, users=["first-0"])
    adapter.do("flush")

    if run.is_thorough:
        relay.stop()
        sell(run, adapter, "second")
        expect(adapter.ask("flush").get("code"), "UNAVAILABLE", "flush in an outage")
        relay.unblock()
        evaluate(run, adapter)
        eventually(20.0, "the flush succeeds", lambda: "code" not in adapter.ask("flush"))

    adapter.kill()
    expect_sales(run, store, 2 if run.is_thorough else 1)


@scenario(121, title="exit without close", seconds=10)
def exit_without_close(run: Run) -> None:
    store = run.open_store()
    start_experiment(run, store)

    # Whether each way is a crash. Go and Rust run no code at their exit function.
    ways = {"return": False, "crash": True}
    if run.language.name not in ("go", "rust"):
        ways |= {"exit": run.language.name == "java" and not java_tells_exit_status(), "failure": True}

    def listed() -> list[str]:
        found = store.request("GET", f"/v1/instances?application={run.application}")["instances"]
        return sorted(one["instance"] for one in found)

    adapters = {how: run.adapter(instance=how) for how in ways}
    for adapter in adapters.values():
        adapter.open(run.limits)
    eventually(8.0, "all programs are listed", lambda: listed() == sorted(ways))

    for how, adapter in adapters.items():
        evaluate(run, adapter)
        sell(run, adapter, how)
        end(adapter, how)
    expect(listed(), sorted(how for how, is_crash in ways.items() if is_crash), "programs without a last report")
    expect_sales(run, store, len(ways))


@scenario(122, title="short jobs do not stop a rollout", seconds=25, is_slow=True)
def short_jobs(run: Run) -> None:
    cluster = run.own_cluster(3, has_relays=False)
    store = cluster.store
    server = run.adapter(cluster.members[0].url)
    server.open(run.limits)
    wait_for_report(run, "current", store=store)
    store.run("change", "create", "more", "--set", f"{run.limits}#/max_items=2")
    store.run("rollout", "start", "more", "--step", "100%:10m")
    server.wait_for("changed", 8.0)

    def run_job(instance: str, url: str) -> None:
        job = run.adapter(url, instance=instance)
        job.open(run.limits)
        eventually(5.0, "the job has the new value", lambda: job.value()["max_items"] == 2)
        end(job, "return")

    # Without a server of the same name, members need the exit code, which Go and Rust do not learn.
    jobs = {run.application: cluster.members[1].url}
    if run.language.name not in ("go", "rust"):
        jobs |= {"job": cluster.members[2].url, "job-with-agent": run.agent(cluster).url}

    for _ in range(_JOBS):
        for instance, url in jobs.items():
            run_job(instance, url)
        time.sleep(_START_SECONDS)

    status = store.request("GET", "/v1/rollouts/more")["rollout"]["status"]
    ensure(status not in ("paused", "aborted"), f"the rollout is {status}")
    expect(server.value()["max_items"], 2, "value of the server")


@scenario(123, title="a worker without a stream prevents `flag off --wait`", seconds=8)
def worker_without_stream(run: Run) -> None:
    store, relay = run.open_store(), run.relay()
    define(run, store)
    master, worker = Flags(run, run.adapter()), Flags(run, run.adapter(relay.url))

    def served() -> list[Any]:
        return [one.evaluate("constant", False)["value"] for one in (master, worker)]

    expect(served(), [True, True], "flags at the start")
    wait_for_report(run, "current", "flags")
    relay.refused = "/v1/config/watch"
    relay.cut()
    eventually(8.0, "the worker reports its stream", lambda: reported(run, "flags").get("place") == "stream")

    kill = ("flag", "off", f"{run.application}/constant", "--everywhere", "--wait")
    try:
        store.run(*kill, "2s")
    except Refused as refusal:
        ensure(f"not confirmed by instance {run.application}" in str(refusal), str(refusal))
    else:
        raise Failed("the command succeeds while a worker serves the flag")
    expect(served(), [False, True], "flags while the worker has no stream")

    relay.refused = ""
    store.run(*kill, "30s")
    expect(served(), [False, False], "flags after the confirmation")


@scenario(124, title="a lost stream is reported", seconds=4)
def lost_stream(run: Run) -> None:
    store = run.secured_store()
    file = token_file(run, store)
    allow(run, store)
    allow(run, store, "reveal", "secret/environment/prod")
    store.run("secret", "put", f"{run.application}/db", "--env", "prod", given="s3cret")
    store.put(run.limits, {"password": f"${{secret:{run.application}/db}}"}, "environment/prod")
    adapter = opened(run, file)
    wait_for_report(run, "current", store=store)

    # The program may still report, but gets no further change.
    store.run("access", "grant", "remove", run.application, "2")
    store.put(run.limits, {"max_items": 2})
    adapter.wait_for_state("stale", 5.0)
    eventually(8.0, "the report names the stream", lambda: reported(run, store=store).get("place") == "stream")


@scenario(147, title="a batch job loses no events", seconds=10, is_slow=True)
def batch_job(run: Run) -> None:
    store = run.open_store()
    start_experiment(run, store)
    adapter = run.adapter()
    evaluate(run, adapter)
    sell(run, adapter, "batch", _BATCH_USERS)
    end(adapter, "return" if run.language.name in ("go", "rust") else "exit")
    expect_sales(run, store, 1, _BATCH_USERS)
