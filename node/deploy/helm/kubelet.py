"""A stand-in for the scheduler and the kubelet: runs the pods of one namespace, and reports their state to the API server.

It knows init containers, sidecars, readiness probes, startup probes that are commands, `preStop` and grace periods. It probes more often
than a kubelet and restarts containers sooner, so that the controllers act faster than in a real cluster.
"""

import itertools
import ssl
import subprocess
import threading
import time
import urllib.request
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from control_plane import TIMEOUT_SECONDS, Json
from sandbox import Missing, Node, Sandbox, local_port

PAUSE_SECONDS = 0.5
RESTART_SECONDS = 3
MEMBERS = {f"meridian-{index}": f"127.49.0.{index + 1}" for index in range(9)}


def hosts(namespace: str) -> str:
    """The names of the release `meridian`. Its Service leads to the first member."""
    lines = [f"{address} {name}.meridian-peers {name}.meridian-peers.{namespace}.svc" for name, address in MEMBERS.items()]
    return "\n".join(["127.0.0.1 localhost", f"{MEMBERS['meridian-0']} meridian", *lines, ""])


class Pod(threading.Thread):
    """Runs one pod until it is deleted."""

    def __init__(self, kubelet: "Kubelet", pod: Json, address: str) -> None:
        super().__init__(name=pod["metadata"]["name"], daemon=True)
        self._kubelet = kubelet
        self._uid: str = pod["metadata"]["uid"]
        self._spec: Json = pod["spec"]
        self._main: Json = pod["spec"]["containers"][0]
        self._processes: list[subprocess.Popen[bytes]] = []
        self._reported = ("Pending", False)
        self._failed_probes = 0
        self.sandbox = Sandbox(kubelet.node, pod, address)
        self.log = kubelet.node.folder / f"{self.name}.log"
        # Set by the deletion of the pod: when its processes are killed.
        self.deadline: float | None = None

    @property
    def is_ready(self) -> bool:
        """Whether a Service would send requests to it."""
        return self._reported[1] and self.deadline is None

    def execute(self, *arguments: str, text: str = "") -> str:
        """As `kubectl exec POD -- meridian`."""
        command, variables = self.sandbox.command(self._main, list(arguments))
        return subprocess.run(command, env=variables, input=text, text=True, capture_output=True, check=True, timeout=TIMEOUT_SECONDS).stdout

    def run(self) -> None:
        try:
            self._run_containers()
            self._terminate()
            self._kubelet.node.send("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self._uid}})
        finally:
            for process in self._processes:
                process.kill()
                process.wait()

    def _pause(self, seconds: float = PAUSE_SECONDS) -> bool:
        """Returns whether the pod is to go on."""
        time.sleep(seconds)
        return self.deadline is None

    def _start(self, container: Json, arguments: list[str]) -> subprocess.Popen[bytes]:
        command, variables = self.sandbox.command(container, arguments)
        with self.log.open("ab") as log:
            self._processes.append(subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        return self._processes[-1]

    def _report(self, phase: str, is_ready: bool) -> None:
        if self._reported != (phase, is_ready):
            self._reported = (phase, is_ready)
            status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(is_ready)}]}
            self._kubelet.node.send("PATCH", f"pods/{self.name}/status", {"metadata": {"uid": self._uid}, "status": status})

    def _probe(self) -> bool:
        if "readinessProbe" not in self._main:
            return True
        probe = self._main["readinessProbe"]
        port = next(one["containerPort"] for one in self._main["ports"] if one["name"] == probe["httpGet"]["port"])
        url = f"{probe['httpGet']['scheme'].lower()}://{self.sandbox.address}:{local_port(port)}{probe['httpGet']['path']}"
        # A kubelet does not verify certificates either.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            urllib.request.urlopen(url, timeout=5, context=context).close()
            self._failed_probes = 0
        except OSError:
            self._failed_probes += 1
        return self._failed_probes == 0 or (self._reported[1] and self._failed_probes < probe["failureThreshold"])

    def _run_once(self, container: Json) -> int | None:
        """Returns the exit code; None if the pod was deleted. A sidecar counts as finished when it has started."""
        if self.name in self._kubelet.broken:
            return 1
        try:
            process = self._start(container, container["args"])
        except Missing:
            return 1
        if container is self._main:
            self._kubelet.starts[self.name] += 1
        while process.poll() is None:
            if not self._pause():
                return None
            if self.name in self._kubelet.broken:
                process.kill()
            elif container is self._main:
                self._report("Running", self._probe())
            elif "restartPolicy" in container and self._start(container, container["startupProbe"]["exec"]["command"][1:]).wait() == 0:
                return 0
        return process.returncode

    def _run_containers(self) -> None:
        for container in self._spec.get("initContainers", []):
            while self._run_once(container) != 0:
                if not self._pause(RESTART_SECONDS):
                    return
        while (code := self._run_once(self._main)) is not None:
            if self._spec["restartPolicy"] == "Never":
                self._report("Succeeded" if code == 0 else "Failed", False)
                break
            self._report("Running", False)
            if not self._pause(RESTART_SECONDS):
                return
        while self._pause():
            pass

    def _terminate(self) -> None:
        running = [process for process in self._processes if process.poll() is None]
        if "lifecycle" in self._main and self._reported[0] == "Running" and running:
            with suppress(Missing):
                self._await(self._start(self._main, self._main["lifecycle"]["preStop"]["exec"]["command"][1:]))
        for process in reversed(running):
            process.terminate()
            self._await(process)

    def _await(self, process: subprocess.Popen[bytes]) -> None:
        while process.poll() is None and time.monotonic() < (self.deadline or 0):
            time.sleep(0.1)


class Kubelet:
    """The pods of a namespace."""

    def __init__(self, node: Node) -> None:
        self.node = node
        # Names of pods whose processes are killed and do not start, as on a node that has failed.
        self.broken: set[str] = set()
        # How often the main container of each name has started.
        self.starts: Counter[str] = Counter()
        self._pods: dict[str, Pod] = {}
        self._addresses = (f"127.49.1.{index}" for index in itertools.cycle(range(1, 255)))

    def pod(self, name: str) -> Pod | None:
        """The pod of a name, until it has ended."""
        return next((pod for pod in list(self._pods.values()) if pod.name == name and pod.is_alive()), None)

    def ready(self) -> list[str]:
        """The members that are ready."""
        return [name for name in MEMBERS if (pod := self.pod(name)) and pod.is_ready]

    def _synchronise(self) -> None:
        listed = {pod["metadata"]["uid"]: pod for pod in self.node.get("pods")["items"]}
        for uid, running in self._pods.items():
            if uid not in listed:
                running.deadline = 0
        for uid, pod in listed.items():
            name = pod["metadata"]["name"]
            if "nodeName" not in pod["spec"]:
                self.node.send("POST", f"pods/{name}/binding", {"metadata": {"name": name, "uid": uid}, "target": {"name": "node"}})
            elif uid not in self._pods:
                # The predecessor has the same address.
                if self.pod(name) is None:
                    self._pods[uid] = Pod(self, pod, MEMBERS.get(name) or next(self._addresses))
                    self._pods[uid].start()
            elif "deletionTimestamp" in pod["metadata"] and self._pods[uid].deadline is None:
                self._pods[uid].deadline = time.monotonic() + pod["metadata"]["deletionGracePeriodSeconds"]

    @contextmanager
    def running(self) -> Iterator[None]:
        """Runs pods, and kills them at the end."""
        self.node.hosts.write_text(hosts(self.node.namespace))
        ended = threading.Event()

        def follow() -> None:
            while not ended.wait(PAUSE_SECONDS):
                self._synchronise()

        thread = threading.Thread(target=follow, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
            for pod in self._pods.values():
                pod.deadline = 0
            for pod in self._pods.values():
                pod.join()
