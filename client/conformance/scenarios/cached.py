"""The cache on disk, and starts without members."""

import itertools
import os
import stat
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from adapter import Adapter, ensure, ensure_fast, eventually, expect
from keyspace import Keys
from scenario import Run, scenario

_DEFAULT = {"max_items": 9}


def fill(run: Run, folder: Path, document: str | None = None) -> Path:
    """Opens a document with a cache, and returns the file with it."""
    before = set(folder.rglob("*.last"))
    adapter = run.adapter()
    expect(adapter.open(document or run.limits, cache=str(folder)).get("state"), "connected", "state")
    written = eventually(3.0, "the cache has a file", lambda: set(folder.rglob("*.last")) - before)
    adapter.end()
    return written.pop()


def start_alone(run: Run, folder: Path, **fields: Any) -> tuple[Adapter, dict[str, object], float]:
    """Starts a program while no member answers."""
    adapter = run.adapter(run.nobody())
    adapter.ask("count")
    began = time.monotonic()
    answer = adapter.open(run.limits, cache=str(folder), **fields)
    return adapter, answer, time.monotonic() - began


@scenario(15, 16, title="start without members", seconds=12)
def start_without_members(run: Run) -> None:
    run.open_store({"max_items": 5})
    folder = run.folder("first")
    fill(run, folder)
    adapter, answer, seconds = start_alone(run, folder)
    expect(answer.get("state"), "from-cache", "state")
    ensure_fast(seconds, 2.5, "the start")
    expect(adapter.value()["max_items"], 5, "cached value")
    adapter, answer, seconds = start_alone(run, run.folder("empty"), default=_DEFAULT)
    expect(answer.get("state"), "from-default", "state")
    ensure_fast(seconds, 2.5, "the start")
    address = run.nobody()
    answer = run.adapter(address).open(run.limits)
    expect(answer.get("code"), "UNAVAILABLE", "neither a cache nor a default")
    ensure(address.removeprefix("http://") in str(answer["message"]), f"the error has the address: {answer}")


@scenario(88, title="empty cache, slow members", seconds=5)
def empty_cache(run: Run) -> None:
    run.open_store()
    relay = run.relay()
    relay.block()
    adapter = run.adapter(relay.url)
    adapter.ask("count")
    fields = {"application": run.application, "document": "limits", "environment": "prod", "type": "limits"}
    opening = adapter.send("open", id="a", cache=str(run.folder("empty")), **fields)
    # Longer than a program waits if it has a cached value.
    time.sleep(3.0)
    relay.unblock()
    expect(adapter.answer(opening).get("state"), "connected", "state")


@scenario(17, title="damaged cache", seconds=8)
def damaged_cache(run: Run) -> None:
    run.open_store({"max_items": 5})
    folder = run.folder("damaged")
    file = fill(run, folder)
    whole = file.read_bytes()
    changed = bytes([*whole[:-40], whole[-40] ^ 1, *whole[-39:]])
    for content in (changed, whole[: len(whole) // 2], b""):
        file.write_bytes(content)
        adapter, answer, _ = start_alone(run, folder, default=_DEFAULT)
        expect(answer.get("state"), "from-default", f"state with a cache file of {len(content)} bytes")
        ensure(adapter.status()["cache_trouble"], "the status says why the cache is not used")
    adapter = run.adapter()
    adapter.open(run.limits, cache=str(folder))
    eventually(3.0, "the damaged file is replaced", lambda: len(file.read_bytes()) == len(whole))


@scenario(18, title="foreign cache", seconds=6)
def foreign_cache(run: Run) -> None:
    store = run.open_store({"max_items": 5})
    store.put(f"{run.application}/other", {"max_items": 6})
    folder = run.folder("foreign")
    file = fill(run, folder)
    other = fill(run, folder, f"{run.application}/other")
    file.write_bytes(other.read_bytes())
    adapter, answer, _ = start_alone(run, folder, default=_DEFAULT)
    expect(answer.get("state"), "from-default", "state with the file of another document")
    ensure(adapter.status()["cache_trouble"], "the status says why the cache is not used")


@scenario(19, title="cache not writable")
def cache_not_writable(run: Run) -> None:
    store = run.open_store()
    blocked = run.scratch / "file"
    blocked.write_text("not a folder")
    adapter = run.adapter()
    expect(adapter.open(run.limits, cache=str(blocked / "cache")).get("state"), "connected", "state")
    eventually(2.0, "the status has the problem", lambda: adapter.status()["cache_trouble"])
    for number in range(2, 5):
        store.put(run.limits, {"max_items": number})
        adapter.wait_for("changed", 2.0, value={"max_items": number, "countries": []})
    time.sleep(0.3)
    warnings = [one for one in adapter.find("log", level="warning") if "cache" in str(one["text"])]
    expect(len(warnings), 1, "warnings about the cache")


@scenario(20, title="cache rights, shared volumes", seconds=10)
def cache_rights(run: Run) -> None:
    run.open_store()
    folder = run.folder("rights")
    file = fill(run, folder)
    expect(stat.S_IMODE(file.stat().st_mode), 0o600, "mode of the file")
    expect(stat.S_IMODE(folder.stat().st_mode), 0o700, "mode of the folder")
    # As `emptyDir` of Kubernetes. Others could have written the file that is there.
    folder.chmod(0o777)
    _, answer, _ = start_alone(run, folder, default=_DEFAULT)
    expect(answer.get("state"), "from-default", "state with a file in a folder that others can write to")
    private = f"meridian-{os.getuid()}"
    expect(fill(run, folder).parent, folder / private, "folder of the new file")
    expect(stat.S_IMODE((folder / private).stat().st_mode), 0o700, "mode of the private folder")
    expect(start_alone(run, folder)[1].get("state"), "from-cache", "state with the private folder")
    # As a volume with `fsGroup`.
    volume = run.scratch / "volume"
    volume.mkdir()
    volume.chmod(0o2775)
    fill(run, volume)
    expect([path.name for path in volume.iterdir()], [private], "content of a folder that a group can write to")


@scenario(21, title="shared cache", seconds=4)
def shared_cache(run: Run) -> None:
    store = run.open_store({"max_items": 5})
    folder = run.folder("shared")
    settings = run.scratch / "agent.toml"
    target = run.scratch / "limits.json"
    settings.write_text(
        f'environment = "prod"\ncache = "{folder}"\n[[file]]\nto = "{target}"\ndocument = "{run.limits}"\n'
    )
    store.run("agent", "--config", str(settings), "--once")
    adapter, answer, _ = start_alone(run, folder)
    expect(answer.get("state"), "from-cache", "state")
    expect(adapter.value()["max_items"], 5, "value of the agent")


@scenario(22, title="crash while writing", seconds=10, is_costly=True)
def crash_while_writing(run: Run) -> None:
    store = run.open_store()
    folder = run.folder("crash")
    has_ended = threading.Event()

    def change() -> None:
        for number in itertools.cycle(range(2, 1_000)):
            if has_ended.is_set():
                return
            store.put(run.limits, {"max_items": number})

    with ThreadPoolExecutor(1) as pool:
        changes = pool.submit(change)
        try:
            fill(run, folder)
            for round in range(4):
                adapter = run.adapter()
                adapter.open(run.limits, cache=str(folder))
                adapter.wait_for("changed", 5.0)
                time.sleep(0.1 + 0.03 * round)
                adapter.kill()
                _, answer, _ = start_alone(run, folder)
                expect(answer.get("state"), "from-cache", "state after a crash")
        finally:
            has_ended.set()
        changes.result()


@scenario(50, title="start without members, 100 documents", seconds=8, is_costly=True)
def start_with_many_documents(run: Run) -> None:
    store = run.open_store()
    names = [f"d{number}" for number in range(100)]
    edits = [
        {"set_content": {"layer": {"application": run.application, "document": name}, "document": {"name": name}}}
        for name in names
    ]
    store.request("POST", "/v1/changes", {"edits": edits})
    folder = run.folder("many")

    def open_all(adapter: Adapter, state: str) -> float:
        """Opens one document after another, and returns the time."""
        adapter.ask("count")
        began = time.monotonic()
        fields = {"application": run.application, "environment": "prod", "type": "any", "cache": str(folder)}
        for number in [adapter.send("open", id=name, document=name, **fields) for name in names]:
            expect(adapter.answer(number).get("state"), state, "state")
        return time.monotonic() - began

    adapter = run.adapter()
    open_all(adapter, "connected")
    eventually(10.0, "all documents are in the cache", lambda: len(list(folder.glob("*.last"))) == len(names))
    adapter.end()
    alone = run.adapter(run.nobody())
    ensure_fast(open_all(alone, "from-cache"), 2.5, "the start")
    expect(alone.value("d99"), {"name": "d99"}, "cached value")


@scenario(169, title="the variable for a cache starts no empty map", seconds=15)
def empty_map(run: Run) -> None:
    keys = Keys(run.open_store(), run.application)
    keys.write({"blocked": "ann"})
    relay, folder = run.relay(), run.folder("keys")
    relay.block()
    slow, alone = (run.adapter(address, cache=folder) for address in (relay.url, run.nobody()))
    slow.ask("count")
    failing = alone.send("watch", id="w", key=f"{keys.prefix}other", prefix=True)
    waiting = slow.send("watch", id="w", key=keys.prefix, prefix=True)
    # Longer than a program waits if it has cached keys.
    time.sleep(3.0)
    relay.unblock()
    slow.answer(waiting)
    expect(slow.do("keys", id="w")["entries"], keys.content(), "keys of slow members")
    slow.end()

    expect(alone.answer(failing).get("code"), "UNAVAILABLE", "a map without members and cached keys")
    alone.do("watch", id="w", key=keys.prefix, prefix=True)
    expect(alone.do("keys", id="w")["entries"], keys.content(), "cached keys")
