#!/usr/bin/env python3
"""Runs the scenarios of ``client/conformance`` with an agent between each client and the members.

    client/agent/conformance.py target/debug/meridian --language python --scenario 12

The arguments are those of ``client/conformance/run.py``.
"""

import os
import subprocess
import sys
import types
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "conformance"))

import run  # noqa: E402
from adapter import Adapter, eventually  # noqa: E402
from scenario import Run  # noqa: E402

_AGENTS: dict[int, list[subprocess.Popen[bytes]]] = {}
_original_cleaned = Run.cleaned


def start_agent(scenario: Run, variables: dict[str, str]) -> tuple[subprocess.Popen[bytes], str]:
    """Starts an agent with the settings of the client, and returns its address."""
    agents = _AGENTS.setdefault(id(scenario), [])
    folder = scenario.scratch / f"agent-{len(agents)}"
    folder.mkdir(parents=True)
    address = f"127.0.0.1:{scenario.clusters.ports.take()}"
    config = folder / "agent.toml"
    config.write_text(
        f'cache = "{folder}/documents"\n[http]\nlisten = ["{address}"]\nserve = ["*"]\nsecrets = true\n',
    )
    clean = {name: value for name, value in os.environ.items() if not name.startswith("MERIDIAN_")}
    command = [str(scenario.clusters.program), "agent", "--config", str(config)]
    with (folder / "agent.log").open("ab") as log:
        agent = subprocess.Popen(command, env=clean | variables, stdout=log, stderr=log)
    agents.append(agent)
    eventually(20.0, "the agent listens", lambda: "serving programs" in (folder / "agent.log").read_text())
    return agent, f"http://{address}"


def adapter(self: Run, endpoints: str | None = None, **variables: str | Path) -> Adapter:
    """A client that knows only an agent. The agent has its credentials."""
    named = {f"MERIDIAN_{name.upper()}": str(value) for name, value in variables.items() if name != "environment"}
    instance = named.pop("MERIDIAN_INSTANCE", self.application)
    named["MERIDIAN_ENDPOINTS"] = endpoints or self.clusters.open().endpoints
    agent, address = start_agent(self, named)
    started = self.start({"MERIDIAN_ENDPOINTS": address, "MERIDIAN_INSTANCE": instance})
    established = Adapter._established
    # The members that are in use are those of the agent.
    started._established = lambda: established(types.SimpleNamespace(process=agent))  # type: ignore[method-assign, arg-type]
    return started


@contextmanager
def cleaned(self: Run) -> Iterator[None]:
    """Also ends the agents."""
    try:
        with _original_cleaned(self):
            yield
    finally:
        for agent in _AGENTS.pop(id(self), []):
            agent.kill()
            agent.wait()


if __name__ == "__main__":
    Run.adapter = adapter  # type: ignore[method-assign]
    Run.cleaned = cleaned  # type: ignore[method-assign]
    sys.exit(run.main())
