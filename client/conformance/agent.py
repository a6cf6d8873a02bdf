"""A real agent with its HTTP endpoint."""

import json
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from adapter import PATIENCE
from processes import Process


class Agent:
    """An agent that listens on a port, and on further addresses of ``http["listen"]``."""

    def __init__(
        self, command: list[str], folder: Path, port: int, settings: dict[str, Any], http: dict[str, Any]
    ) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self._folder = folder
        self._process: Process | None = None
        http = {"serve": ["*"]} | http | {"listen": [*http.get("listen", []), f"127.0.0.1:{port}"]}
        file = folder / "agent.toml"
        file.write_text(f"{_toml(settings)}[http]\n{_toml(http)}")
        self._command = [*command, "--config", str(file)]

    def start(self) -> None:
        self._process = Process(self._command, self._folder, {}, self._folder / "agent.log")
        self._process.wait_for_port(self.port, 10 * PATIENCE)

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()

    def metric(self, name: str) -> float:
        """The sum of all series of a metric."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        finally:
            connection.close()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))


def _toml(settings: dict[str, Any]) -> str:
    """Texts, booleans and lists are written as in JSON."""
    return "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
