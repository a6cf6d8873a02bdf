"""Runs workers that uWSGI forks after it has loaded the application: they follow changes, also one that replaces a killed worker."""

import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from framework import PORT, SCRATCH, create_application, eventually, get, instances, meridian

_SHOP = """
import json, os
from meridian_config import Client

client = Client()
checkout = client.config("checkout", environment="prod")
limits = checkout.document("limits").live()
keys = client.kv.watch_prefix("services/")
registration = client.kv.register("services/web", "here")

def application(_, start):
    start("200 OK", [])
    found = [limits.get()["max_items"], checkout.flag("pay", True), len(keys.snapshot()), limits.status().state, registration.state]
    return [json.dumps({"pid": os.getpid(), "found": found}).encode()]
"""


def wait_for_workers(expected: list[Any]) -> set[int]:
    pids = set()

    def ask() -> bool:
        if (answer := get(PORT, "/")) and answer["found"] == expected:
            pids.add(answer["pid"])
        return len(pids) == 2

    eventually(20, f"both workers answer {expected}", ask, 0.02)
    return pids


# Without a wheel, it is compiled for this interpreter.
packages = SCRATCH / "packages"
subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", str(packages), "pyuwsgi"], check=True)
create_application()
meridian("flag", "create", "checkout", "pay")
meridian("flag", "off", "checkout", "pay", "--everywhere")
(SCRATCH / "shop.py").write_text(_SHOP)
path = os.pathsep.join([str(Path(__file__).resolve().parents[1] / "src"), str(packages)])
options = ["--master", "--processes=2", f"--http-socket=127.0.0.1:{PORT}", "--module=shop", "--die-on-term"]
command = [
    sys.executable,
    "-c",
    "import pyuwsgi; pyuwsgi.run()",
    *options,
    "--disable-logging",
    "--py-call-uwsgi-fork-hooks",
]
with subprocess.Popen(command, cwd=SCRATCH, env=os.environ | {"PYTHONPATH": path}) as server:
    try:
        wait_for_workers([50, False, 1, "connected", "registered"])
        meridian("config", "set", "checkout/limits", "/max_items", "60")
        meridian("kv", "put", "services/other", "there")
        changed = [60, False, 2, "connected", "registered"]
        os.kill(min(wait_for_workers(changed)), signal.SIGKILL)
        wait_for_workers(changed)
    finally:
        server.terminate()
eventually(5, "the processes have removed the instance", lambda: not instances())
