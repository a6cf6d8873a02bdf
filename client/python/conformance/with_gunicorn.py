"""Runs preloaded workers of gunicorn: they are one instance, and only their crashes stop a rollout."""

import threading

from framework import (
    PORT,
    SCRATCH,
    create_application,
    eventually,
    expect_harmless_rollout,
    get,
    install,
    instances,
    outcome,
    python,
    start_rollout,
)

_WORKERS = 2
_SHOP = """
import json, os
from meridian_config import Client

client = Client()
limits = client.config("checkout", environment="prod").document("limits").live()
called = {}
limits.on_change(lambda now: called.update(now, pid=os.getpid()))

def app(_, start):
    if limits.get()["max_items"] == 13:
        os._exit(1)
    start("200 OK", [])
    return [json.dumps(limits.get() | {"pid": os.getpid(), "called": called}).encode()]
"""


def send_requests(answers: list[dict[str, object]], has_ended: threading.Event) -> None:
    while not has_ended.wait(0.2):
        if answer := get(PORT, "/"):
            answers.append(answer)


install("gunicorn")
create_application()
(SCRATCH / "shop.py").write_text(_SHOP)
options = [f"--workers={_WORKERS}", f"--bind=127.0.0.1:{PORT}", "--max-requests=6", "--log-level=warning"]
with python("-m", "gunicorn", "--preload", *options, "shop:app"):
    answers: list[dict[str, object]] = []
    has_ended = threading.Event()
    threading.Thread(target=send_requests, args=(answers, has_ended), daemon=True).start()
    eventually(20, "the service answers", lambda: answers)
    expect_harmless_rollout(70)
    assert len({answer["pid"] for answer in answers}) > _WORKERS, "workers were recycled during the rollout"
    assert any(one["called"] == {"max_items": 70, "pid": one["pid"]} for one in answers), "workers call callbacks"
    start_rollout("harmful", 13, "10m")
    found = eventually(40, "the harmful rollout ends", lambda: outcome("harmful"), 0.5)
    assert found == ("aborted", "crashed"), found
    answers.clear()
    eventually(10, "the service recovers", lambda: len(answers) > 4)
    assert {answer["max_items"] for answer in answers} == {70}, answers
    has_ended.set()
eventually(5, "the processes have removed the instance", lambda: not instances())
