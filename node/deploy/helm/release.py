"""The release `meridian` as its operator and a client see it."""

import json
import os
import secrets
import shutil
import subprocess
import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from control_plane import TIMEOUT_SECONDS, Json, until
from kubelet import MEMBERS, Kubelet, Pod
from sandbox import local_port

CHART = Path(__file__).resolve().parent / "meridian"
ADMINISTRATOR = "spiffe://test/admin"


def expect(found: object, expected: object, what: str) -> None:
    """Fails unless both are equal."""
    if found != expected:
        raise AssertionError(f"{what}: expected {expected!r}, found {found!r}")


def expect_in(part: str, text: str) -> None:
    """Fails unless a text has a part."""
    if part not in text:
        raise AssertionError(f"expected {part!r} in:\n{text}")


def parent_chart(folder: Path) -> Path:
    """Writes a chart that has Meridian's as a dependency."""
    shutil.copytree(CHART, folder / "charts/meridian")
    dependency = {"name": "meridian", "version": "*", "condition": "meridian.enabled"}
    (folder / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [dependency]}))
    (folder / "values.yaml").write_text("global: {team: platform}")
    return folder


class Release:
    """Commands run in the folder of the scenario."""

    def __init__(self, program: Path, kubelet: Kubelet) -> None:
        self.kubelet = kubelet
        self.folder = kubelet.node.folder
        self.namespace = kubelet.node.namespace
        self._program = program
        self._credentials: list[str] = []
        self._written: list[str] = []

    def run(self, *command: str | Path, text: str = "") -> str:
        """Returns the output of a command that has to succeed."""
        return subprocess.run(command, cwd=self.folder, input=text, text=True, capture_output=True, check=True, timeout=2 * TIMEOUT_SECONDS).stdout

    def kubectl(self, *arguments: str, text: str = "") -> str:
        return self.run("kubectl", "--namespace", self.namespace, *arguments, text=text)

    def helm(self, *arguments: str | Path, values: Json | None = None) -> str:
        given = [] if values is None else ["--values", "-"]
        return self.run("helm", "--namespace", self.namespace, *arguments, *given, text=json.dumps(values))

    def meridian(self, *arguments: str, text: str = "") -> str:
        """Runs a command as an administrator, through the members that a Service would choose from."""
        urls = [f"https://{name}.meridian-peers:{local_port(2379)}" for name in self.kubelet.ready() or ["meridian-0"]]
        return self.run(self._program, "--endpoints", ",".join(urls), *self._credentials, *arguments, text=text)

    def create(self, kind: str, name: str, spec: Json) -> None:
        """Creates an object of the core API."""
        self.kubectl("create", "--filename", "-", text=json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}))

    def pod(self, name: str) -> Pod:
        return until(f"the pod {name} exists", lambda: self.kubelet.pod(name))

    def create_secrets(self) -> Json:
        """Makes Secrets without `meridian init`, and an administrator who has a certificate. Returns the values that name them."""
        for arguments in (["authority"], ["member", "meridian", *(f"{name}.meridian-peers" for name in MEMBERS)], ["client", ADMINISTRATOR]):
            self.run(self._program, "certificate", *arguments, "--directory", ".")
        self.kubectl("create", "secret", "generic", "tls", "--from-file=ca.crt=ca.pem,tls.crt=meridian.pem,tls.key=meridian-key.pem")
        self.kubectl("create", "secret", "generic", "key", f"--from-literal=key={secrets.token_hex(32)}")
        self._credentials = ["--cacert=ca.pem", "--cert=admin.pem", "--key=admin-key.pem"]
        return {"tls": {"secretName": "tls"}, "encryption": {"secretName": "key"}, "cluster": {"initialAdmin": ADMINISTRATOR}}

    def install(self, values: Json, chart: Path = CHART) -> None:
        self.helm("install", "meridian", chart, values=self.create_secrets() | values)
        self.settle()

    def install_with_init(self) -> None:
        """The four commands of docs/kubernetes.md, with backups on a shared claim."""
        self.create("PersistentVolumeClaim", "backups", {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}})
        self.run(self._program, "init", "--release", "meridian", "--namespace", self.namespace, "--backups", "/var/backups/meridian")
        self.kubectl("apply", "--filename", "meridian-setup/secrets.yaml")
        self.helm("install", "meridian", CHART, "--values", "meridian-setup/values.yaml", "--set", "backup.claimName=backups", "--wait")
        self.pod("meridian-0").execute("init", "finish", "--recovery-file", "-", text=(self.folder / "meridian-setup/recovery.toml").read_text())
        self._credentials = ["--cacert=meridian-setup/ca.pem", "--user=root", "--password-file=meridian-setup/root-password"]

    def add_offline_slot(self) -> None:
        """Adds the slot that secrets need in production. Administrators may not, so a custodian does."""
        custodian = "spiffe://test/custodian"
        self.run(self._program, "certificate", "client", custodian, "--directory", ".")
        self.meridian("access", "bind", "add", custodian, "meridian:cluster-key-custodian", "--cluster")
        access = [f"--endpoints=https://meridian-0.meridian-peers:{local_port(2379)}", "--cacert=ca.pem", "--cert=custodian.pem", "--key=custodian-key.pem"]
        self.run(self._program, *access, "keys", "slot", "add", "shamir", "--needed=2", "--shares=3")

    def upgrade(self, values: Json, *options: str) -> None:
        self.helm("upgrade", "meridian", CHART, "--reuse-values", *options, values=values)

    def _is_rolled_out(self) -> bool:
        found = self.kubelet.node.api.send("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/meridian") or {}
        status, wanted = found["status"], found["spec"]["replicas"]
        counts = [status.get(name) for name in ("replicas", "readyReplicas", "updatedReplicas")] + [len(self.kubelet.ready())]
        return bool(status.get("observedGeneration") == found["metadata"]["generation"] and counts == [wanted] * 4)

    def settle(self) -> None:
        """Waits until all pods have the newest template and are ready."""
        until("the StatefulSet is rolled out", self._is_rolled_out)

    def member_pods(self) -> dict[str, tuple[str, bool]]:
        """The id of each pod of a member, and whether it is ending."""
        found = [pod["metadata"] for pod in self.kubelet.node.get("pods")["items"]]
        return {pod["name"]: (pod["uid"], "deletionTimestamp" in pod) for pod in found if pod["name"] in MEMBERS}

    @contextmanager
    def refused(self, reason: str) -> Iterator[None]:
        """Expects that Helm fails with a reason, its own or that of a hook, and that no pod ends."""
        for log in self.folder.glob("*-check.log"):
            log.unlink()
        before = self.member_pods()
        try:
            yield
        except subprocess.CalledProcessError as error:
            expect_in(reason, error.stderr + "".join(log.read_text() for log in self.folder.glob("*-check.log")))
        else:
            raise AssertionError(f"Helm did not refuse with {reason!r}")
        expect(self.member_pods(), before, "the pods after a refusal")

    def gauges(self, name: str, metric: str) -> list[str]:
        """The labels and values of a metric of a member."""
        with urllib.request.urlopen(f"http://{MEMBERS[name]}:{local_port(2381)}/metrics", timeout=30) as answer:
            return [line.removeprefix(metric).strip() for line in answer.read().decode().splitlines() if line.startswith(metric)]

    def cluster_id(self, voters: int) -> str:
        """Waits until each of the first members sees this number of voters, and checks that they are one cluster."""
        names = list(MEMBERS)[:voters]
        until(f"there are {voters} voters", lambda: all(self.gauges(name, "meridian_cluster_voters") == [str(voters)] for name in names))
        ids = {line for name in names for line in self.gauges(name, "meridian_cluster_info")}
        expect(len(ids), 1, f"the number of clusters in {ids}")
        return ids.pop()

    def settings_file(self) -> str:
        return str(self.kubelet.node.get("configmaps/meridian-settings")["data"]["node.toml"])

    def json(self, *arguments: str) -> Any:
        return json.loads(self.meridian(*arguments, "-o", "json"))

    def write(self) -> None:
        """Writes a new key."""
        key = f"written/{os.urandom(8).hex()}"
        self.meridian("kv", "put", key, "value")
        self._written.append(key)

    def check_writes(self) -> None:
        """Checks that every acknowledged write exists."""
        found = self.meridian("kv", "get", "written/", "--prefix", "--keys-only").split()
        expect(set(self._written) - set(found), set(), "lost writes")

    @contextmanager
    def writing(self, what: str) -> Iterator[None]:
        """Writes each second, and expects that no write fails or is lost."""
        failures: list[str] = []
        ended = threading.Event()
        before = len(self._written)

        def write() -> None:
            while True:
                try:
                    self.write()
                except subprocess.CalledProcessError as error:
                    failures.append(error.stderr)
                if ended.wait(1):
                    return

        thread = threading.Thread(target=write, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
        print(f"  {what}: {len(self._written) - before} writes, {len(failures)} failed", flush=True)
        expect(failures, [], "failed writes")
        self.check_writes()
