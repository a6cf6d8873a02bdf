"""Runs the Spring Boot application of the page against a real member: spring_boot.py ADAPTER SCRATCH VERSION."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[2] / "conformance"))
from program import PATIENCE, block, build  # noqa: E402
from relay import Relay  # noqa: E402

SCRATCH = Path(sys.argv[2])
WEB, RELAY = map(int, os.environ["CONFORMANCE_PORTS"].split(",")[:2])
MEMBER = int(os.environ["MERIDIAN_ENDPOINTS"].rsplit(":", 1)[1])
LOG = SCRATCH / "shop.log"


def meridian(*arguments: str) -> str:
    return subprocess.run(
        [os.environ["MERIDIAN_PROGRAM"], *arguments], check=True, capture_output=True, text=True
    ).stdout


def request(port: int, method: str, path: str, body: object = None) -> tuple[int, Any]:
    connection = HTTPConnection("127.0.0.1", port, timeout=10 * PATIENCE)
    try:
        connection.request(
            method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"}
        )
        response = connection.getresponse()
        return response.status, json.loads(response.read())
    except ConnectionRefusedError:
        return 0, None
    finally:
        connection.close()


def get(path: str) -> Any:
    return request(WEB, "GET", path)[1]


def put(items: object, seconds: int) -> None:
    document = {"max_items": items, "timeout": f"{seconds}s"}
    status, answer = request(MEMBER, "PUT", "/v1/config/checkout/limits/content?place=environment/prod", document)
    assert status == 200, answer


def eventually(what: str, condition: Callable[[], object], seconds: float = 10) -> None:
    end = time.monotonic() + seconds * PATIENCE
    while not condition():
        assert time.monotonic() < end, f"not in time: {what}\n{LOG.read_text()[-4000:]}"
        time.sleep(0.2)


def health(state: str) -> Any:
    """Checks that the application counts as healthy, and returns Meridian's details if it has this status."""
    status, answer = request(WEB, "GET", "/actuator/health")
    assert (status, answer["status"]) == (200, "UP"), answer
    own = answer["components"]["meridian"]
    return own["details"]["checkout/limits"] if own["status"] == state else {}


@contextmanager
def shop(java: list[str], *options: str) -> Iterator["subprocess.Popen[bytes]"]:
    command = [
        *java,
        "shop.Shop",
        f"--meridian.endpoints=http://127.0.0.1:{RELAY}",
        f"--meridian.cache={SCRATCH / 'cache'}",
        f"--server.port={WEB}",
        "--server.address=127.0.0.1",
        "--management.endpoint.health.show-details=always",
        "--management.health.diskspace.enabled=false",
        *options,
    ]
    with LOG.open("wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def await_start(process: "subprocess.Popen[bytes]") -> None:
    eventually("the start", lambda: process.poll() is not None or request(WEB, "GET", "/actuator/health")[0] == 200, 40)
    assert process.poll() is None, LOG.read_text()[-4000:]


def check_changes() -> None:
    assert get("/items") == 0, "the flag is off"
    meridian("flag", "rollout", "checkout", "new-basket", "100")
    eventually("the flag is on", lambda: get("/items") == 1)
    assert health("UP")["state"] == "connected"
    for number in range(2, 13):
        put(number, number)
    eventually("the last change", lambda: get("/items") == 12)
    for invalid in (1.9, 5000):
        put(invalid, 1)
        eventually(f"{invalid} is rejected", lambda: "/max_items" in health("DEGRADED").get("rejected", ""))
        assert get("/items") == 12
        put(12, 12)
        eventually("the document is valid again", lambda: health("UP"))
    assert "expected a valid int" in LOG.read_text() and "the check Max" in LOG.read_text(), LOG.read_text()[-4000:]
    assert get("/mixed") == 0, "a reader has seen a part of a change"


def main() -> None:
    java = build("spring/Shop.java", Path(sys.argv[1]), SCRATCH, f"-Dboot={sys.argv[3]}")
    (SCRATCH / "classes/application.yaml").write_text(block("Spring Boot", "yaml"))
    meridian("app", "create", "checkout")
    meridian("flag", "create", "checkout", "new-basket")
    put(1, 1)
    relay = Relay(RELAY, MEMBER)
    with shop(java, "--meridian.enviroment=prod") as process:
        assert process.wait(40 * PATIENCE) != 0 and "meridian.enviroment" in LOG.read_text(), "a misspelt property"
    with shop(java) as process:
        await_start(process)
        check_changes()
        relay.close()
        eventually("the outage is shown", lambda: health("DEGRADED").get("state") == "stale")
        assert get("/items") == 12
    with shop(java) as process:
        await_start(process)
        assert health("DEGRADED")["state"] == "from-cache" and get("/items") == 12, "the start from the cache"
        process.terminate()
        process.wait(20 * PATIENCE)


main()
