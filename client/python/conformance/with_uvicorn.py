"""Runs the page's example for FastAPI with several workers of uvicorn."""

from framework import (
    PORT,
    SCRATCH,
    create_application,
    eventually,
    example,
    expect_harmless_rollout,
    get,
    install,
    instances,
    meridian,
    python,
)

_WORKERS = 3


def all_answer(expected: dict[str, object]) -> bool:
    return all(get(PORT, "/basket/ann") == expected for _ in range(10))


install("fastapi", "uvicorn")
create_application()
meridian("flag", "create", "checkout", "new-basket")
(SCRATCH / "shop.py").write_text(example("FastAPI"))
with python("-m", "uvicorn", "shop:app", f"--port={PORT}", f"--workers={_WORKERS}", "--log-level=warning"):
    eventually(30, "the service answers", lambda: all_answer({"max_items": 50, "new": False}))
    meridian("flag", "rule", "checkout", "new-basket", "ann", "--attribute", "targetingKey=ann", "--serve", "on")
    eventually(5, "the flag changes", lambda: all_answer({"max_items": 50, "new": True}))
    assert get(PORT, "/basket/bob") == {"max_items": 50, "new": False}
    expect_harmless_rollout(70)
    assert all_answer({"max_items": 70, "new": True})
eventually(5, "the workers have removed the instance", lambda: not instances())
