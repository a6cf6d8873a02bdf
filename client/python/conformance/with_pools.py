"""Runs workers that end with `os._exit` and never close their client: members get their usage of flags and their last reports."""

from framework import (
    MEMBER_PORT,
    PATIENCE,
    SCRATCH,
    create_application,
    eventually,
    get,
    install,
    instances,
    meridian,
    python,
)

_TASKS = 3
_SHOP = """
from meridian_config import Client

checkout = Client().config("checkout", environment="prod")
limits = checkout.document("limits").live()

def work(_):
    return checkout.flag("pay", False)
"""
_POOL = f"""
import concurrent.futures, multiprocessing, sys, shop

with concurrent.futures.ProcessPoolExecutor(2, multiprocessing.get_context(sys.argv[1])) as pool:
    list(pool.map(shop.work, range({_TASKS})))
"""
_CELERY = f"""
import celery, celery.signals, shop

app = celery.Celery(broker="memory://")
work = app.task(shop.work)

@celery.signals.worker_ready.connect
def send(**_):
    for number in range({_TASKS}):
        work.delay(number)
"""


def evaluations() -> int:
    flags = get(MEMBER_PORT, "/v1/applications/checkout/flag-usage?environment=prod")["flags"]
    return sum(variant["count"] for flag in flags for variant in flag["variants"])


install("celery")
create_application()
meridian("flag", "create", "checkout/pay")
(SCRATCH / "shop.py").write_text(_SHOP)
(SCRATCH / "tasks.py").write_text(_CELERY)

for method in ("fork", "spawn", "forkserver"):
    before = evaluations()
    with python("-c", _POOL, method) as process:
        assert process.wait(20 * PATIENCE) == 0
    assert (evaluations() - before, instances()) == (_TASKS, []), method

before = evaluations()
with python("-m", "celery", "--quiet", "--app=tasks", "worker", "--concurrency=2", "--max-tasks-per-child=1"):
    eventually(15, "replaced workers have sent their usage", lambda: evaluations() - before == _TASKS)
eventually(5, "the processes have removed the instance", lambda: not instances())
