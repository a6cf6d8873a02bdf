"""A start from the cache has the documents of one revision, whatever other programs have stored since."""

from pathlib import Path

from adapter import Adapter, ensure, eventually, expect
from cluster import Store
from delivery.commands import Answer, environment_of, meridian
from scenario import Run, scenario
from scenarios.access import allow, token_file
from scenarios.live_secrets import open_secret
from scenarios.reports import wait_for_report


def change(run: Run, store: Store, number: int) -> None:
    """Sets the documents x and y in one change."""
    edits = [
        {"set_content": {"layer": {"application": run.application, "document": name}, "document": {name: number}}}
        for name in "xy"
    ]
    store.request("POST", "/v1/changes", {"edits": edits})


def start(run: Run, folder: Path, names: str, endpoints: str | None = None, **variables: Path) -> Adapter:
    adapter = run.adapter(endpoints, cache=folder, **variables)
    for name in names:
        ensure("state" in (answer := adapter.open(f"{run.application}/{name}", "any", id=name)), f"{name}: {answer}")
    return adapter


def values(adapter: Adapter, names: str) -> list[int]:
    return [adapter.value(name)[name] for name in names]


def states(folder: Path) -> list[bytes]:
    return [file.read_bytes() for file in folder.glob("*.state")]


@scenario(172, title="a start from the cache has one revision", seconds=12)
def one_revision(run: Run) -> None:
    store, folder, relay = run.open_store(), run.folder("states"), run.relay()
    change(run, store, 1)
    both = start(run, folder, "xy", relay.url)
    before = eventually(3.0, "the cache has a state", lambda: states(folder))
    change(run, store, 2)
    eventually(3.0, "the program has the change", lambda: values(both, "xy") == [2, 2])
    eventually(3.0, "the state is replaced", lambda: states(folder) != before)
    both.end()

    # A short program, which ends before its stream has opened.
    change(run, store, 3)
    start(run, folder, "x", relay.url).end()

    relay.block()
    both = start(run, folder, "xy", relay.url)
    expect(values(both, "xy"), [2, 2], "values of the program with both documents")
    expect(both.status("x")["state"], "from-cache", "state")
    expect(values(start(run, folder, "yx", run.nobody()), "xy"), [2, 2], "values in the other order")
    expect(values(start(run, folder, "x", run.nobody()), "x"), [3], "value of the short program")
    relay.unblock()
    eventually(15.0, "the program catches up", lambda: values(both, "xy") == [3, 3])


@scenario(173, title="a deleted secret leaves all states", seconds=6)
def deleted_secret(run: Run) -> None:
    store, folder, name = run.open_store(), run.folder("states"), f"{run.application}/db"
    change(run, store, 1)
    store.put_secret(name, "s3cret")
    adapter = start(run, folder, "x")
    open_secret(run, adapter)
    adapter.end()
    expect(len(states(folder)), 1, "states with the secret")
    start(run, folder, "xy").end()
    expect(len(states(folder)), 2, "states of both programs")

    store.run("secret", "delete", name, "--permanently", "--yes")
    expect(open_secret(run, run.adapter(cache=folder)).get("code"), "SECRET_NOT_FOUND", "error")
    expect(len(states(folder)), 1, "states after the deletion")


@scenario(174, title="run and the agent start with one revision", seconds=20, is_costly=True)
def commands(run: Run) -> None:
    store, folder, shop = run.open_store(), run.folder("states"), run.application
    online, offline = cached_variables(run, folder)
    files = "".join(f'[[file]]\nto = "{name}.env"\ndocument = "{shop}/{name}"\n' for name in "xy")
    (run.scratch / "agent.toml").write_text(files)
    change(run, store, 1)
    environment_of(run, online, shop)
    change(run, store, 2)
    environment_of(run, online, f"{shop}/x", f"{shop}/y")
    change(run, store, 3)
    environment_of(run, online, f"{shop}/x")

    expect(environment_of(run, offline, f"{shop}/x", f"{shop}/y")[0], {"X": "2", "Y": "2"}, "two documents")
    expect(environment_of(run, offline, shop)[0], {"X": "1", "Y": "1", "MAX_ITEMS": "1"}, "the application")
    expect(environment_of(run, offline, f"{shop}/x")[0], {"X": "3"}, "one document")
    answer = meridian(run, offline, "agent", "--config=agent.toml", "--once")
    ensure(answer.is_success, f"the agent fails: {answer.told}")
    expect([(run.scratch / f"{name}.env").read_text() for name in "xy"], ['X="2"\n', 'Y="2"\n'], "files of the agent")

    # All SDKs read the same states.
    expect(values(start(run, folder, "xy", run.nobody()), "xy"), [2, 2], "values of the SDK")


@scenario(175, title="the endpoint of the agent starts with one revision", seconds=10, needs_sdk=False)
def endpoint(run: Run) -> None:
    store, folder, relay = run.open_store(), run.folder("states"), run.relay()
    change(run, store, 1)
    start(run, folder, "xy", relay.url).end()
    change(run, store, 2)
    start(run, folder, "x", relay.url).end()

    relay.stop()
    agent = run.agent(run.clusters.open(), through=relay, settings={"cache": str(folder)})
    expect(values(start(run, run.folder("empty"), "xy", agent.url), "xy"), [1, 1], "values from the agent")


@scenario(176, title="a denied document keeps its state", seconds=8)
def denied(run: Run) -> None:
    store, folder = run.secured_store(), run.folder("states")
    file, relay = token_file(run, store), run.relay(run.clusters.secured().members[0])
    allow(run, store)
    allow(run, store, "reveal", "secret/environment/prod")
    store.put_secret(f"{run.application}/db", "s3cret")
    change(run, store, 1)
    store.put(f"{run.application}/y", {"password": f"${{secret:{run.application}/db}}"}, "environment/prod")
    adapter = start(run, folder, "xy", relay.url, token_file=file)

    store.run("access", "grant", "remove", run.application, "2")
    change(run, store, 2)
    eventually(9.0, "the allowed document changes", lambda: values(adapter, "xy") == [2, 1])
    adapter.end()
    relay.stop()
    expect(values(start(run, folder, "xy", relay.url, token_file=file), "xy"), [1, 1], "cached values")


@scenario(177, title="the agent reports files that wait for a deleted document", seconds=8, needs_sdk=False)
def waiting_files(run: Run) -> None:
    store, shop = run.open_store(), run.application
    change(run, store, 1)
    files = "".join(f'[[file]]\nto = "{name}.env"\ndocument = "{shop}/{name}"\nreload = ["true"]\n' for name in "xy")
    (run.scratch / "agent.toml").write_text(f'environment = "prod"\ninstance = "{shop}"\n{files}')
    command = [str(run.clusters.program), "agent", "--config=agent.toml"]
    run.process("agent", command, run.scratch, {"MERIDIAN_ENDPOINTS": run.clusters.open().endpoints})
    wait_for_report(run, "current", "x")

    store.delete(f"{shop}/y")
    store.put(f"{shop}/x", {"x": 2})
    wait_for_report(run, "failed", "x")
    ensure(f"{shop}/y cannot be read" in (run.scratch / "agent.log").read_text(), "the log names the document")
    change(run, store, 3)
    wait_for_report(run, "current", "x")


@scenario(178, title="run catches up after a start from a state", seconds=8, needs_sdk=False)
def catching_up(run: Run) -> None:
    store, shop, relay = run.open_store(), run.application, run.relay()
    variables = {"MERIDIAN_CACHE": str(run.folder("states")), "MERIDIAN_ENDPOINTS": relay.url}
    change(run, store, 1)
    environment_of(run, variables, f"{shop}/x", f"{shop}/y")
    change(run, store, 2)
    environment_of(run, variables, f"{shop}/x")

    relay.block()
    starts, script = run.scratch / "starts", "echo $X $Y >>starts; exec sleep 600"
    command = [str(run.clusters.program), "run", f"{shop}/x", f"{shop}/y", "--restart-on-change"]
    run.process("run", [*command, "--", "sh", "-c", script], run.scratch, variables)
    eventually(5.0, "the command starts", starts.exists)
    relay.unblock()
    eventually(15.0, "the command restarts", lambda: "2 2" in starts.read_text())
    expect(starts.read_text(), "1 1\n2 2\n", "variables of all starts")
    ensure("keeps its old" not in (run.scratch / "run.log").read_text(), "`run` reports no problem")


def cached_variables(run: Run, folder: Path) -> tuple[dict[str, str], dict[str, str]]:
    """The variables of commands with a cache: with a member, and without."""
    online = {"MERIDIAN_CACHE": str(folder), "MERIDIAN_ENVIRONMENT": "prod"}
    return online, online | {"MERIDIAN_ENDPOINTS": run.nobody()}


def agent_once(run: Run, variables: dict[str, str], others: str = "") -> tuple[Answer, str]:
    """Writes x and y with one reload, and other documents without. Returns the contents of the two files, too."""
    entry = '[[file]]\nto = "{0}.env"\ndocument = "{1}/{0}"\n'
    files = [entry.format(name, run.application) + 'reload = ["true"]\n' for name in "xy"]
    (run.scratch / "agent.toml").write_text("".join(files + [entry.format(name, run.application) for name in others]))
    answer = meridian(run, variables, "agent", "--config=agent.toml", "--once")
    return answer, " ".join((run.scratch / f"{name}.env").read_text().strip() for name in "xy")


def learn_of_deletion(run: Run, folder: Path, names: str, deleted: str, endpoints: str | None = None) -> None:
    adapter = start(run, folder, names, endpoints)
    expect(adapter.open(f"{run.application}/{deleted}", "any", id=deleted).get("code"), "CONFIG_NOT_FOUND", "error")
    adapter.end()


@scenario(179, title="a deletion takes only its document out of a state", seconds=8)
def shrunk_state(run: Run) -> None:
    store, folder, relay = run.open_store(), run.folder("states"), run.relay()
    change(run, store, 1)
    store.put(f"{run.application}/z", {"z": 1})
    start(run, folder, "xyz", relay.url).end()
    store.delete(f"{run.application}/z")
    change(run, store, 2)
    learn_of_deletion(run, folder, "x", "z", relay.url)
    expect(values(start(run, folder, "xy", run.nobody()), "xy"), [1, 1], "values after the deletion")

    # The document returns, and another program caches it. The state must not have its old value.
    store.put(f"{run.application}/z", {"z": 2})
    start(run, folder, "z", relay.url).end()
    expect(values(start(run, folder, "zxy", run.nobody()), "xyz"), [1, 1, 2], "values with a further document")


@scenario(180, title="a deletion leaves the newer state of the other documents", seconds=6)
def newer_state(run: Run) -> None:
    store, folder = run.open_store(), run.folder("states")
    change(run, store, 1)
    store.put(f"{run.application}/z", {"z": 1})
    start(run, folder, "zxy").end()
    change(run, store, 2)
    start(run, folder, "xy").end()
    store.delete(f"{run.application}/z")
    learn_of_deletion(run, folder, "", "z")
    expect(values(start(run, folder, "xy", run.nobody()), "xy"), [2, 2], "values")


@scenario(181, title="run of an application keeps its state until it learns better", seconds=20, is_costly=True)
def own_state(run: Run) -> None:
    store, folder, shop = run.open_store(), run.folder("states"), run.application
    online, offline = cached_variables(run, folder)
    change(run, store, 1)
    store.put(f"{shop}/z", {"z": 1})
    store.put_secret(f"{shop}/db", "old")
    before = environment_of(run, online, shop)[0]
    expect((before["Z"], before["db"]), ("1", "old"), "variables")

    store.delete(f"{shop}/z")
    store.run("secret", "delete", f"{shop}/db", "--permanently", "--yes")
    change(run, store, 2)
    learn_of_deletion(run, folder, "x", "z")
    expect(open_secret(run, run.adapter(cache=folder)).get("code"), "SECRET_NOT_FOUND", "error")
    expect(environment_of(run, offline, shop)[0], before, "variables after others have learnt of deletions")
    for file in folder.glob("*.state"):
        file.unlink()
    expect(environment_of(run, offline, shop)[0], before, "variables without shared states")

    after = {"X": "2", "Y": "2", "MAX_ITEMS": "1"}
    expect(environment_of(run, online, shop)[0], after, "variables from a member")
    expect(environment_of(run, offline, shop)[0], after, "variables after `run` has learnt of them")

    # Here the deletion ends the start, so no new state replaces the old one.
    environment_of(run, online, shop, f"{shop}/x")
    store.delete(f"{shop}/x")
    for variables in (online, offline):
        answer = meridian(run, variables, "run", shop, f"{shop}/x", "--", "true")
        ensure(not answer.is_success, "`run` starts with a document that it has found deleted")


@scenario(182, title="the agent starts with one revision after a deletion", seconds=10, is_costly=True)
def agent_after_deletion(run: Run) -> None:
    store, folder = run.open_store(), run.folder("states")
    online, offline = cached_variables(run, folder)
    change(run, store, 1)
    store.put(f"{run.application}/z", {"z": 1})
    ensure(agent_once(run, online, "z")[0].is_success, "the agent fails")
    store.delete(f"{run.application}/z")
    change(run, store, 2)
    learn_of_deletion(run, folder, "x", "z")

    answer, files = agent_once(run, offline)
    expect((answer.is_success, files), (True, 'X="1" Y="1"'), f"result of the agent, which says {answer.told}")


@scenario(183, title="the agent replaces no files by a mixture", seconds=10, needs_sdk=False)
def no_mixture(run: Run) -> None:
    store, folder, shop = run.open_store(), run.folder("states"), run.application
    online, offline = cached_variables(run, folder)
    change(run, store, 1)
    ensure(agent_once(run, online)[0].is_success, "the agent fails")
    for file in folder.glob("*.state"):
        file.write_bytes(b"damaged")
    change(run, store, 2)
    environment_of(run, online, f"{shop}/x")

    answer, files = agent_once(run, offline)
    expect((answer.is_success, files), (False, 'X="1" Y="1"'), "result with a mixture")
    ensure("the old content stays" in answer.told, f"the agent gives no reason: {answer.told}")

    # Now the revisions of the single files prove that they fit.
    environment_of(run, online, f"{shop}/y")
    answer, files = agent_once(run, offline)
    expect((answer.is_success, files), (True, 'X="2" Y="2"'), f"result of the agent, which says {answer.told}")


@scenario(184, title="a running command caches the deletions that it sees", seconds=10, needs_sdk=False)
def own_deletions(run: Run) -> None:
    store, shop = run.open_store(), run.application
    online, offline = cached_variables(run, run.folder("states"))
    store.put(f"{shop}/z", {"z": 1})
    starts, script = run.scratch / "starts", 'echo "z=$Z." >>starts; exec sleep 600'
    command = [str(run.clusters.program), "run", shop, "--restart-on-change", "--", "sh", "-c", script]
    run.process("run", command, run.scratch, online | {"MERIDIAN_ENDPOINTS": run.clusters.open().endpoints})
    eventually(5.0, "the command starts", starts.exists)
    store.delete(f"{shop}/z")
    eventually(15.0, "the command restarts", lambda: "z=." in starts.read_text())
    expect(environment_of(run, offline, shop)[0], {"MAX_ITEMS": "1"}, "cached variables")
