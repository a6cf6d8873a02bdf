"""What the checks with real frameworks share. ``client/conformance/run.py`` starts them with a member of their own."""

import contextlib
import http.client
import importlib.util
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import urlsplit

T = TypeVar("T")

SCRATCH = Path(sys.argv[1])
PORT = int(os.environ["CONFORMANCE_PORTS"].split(",")[0])
MEMBER_PORT = urlsplit(os.environ["MERIDIAN_ENDPOINTS"]).port or 0
PATIENCE = float(os.environ.get("CONFORMANCE_PATIENCE", "1"))
INSTANCE = "web"

_PACKAGE = Path(__file__).resolve().parents[1]


def install(*packages: str) -> None:
    """Installs the packages that are missing or have a limit for their version, for this check only."""
    if missing := [name for name in packages if "<" in name or importlib.util.find_spec(name) is None]:
        options = ["--quiet", "--disable-pip-version-check", "--no-compile", "--target", str(SCRATCH / "packages")]
        subprocess.run([sys.executable, "-m", "pip", "install", *options, *missing], check=True)


def example(heading: str) -> str:
    """The first code below a heading of the manual's page."""
    page = (_PACKAGE.parents[1] / "docs/clients/python.md").read_text()
    found = re.search(rf"^## {re.escape(heading)}\n.*?^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    assert found, f"the page has no code below {heading!r}"
    return found[1]


@contextlib.contextmanager
def python(*arguments: str) -> Iterator["subprocess.Popen[bytes]"]:
    """A program in the scratch folder that can import the package."""
    path = os.pathsep.join(str(folder) for folder in (_PACKAGE / "src", SCRATCH / "packages"))
    variables = os.environ | {"PYTHONPATH": path, "MERIDIAN_INSTANCE": INSTANCE}
    with subprocess.Popen([sys.executable, *arguments], cwd=SCRATCH, env=variables) as process:
        try:
            yield process
        finally:
            process.terminate()


def meridian(*arguments: str) -> None:
    subprocess.run([os.environ["MERIDIAN_PROGRAM"], *arguments], check=True, stdout=subprocess.DEVNULL)


def get(port: int, path: str) -> Any:
    """The JSON of a successful answer; otherwise None."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=10 * PATIENCE)) as connection:
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None
        except OSError, http.client.HTTPException:
            return None


def eventually(seconds: float, what: str, check: Callable[[], T], pause: float = 0.1) -> T:
    deadline = time.monotonic() + seconds * PATIENCE
    while not (found := check()):
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(pause)
    return found


def create_application() -> None:
    meridian("app", "create", "checkout")
    meridian("config", "set", "checkout/limits", "/max_items", "50")


def instances() -> list[tuple[str, str]]:
    """The names of the instances, with their states for the document ``limits``."""
    listed = get(MEMBER_PORT, "/v1/instances?application=checkout")["instances"]
    return [
        (one["instance"], row["state"]) for one in listed for row in one["documents"] if row["document"] == "limits"
    ]


def start_rollout(change: str, items: int, step: str) -> None:
    meridian("change", "create", change, "--set", f"checkout/limits#/max_items={items}")
    meridian("rollout", "start", change, "--step", f"instance={INSTANCE}:{step}", "--bake", "1s")


def outcome(change: str) -> tuple[str, str] | None:
    """The status and the reason of a rollout that has ended."""
    rollout = get(MEMBER_PORT, f"/v1/rollouts/{change}")["rollout"]
    return (rollout["status"], rollout["reason"]) if rollout["status"] in ("completed", "aborted") else None


def expect_harmless_rollout(items: int) -> None:
    eventually(10, "all workers are one current instance", lambda: instances() == [(INSTANCE, "current")])
    start_rollout("harmless", items, "3s")
    found = eventually(40, "the harmless rollout ends", lambda: outcome("harmless"), 0.5)
    assert found == ("completed", ""), found
    assert [name for name, _ in instances()] == [INSTANCE], instances()
