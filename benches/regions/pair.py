"""One voter and one distant learner, of Meridian or etcd.

They are started with etcd's flags, because a cluster from `meridian init` cannot run without TLS.
So the pairs differ only in the product and in TLS between the members. Meridian encrypts its files.
"""

import json
import secrets
import shutil
import subprocess
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import network
from adapter import eventually
from processes import Process

VOTER, LEARNER = "e1", "u1"


def write_keys(program: Path, folder: Path) -> None:
    for arguments in (["authority"], ["member", f"{VOTER}.test"], ["member", f"{LEARNER}.test"]):
        subprocess.run([program, "certificate", *arguments, "--directory", folder], check=True, capture_output=True)
    (folder / "encryption.key").touch(0o600)
    (folder / "encryption.key").write_text(secrets.token_hex(32))


class Pair:
    def __init__(self, command: list[str], folder: Path, port: int, certificates: Path | None) -> None:
        self._command, self._folder, self._port, self._certificates = command, folder, port, certificates
        self._scheme = "https" if certificates else "http"
        self._running: dict[str, Process] = {}
        self._learner_id = ""
        self._revision = 0
        folder.mkdir()

    def fill(self, writes: int, value_bytes: int) -> None:
        """Starts the voter, and writes different keys."""
        self._start(VOTER, [VOTER], "new")
        self._ask_voter("kv/put", {"key": "AA=="})
        load = [network.chaos(), "load", f"http://{VOTER}.test:{self._port}", f"--value-bytes={value_bytes}"]
        subprocess.run([*load, f"--count={writes}", f"--keys={writes}"], check=True)
        self._revision = int(self._ask_voter("kv/put", {"key": "AA=="})["header"]["revision"])

    def add_learner(self) -> None:
        added = self._ask_voter("cluster/member/add", {"peerURLs": [self._peer_url(LEARNER)], "isLearner": True})
        self._learner_id = added["member"]["ID"]
        self._start(LEARNER, [VOTER, LEARNER], "existing")

    def has_caught_up(self) -> bool:
        answer = self._ask(LEARNER, "kv/range", {"key": "AA==", "serializable": True})
        return answer is not None and int(answer["header"].get("revision", 0)) >= self._revision

    def has_snapshot(self) -> bool:
        """Whether the learner has received one."""
        log = (self._folder / f"{LEARNER}.log").read_text()
        return "receiving a snapshot" in log or "receiving database snapshot" in log

    def remove_learner(self) -> None:
        self._running.pop(LEARNER).kill()
        self._ask_voter("cluster/member/remove", {"ID": self._learner_id})
        shutil.rmtree(self._folder / LEARNER)
        (self._folder / f"{LEARNER}.log").replace(self._folder / f"{LEARNER}-{self._learner_id}.log")

    def close(self) -> None:
        for process in self._running.values():
            process.kill()

    def _peer_url(self, host: str) -> str:
        return f"{self._scheme}://{host}.test:{self._port + 1}"

    def _start(self, host: str, members: list[str], state: str) -> None:
        flags = [
            f"--name={host}",
            f"--data-dir={self._folder / host}",
            f"--listen-client-urls=http://0.0.0.0:{self._port}",
            f"--advertise-client-urls=http://{host}.test:{self._port}",
            f"--listen-peer-urls={self._scheme}://0.0.0.0:{self._port + 1}",
            f"--initial-advertise-peer-urls={self._peer_url(host)}",
            f"--initial-cluster={','.join(f'{member}={self._peer_url(member)}' for member in members)}",
            f"--initial-cluster-state={state}",
        ]
        if self._certificates:
            flags += [
                f"--peer-cert-file={self._certificates}/{host}.test.pem",
                f"--peer-key-file={self._certificates}/{host}.test-key.pem",
                f"--peer-trusted-ca-file={self._certificates}/ca.pem",
                "--peer-client-cert-auth=true",
            ]
        command = [*network.at(host), *self._command, *flags]
        self._running[host] = Process(command, self._folder, {}, self._folder / f"{host}.log")

    def _ask_voter(self, method: str, body: object) -> Any:
        return eventually(60, f"the voter in {self._folder} answers {method}", lambda: self._ask(VOTER, method, body))

    def _ask(self, host: str, method: str, body: object) -> Any:
        try:
            with closing(HTTPConnection(f"{host}.test", self._port, timeout=10)) as connection:
                connection.request("POST", f"/v3/{method}", json.dumps(body))
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else None
        except (OSError, HTTPException):
            return None
