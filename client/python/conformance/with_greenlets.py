"""Runs preloaded workers of gunicorn that patch the standard library: they obey a kill switch after their streams have broken."""

import contextlib
import os
import sys
from pathlib import Path
from typing import Any

from framework import (
    MEMBER_PORT,
    PORT,
    SCRATCH,
    create_application,
    eventually,
    get,
    install,
    instances,
    meridian,
    python,
)

sys.path.append(str(Path(__file__).resolve().parents[2] / "conformance"))

from relay import Relay  # type: ignore[import-not-found]

_RELAY_PORT = int(os.environ["CONFORMANCE_PORTS"].split(",")[1])
_FLAG = '{"variants": {"on": true, "off": false}, "default": "on", "off": "off"}'
_SHOP = """
import json, os
from meridian_config import Client

checkout = Client("http://127.0.0.1:%d").config("checkout", environment="prod")
limits = checkout.document("limits").live()
checkout.flag("pay", False)
called = {}
limits.on_change(called.update)

def app(_, start):
    start("200 OK", [])
    found = [checkout.flag("pay", False), limits.status().state, called.get("max_items")]
    return [json.dumps({"pid": os.getpid(), "found": found}).encode()]
"""
# The class of workers, and the code before and after that of the application.
_SETUPS = [
    ("gevent", "", ""),
    ("eventlet", "", ""),
    ("gevent", "from gevent import monkey; monkey.patch_all()", ""),
    # A hook that uses the client between the fork and the patches.
    ("gevent", "", "os.register_at_fork(after_in_child=limits.get)"),
]


def answers() -> list[Any]:
    """The answers of both workers."""
    found = {}

    def ask() -> bool:
        if answer := get(PORT, "/"):
            found[answer["pid"]] = answer["found"]
        return len(found) == 2

    eventually(20, "both workers answer", ask, 0.01)
    return list(found.values())


def check(relay: Relay, worker: str, items: int) -> None:
    options = ["--workers=2", f"--worker-class={worker}", f"--bind=127.0.0.1:{PORT}", "--log-level=warning"]
    # With eventlet, gunicorn fails to stop the thread of its control socket, and exits without ending its workers.
    options.append("--no-control-socket")
    with python("-m", "gunicorn", "--preload", *options, "shop:app"):
        eventually(10, "the workers serve the flag", lambda: answers() == [[True, "connected", None]] * 2)
        relay.stop()
        eventually(10, "the workers are stale", lambda: answers() == [[True, "stale", None]] * 2)
        relay.unblock()

        meridian("config", "set", "checkout/limits", "/max_items", str(items))
        eventually(10, "the workers follow again", lambda: answers() == [[True, "connected", items]] * 2)
        meridian("flag", "off", "checkout/pay", "--everywhere", "--wait", "30s")
        assert answers() == [[False, "connected", items]] * 2
    eventually(5, "the processes have removed the instance", lambda: not instances())
    meridian("flag", "on", "checkout/pay", "--everywhere")


# Later versions have no workers for eventlet.
install("gunicorn<26", "gevent", "eventlet")
create_application()
meridian("config", "set", "checkout/flags", "/flags/pay", _FLAG)
with contextlib.closing(Relay(_RELAY_PORT, MEMBER_PORT)) as relay:
    for number, (worker, before, after) in enumerate(_SETUPS):
        sys.stderr.write(f"setup {number}\n")
        (SCRATCH / "shop.py").write_text(before + _SHOP % _RELAY_PORT + after)
        check(relay, worker, number)
