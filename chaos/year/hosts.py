"""The hosts of a company and the computer of its operator.

A host is a folder and a few ports. Only its tools are replaced: `install.sh` runs with the paths of that folder, and this program
starts the member as the unit of systemd would.
"""

import json
import re
import shlex
import shutil
import ssl
import subprocess
import time
from collections.abc import Callable
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any

from adapter import PATIENCE, Failed, eventually, with_variables
from network import Network

REGIONS = {"m1": "eu", "m2": "us", "m3": "asia", "m4": "eu", "m5": "us"}
CREDENTIAL_SECONDS = 25
"""How long the JWTs of programs last."""


class Host:
    """A machine with one member."""

    def __init__(self, name: str, folder: Path, port: int, program: Path) -> None:
        self.name, self.folder, self.port, self.program = name, folder / name, port, program
        self.url, self.peer_url = f"https://127.0.0.1:{port}", f"https://127.0.0.1:{port + 1}"
        self.address = f"{name}=127.0.0.1:{port}"
        self.settings = self.folder / "etc/meridian/node.toml"
        self.first_settings = ""
        self.data = self.folder / "var/lib/meridian"
        self.data.mkdir(parents=True)
        self.variables = {
            "MERIDIAN_REGION": REGIONS[name],
            # The advertised port belongs to the network, which adds the distance.
            "MERIDIAN_LISTEN_PEER_URLS": f"https://127.0.0.1:{port + 2}",
            "MERIDIAN_WAL_SEGMENT_BYTES": str(4 << 20),
        }
        self._process: subprocess.Popen[bytes] | None = None

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def start(self) -> None:
        if not self.is_running():
            with (self.folder / "log").open("ab") as log:
                command = [str(self.program), "server", "--config", str(self.settings)]
                self._process = subprocess.Popen(command, stdout=log, stderr=log, env=with_variables(self.variables))

    def restart_after_failure(self) -> None:
        """As the unit does, for example for a member that has moved the data of a replaced cluster aside."""
        if self._process is not None and self._process.poll() not in (None, 0):
            self.start()

    def stop(self, is_orderly: bool = False) -> None:
        process, self._process = self._process, None
        if process is not None:
            (process.terminate if is_orderly else process.kill)()
            process.wait(60)

    def lose_disk(self) -> None:
        self.stop()
        shutil.rmtree(self.data)
        self.data.mkdir()


class Site:
    """Five hosts, of which `members` belong to the cluster."""

    def __init__(self, folder: Path, first_port: int, program: Path, delay_seconds: float) -> None:
        self.folder, self.program = folder, program
        self.hosts = [Host(name, folder, first_port + 3 * place, program) for place, name in enumerate(REGIONS)]
        self.members: list[Host] = []
        self.authority = folder / "meridian-setup/ca.pem"
        self.balancer_port = first_port + 15
        self._tls: ssl.SSLContext | None = None
        network = Network()
        for host in self.hosts:
            network.forward(host.port + 1, [host.port + 2].copy, delay_seconds)
        network.forward(self.balancer_port, lambda: [host.port for host in self.members])
        for name in ("bin", "backups"):
            (folder / name).mkdir()
        for tool in ("systemctl", "chgrp", "chown", "getent"):
            (folder / "bin" / tool).write_text("#!/bin/sh\n")
            (folder / "bin" / tool).chmod(0o755)

    @property
    def endpoints(self) -> str:
        """The addresses of all present and future members, for programs that are never restarted."""
        return ",".join(host.url for host in self.hosts)

    def shell(self, line: str, given: str = "", variables: dict[str, str] | None = None, seconds: float = 0.0) -> str:
        """Runs commands as the operator, again and again for `seconds` until they succeed. Returns their output."""
        prelude = f'meridian() {{ {shlex.quote(str(self.program))} "$@"; }}; PATH=$PWD/bin:$PATH\n'
        prelude += "[ ! -e meridian-setup/env ] || . meridian-setup/env\n"
        end = time.monotonic() + seconds * PATIENCE
        while True:
            done = subprocess.run(
                ["sh", "-ec", prelude + line], cwd=self.folder, env=with_variables(variables or {}),
                input=given, capture_output=True, text=True, timeout=300, check=False,
            )  # fmt: skip
            with (self.folder / "operator.log").open("a") as log:
                log.write(f"$ {line}\n{done.stdout}{done.stderr}")
            if done.returncode == 0:
                return done.stdout
            if time.monotonic() > end:
                raise Failed(f"`{line}` fails: {done.stderr or done.stdout}")
            time.sleep(0.5)

    def operate(self, line: str, given: str = "") -> str:
        """The same for a command that can be repeated, with the present members as its endpoints."""
        endpoints = ",".join(host.url for host in self.members)
        return self.shell(f"export MERIDIAN_ENDPOINTS={endpoints}; {line}", given, seconds=30)

    def install(self, host: Host) -> None:
        """`ssh HOST sudo sh < meridian-setup/HOST/install.sh`"""
        script = self.folder / "meridian-setup" / host.name / "install.sh"
        if not script.exists():
            raise Failed(f"`meridian init` has written no files for the member {host.name}")
        paths = re.compile("/etc/meridian|/etc/systemd|/var/lib/meridian")
        self.shell(paths.sub(lambda found: f"{host.folder}{found[0]}", script.read_text()))
        host.first_settings = host.first_settings or host.settings.read_text()
        host.start()

    def found(self) -> None:
        """The first day, on one host."""
        first = self.hosts[0]
        self.shell(f"meridian init --member {first.address} --backups {self.folder}/backups")
        self._tls = ssl.create_default_context(cafile=self.authority)
        self.install(first)
        self.members = [first]
        self.shell("meridian init finish; cp meridian-setup/recovery.toml safe.toml", seconds=60)

    def add(self, host: Host, meanwhile: Callable[[], None] = lambda: None) -> None:
        """A further host."""
        self.shell(f"meridian init member {host.address}")
        self.operate(f"meridian member add {host.name} --peer-urls {host.peer_url}")
        meanwhile()
        self.install(host)
        self.wait_until_ready(host)
        self.members = [*self.members, host]
        self.wait_for_voters()

    def install_all(self) -> None:
        """Gives each member the present `join`, and the certificate of its folder."""
        self.shell("meridian init")
        for host in self.members:
            self.install(host)

    def wait_until_ready(self, host: Host) -> None:
        def is_ready() -> bool:
            time.sleep(0.2)
            host.restart_after_failure()
            return self.request(host, "GET", "/readyz") is not None

        eventually(60, f"{host.name} is ready", is_ready)

    def wait_for_voters(self) -> None:
        def are_voters() -> bool:
            if not all(self.request(host, "GET", "/readyz") is not None for host in self.members):
                return False
            listed = json.loads(self.operate("meridian member list -o json"))["members"]
            voters = sorted(member["name"] for member in listed if not member["learner"])
            return len(voters) == len(listed) and voters == sorted(host.name for host in self.members)

        eventually(60, f"the voters are {[host.name for host in self.members]}", are_voters)

    def request(
        self, host: Host, method: str, path: str, body: object = None, token: str = "", seconds: float = 10
    ) -> Any:
        """The JSON of a successful answer, or its text. None for all failures."""
        connection = HTTPSConnection("127.0.0.1", host.port, timeout=seconds, context=self._tls)
        try:
            headers = {"Authorization": f"Bearer {token}"} if token else {}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, HTTPException):
            return None
        finally:
            connection.close()
        if response.status != 200:
            return None
        return text if body is None else json.loads(text)

    def close(self) -> None:
        for host in self.hosts:
            host.stop()
