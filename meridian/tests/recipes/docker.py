#!/usr/bin/env python3
"""Stands in for `docker compose up`, `run` and `stop` without an engine.

The real Compose validates and resolves the file. Each service then runs as a process with its mounts, and with a
loopback address of its own. The image, `user`, `ports` and `restart` are not exercised.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import bubblewrap

# As in the Dockerfile.
IMAGE_VARIABLES = {"MERIDIAN_MODE": "production", "MERIDIAN_DATA_DIR": "/var/lib/meridian"}


def command(service: dict[str, Any], arguments: list[str], *more: str) -> list[str]:
    options = ["--ro-bind", "hosts", "/etc/hosts", *more]
    for volume in service["volumes"]:
        options += ["--ro-bind" if volume.get("read_only") else "--bind", volume["source"], volume["target"]]
    for name, value in (IMAGE_VARIABLES | service.get("environment", {})).items():
        options += ["--setenv", name, value]
    return bubblewrap.command(Path(shutil.which("meridian") or ""), options, [bubblewrap.PROGRAM, *arguments])


def services(*options: str) -> dict[str, Any]:
    resolved = subprocess.check_output(["docker-compose", *options, "config", "--format", "json"])
    return dict(json.loads(resolved)["services"])


def main() -> None:
    match sys.argv[1:]:
        case ["compose", "up", "-d"]:
            for name, service in services().items():
                with open(f"{name}.log", "w") as log, open(f"{name}.json", "w") as info:
                    started = command(service, service["command"], "--info-fd", str(info.fileno()))
                    subprocess.Popen(started, stdout=log, stderr=log, pass_fds=[info.fileno()])
        case ["compose", "run", "--rm", name, *arguments]:
            sys.exit(subprocess.call(command(services("--profile", "*")[name], arguments)))
        case ["compose", "stop", name]:
            os.kill(json.loads(Path(f"{name}.json").read_text())["child-pid"], signal.SIGTERM)
        case other:
            sys.exit(f"this stand-in for Docker has no command {other}")


if __name__ == "__main__":
    main()
