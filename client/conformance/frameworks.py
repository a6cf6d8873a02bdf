"""Scenarios that a language brings along: programs that use its SDK with a real framework (``README.md``)."""

import json
from functools import partial
from pathlib import Path

from adapter import PATIENCE
from scenario import Run, Scenario

_FIRST_NUMBER = 900
_PORTS = 8
_LIMIT_SECONDS = 180.0


def of(file: Path) -> list[Scenario]:
    """The scenarios that a file ``conformance.json`` describes."""
    described = json.loads(file.read_text()).get("frameworks", {})
    return [
        Scenario((number,), name, partial(_run, one["run"]), 30.0, is_costly=False, is_slow=one.get("slow", False))
        for number, (name, one) in enumerate(described.items(), _FIRST_NUMBER)
    ]


def _run(command: list[str], run: Run) -> None:
    cluster = run.own_cluster()
    scratch = run.scratch / "scratch"
    scratch.mkdir()
    filled = [part.replace("{scratch}", str(scratch)).replace("{adapter}", str(run.language.built)) for part in command]
    variables = {
        "MERIDIAN_PROGRAM": str(cluster.program),
        "MERIDIAN_ENDPOINTS": cluster.endpoints,
        "CONFORMANCE_PORTS": ",".join(str(run.clusters.ports.take()) for _ in range(_PORTS)),
        "CONFORMANCE_PATIENCE": f"{PATIENCE:g}",
    }
    run.process("framework", filled, run.language.folder, variables).wait_for_success(_LIMIT_SECONDS * PATIENCE)
