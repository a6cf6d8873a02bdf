"""The measurements. Each prepares its member, yields any number of samples, and cleans up when it is closed."""

import json
import shutil
import time
from collections.abc import Callable, Generator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from typing import Literal

import console
from audience import OpenConsole, RunningProgram
from company import Company, application, flags, new_secret, new_text, new_value
from connection import Connection
from server import Server
from usage import memory_bytes

Samples = Generator[float, None, None]
Measurement = Callable[[Server, Company], Samples]

_URGENT = "--break-glass -m outage"
# The member joins the events of a console for 100 ms. After this pause it sends the next one at once.
_EVENT_PAUSE_SECONDS = 0.12
_FLAG_EDITS = 10


@dataclass(frozen=True)
class Row:
    title: str
    samples: Measurement
    unit: Literal["seconds", "bytes"] = "seconds"
    runs_once: bool = False
    only_first_company: bool = False
    """For a row that creates its own application, or takes minutes with an earlier version."""
    beside: str = ""
    """The row with which this one is compared in the same company."""


def _repeated(operation: Callable[[Server], object]) -> Measurement:
    def samples(server: Server, _: Company) -> Samples:
        while True:
            yield server.seconds_of(partial(operation, server))

    return samples


def _history(server: Server) -> None:
    console.timeline(server.root, "application=app-001&document=limits", 50)


def _first_page(server: Server) -> None:
    console.first_page(server.root, is_administrator=True)


def _team_page(server: Server, _: Company) -> Samples:
    with closing(Connection(server.port, server.token("meridian:editor/app-001"))) as user:
        while True:
            yield server.seconds_of(partial(console.first_page, user))


def _set_value(server: Server) -> None:
    server.editor.post("/v1/changes", new_value("app-000/limits", "/value_1", "dev"))


def _waiting(server: Server, _: Company) -> Samples:
    change = new_value("platform/endpoints", "/gateway", "prod")
    server.editor.post("/v1/waiting", change)
    try:
        while True:
            # A console asks again because something was written.
            _set_value(server)
            yield server.seconds_of(partial(server.root.get, "/v1/waiting?plans=20"))
    finally:
        server.sign_in()
        server.editor.send("DELETE", f"/v1/waiting/{change['id']}")


def _writes(server: Server, consoles: list[OpenConsole]) -> Samples:
    def write() -> None:
        _set_value(server)
        server.wait_until_idle()
        for one in consoles:
            one.wait_until_loaded()

    while True:
        time.sleep(_EVENT_PAUSE_SECONDS)
        yield server.seconds_of(write)


def _beside_consoles(server: Server, company: Company) -> Samples:
    # New tokens cause events, so all are issued first.
    tokens = [server.token(f"meridian:editor/{application(1 + team)}") for team in range(company.consoles)]
    with ExitStack() as stack:
        consoles = [stack.enter_context(closing(OpenConsole(server.port, token))) for token in tokens]
        yield from _writes(server, consoles)


def _beside_programs(server: Server, company: Company) -> Samples:
    token = server.token("meridian:reader")
    with ExitStack() as stack:
        for number in range(company.programs):
            owner = application(number % company.applications)
            stack.enter_context(closing(RunningProgram(server.port, token, owner, "limits")))
        yield from _writes(server, [])


def _change_shared(path: str, server: Server) -> None:
    change = new_value("platform/endpoints", path)
    proposed = server.editor.post("/v1/waiting", change)
    server.approver.post(f"/v1/waiting/{change['id']}/approve?hash={proposed['hash']}")
    server.editor.post(f"/v1/waiting/{change['id']}/apply")


def _environment(measured: str, server: Server, _: Company) -> Samples:
    while True:
        path, steps = f"/v1/environments/{new_text()}", {"PUT": {"parent": "staging"}, "DELETE": None}
        seconds = {step: server.seconds_of(partial(server.root.send, step, path, body)) for step, body in steps.items()}
        yield seconds[measured]


def _put_secret(server: Server) -> None:
    server.editor.post("/v1/secrets/put", new_secret("app-000/secret-0@dev"))


def _kill_switch(server: Server, _: Company) -> Samples:
    while True:
        seconds = server.seconds_of(partial(server.command, f"flag off app-000/f1 --everywhere {_URGENT}"))
        server.command(f"flag on app-000/f1 --everywhere {_URGENT}")
        yield seconds


def _sent_bytes(server: Server, _: Company) -> Samples:
    with closing(RunningProgram(server.port, server.token("meridian:flag-client"), "app-000", "flags")) as program:
        server.command(f"flag off app-000/f2 --env prod {_URGENT}")
        yield program.receive()


def _export(server: Server) -> None:
    shutil.rmtree(server.folder / "exported", ignore_errors=True)
    server.command("export exported")


def _plan(server: Server, _: Company) -> Samples:
    if not (server.folder / "exported").exists():
        _export(server)
    file = min(path for path in (server.folder / "exported").rglob("*.*") if "app-001 dev" in path.read_text())
    file.write_text(file.read_text().replace("app-001 dev", new_text(), 1))
    while True:
        yield server.seconds_of(partial(server.command, "plan -f exported --overwrite"))


def _memory(server: Server, _: Company) -> Samples:
    yield memory_bytes(server.member.pid(), "VmHWM")


def _write_flags(server: Server, name: str, text: str) -> float:
    (server.folder / "flags.json").write_text(text)
    server.command(f"app create {name}")
    return server.seconds_of(partial(server.command, f"config set {name}/flags --file flags.json {_URGENT}"))


def _kept_bytes(server: Server, _: Company) -> Samples:
    def size_after_compaction() -> int:
        revision = server.root.post("/v3/maintenance/status", {})["header"]["revision"]
        server.root.post("/v3/kv/compaction", {"revision": revision, "physical": True})
        server.wait_until_idle(0.5)
        return int(server.root.post("/v3/maintenance/status", {})["dbSizeInUse"])

    _write_flags(server, "shop", json.dumps(flags(range(500), rules_count=1), indent=2))
    before = size_after_compaction()
    for number in range(_FLAG_EDITS):
        server.command(f"flag rollout shop/f{number} --split on=20,off=80 {_URGENT}")
    yield (size_after_compaction() - before) / _FLAG_EDITS


def _many_flags(server: Server, _: Company) -> Samples:
    seconds = _write_flags(server, "giant", json.dumps(flags(range(10_000))))
    # Accepting the file is of no use unless its flags can be changed.
    server.command(f"flag off giant/f9999 --everywhere {_URGENT}")
    yield seconds


# Reads come first, because the programs get different numbers of writes. The rows after `memory` would distort it.
ROWS = {
    "history": Row("console, history of a document", _repeated(_history)),
    "first-page": Row("console, first page", _repeated(_first_page)),
    "team-page": Row("console, first page of one team", _team_page),
    "waiting": Row("waiting changes, one is shared", _waiting),
    "set": Row("set a value in dev", lambda server, _: _writes(server, [])),
    "programs": Row("set a value beside 1,000 programs in prod", _beside_programs, beside="set"),
    "shared": Row("propose, approve, apply a value that all use", _repeated(partial(_change_shared, "/gateway"))),
    "unused": Row("propose, approve, apply an unused shared value", _repeated(partial(_change_shared, "/unused"))),
    "create-environment": Row("create an empty environment", partial(_environment, "PUT")),
    "delete-environment": Row("delete an environment", partial(_environment, "DELETE")),
    "secret": Row("secret put", _repeated(_put_secret)),
    "kill-switch": Row("flag off everywhere", _kill_switch),
    "sent": Row("flag off, bytes to a program", _sent_bytes, "bytes", runs_once=True),
    "export": Row("folder: export", _repeated(_export)),
    "plan": Row("folder: plan of one value", _plan),
    "memory": Row("highest memory during the rows above", _memory, "bytes", runs_once=True),
    "consoles": Row(
        "set a value beside 20 consoles of other teams", _beside_consoles, beside="set", only_first_company=True
    ),
    "kept": Row(
        "bytes kept for an edit of one of 500 flags", _kept_bytes, "bytes", runs_once=True, only_first_company=True
    ),
    "many-flags": Row("write 10,000 flags as one file", _many_flags, runs_once=True, only_first_company=True),
}
