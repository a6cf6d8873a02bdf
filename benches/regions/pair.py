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
_PORT = 21510


def write_keys(program: Path, folder: Path) -> None:
    for arguments in (["authority"], ["member", f"{VOTER}.test"], ["member", f"{LEARNER}.test"]):
        subprocess.run([program, "certificate", *arguments, "--directory", folder], check=True, capture_output=True)
    (folder / "encryption.key").touch(0o600)
    (folder / "encryption.key").write_text(secrets.token_hex(32))


class Pair:
    def __init__(self, command: list[str], folder: Path, certificates: Path | None) -> None:
        self._command, self._folder, self._certificates = command, folder, certificates
        self._scheme = "https" if certificates else "http"
        self._running: dict[str, Process] = {}
        self._revision = 0
        folder.mkdir()

    def fall_behind(self, writes: int, value_bytes: int) -> None:
        """Founds the cluster, stops its learner, and writes different keys."""
        self._start(VOTER, [VOTER], "new")
        self._ask_voter("cluster/member/add", {"peerURLs": [self._peer_url(LEARNER)], "isLearner": True})
        self._write_last_key()
        self.start_learner()
        eventually(60, f"the learner in {self._folder} has joined", self.has_caught_up)
        self._running[LEARNER].kill()
        (self._folder / f"{LEARNER}.log").rename(self._folder / "joining.log")

        load = [network.chaos(), "load", f"http://{VOTER}.test:{_PORT}", f"--value-bytes={value_bytes}"]
        subprocess.run([*load, f"--count={writes}", f"--keys={writes}"], check=True)
        self._write_last_key()

    def wait_for_purge(self) -> None:
        """Meridian shortens its log in the background, after a snapshot. etcd does so at once."""
        first = self._folder / VOTER / "wal/0000000000000001.wal"
        eventually(60, "the voter has purged its log", lambda: not first.exists())

    def start_learner(self) -> None:
        self._start(LEARNER, [VOTER, LEARNER], "existing")

    def has_caught_up(self) -> bool:
        answer = self._ask(LEARNER, "kv/range", {"key": "AA==", "serializable": True})
        return answer is not None and int(answer["header"].get("revision", 0)) >= self._revision

    def has_snapshot(self) -> bool:
        """Whether the learner has received one."""
        log = (self._folder / f"{LEARNER}.log").read_text()
        return "receiving a snapshot" in log or "receiving database snapshot" in log

    def close(self) -> None:
        for host, process in self._running.items():
            process.kill()
            shutil.rmtree(self._folder / host, ignore_errors=True)

    def _write_last_key(self) -> None:
        self._revision = int(self._ask_voter("kv/put", {"key": "AA=="})["header"]["revision"])

    def _peer_url(self, host: str) -> str:
        return f"{self._scheme}://{host}.test:{_PORT + 1}"

    def _start(self, host: str, members: list[str], state: str) -> None:
        flags = [
            f"--name={host}",
            f"--data-dir={self._folder / host}",
            f"--listen-client-urls=http://0.0.0.0:{_PORT}",
            f"--advertise-client-urls=http://{host}.test:{_PORT}",
            f"--listen-peer-urls={self._scheme}://0.0.0.0:{_PORT + 1}",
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
            with closing(HTTPConnection(f"{host}.test", _PORT, timeout=10)) as connection:
                connection.request("POST", f"/v3/{method}", json.dumps(body))
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else None
        except (OSError, HTTPException):
            return None
