"""A network whose only way out is Tinyproxy.

The script and the internet are in the outer namespace. Members and commands run in the inner one, which reaches only
the address GATEWAY: the proxy, and services of the company.
"""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from internet import Internet, serve
from launcher import Process
from launcher import until as until

GATEWAY, HOST = "10.77.0.1", "10.77.0.2"
PROXY = f"http://member:open-sesame@{GATEWAY}:23128"
INTRANET = f"{GATEWAY}:28080"
OUTBOUND = {
    "MERIDIAN_OUTBOUND_PROXY": PROXY,
    "MERIDIAN_OUTBOUND_NO_PROXY": f"*.corp.test,{GATEWAY}/32",
    "MERIDIAN_OUTBOUND_CA_FILE": "ca.pem",
}
CLIENT_PORT, PEER_PORT = 24000, 24010


def write_private(name: str, text: str) -> None:
    new = Path(f"{name}.new")
    new.touch(0o600)
    new.write_text(text)
    new.rename(name)


class Company:
    def __init__(self, program: Path, stack: ExitStack) -> None:
        self.program, self.stack = str(program), stack
        self.variables = dict(OUTBOUND)
        self.members: list[Process] = []
        stack.push(self._show_logs)

        holder = self.start("namespace", ["unshare", "--net", "sleep", "infinity"])
        namespace = Path(f"/proc/{holder.pid}/ns/net")
        until("the namespace", lambda: namespace.readlink() != Path("/proc/self/ns/net").readlink())
        self.inside = ["nsenter", f"--net={namespace}"]
        subprocess.run(f"ip link add wire type veth peer name wire netns {holder.pid}".split(), check=True)
        for place, address in [([], GATEWAY), (self.inside, HOST)]:
            steps = f"link set lo up\naddress add {address}/24 dev wire\nlink set wire up\n"
            subprocess.run([*place, "ip", "-batch", "-"], input=steps, text=True, check=True)

        self.internet = Internet()
        serve(GATEWAY, 28080, self.internet.answer)
        Path("proxy.conf").write_text(f"Listen {GATEWAY}\nPort 23128\nBasicAuth member open-sesame\nLogLevel Connect\n")
        self.start("proxy", ["tinyproxy", "-d", "-c", "proxy.conf"]).wait_for_port(23128, host=GATEWAY)

    def _show_logs(self, failure: type[BaseException] | None, *_: object) -> None:
        for log in Path().glob("*.log") if failure else []:
            print(f"--- {log}", *log.read_text().splitlines()[-12:], sep="\n")

    def start(self, name: str, command: list[str], **variables: str) -> Process:
        process = Process(command, Path(f"{name}.log"), env=self._environment(variables))
        self.stack.callback(process.kill)
        return process

    def _environment(self, variables: dict[str, str]) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "HOME": str(Path.cwd())} | variables

    def start_members(self, count: int, *flags: str, data: str = "data") -> None:
        """Replaces the running members."""
        for member in self.members:
            member.kill()
        for number in range(count):
            client = f"http://{HOST}:{CLIENT_PORT + number}"
            command = [*self.inside, self.program, "server", *self.identity(number, count, data), *flags]
            command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
            command += [f"--listen-peer-urls=http://{HOST}:{PEER_PORT + number}"]
            self.members.append(self.start(f"m{number}", command, **self.variables))
        until("the cluster", lambda: self.attempt("kv put ready yes").returncode == 0)

    def identity(self, number: int, count: int, data: str) -> list[str]:
        peers = [f"http://{HOST}:{PEER_PORT + other}" for other in range(count)]
        cluster = ",".join(f"m{other}={url}" for other, url in enumerate(peers))
        own = [f"--name=m{number}", f"--data-dir={data}{number}", f"--initial-advertise-peer-urls={peers[number]}"]
        return [*own, f"--initial-cluster={cluster}"]

    def attempt(self, line: str, **variables: str) -> subprocess.CompletedProcess[str]:
        variables = self.variables | {"MERIDIAN_ENDPOINTS": f"http://{HOST}:{CLIENT_PORT}"} | variables
        command = [*self.inside, self.program, *line.split()]
        return subprocess.run(
            command, env=self._environment(variables), capture_output=True, text=True, timeout=180, check=False
        )

    def run(self, line: str, **variables: str) -> str:
        done = self.attempt(line, **variables)
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        return done.stdout

    def refusal(self, line: str, **variables: str) -> str:
        done = self.attempt(line, **variables)
        assert done.returncode != 0, f"{line}: {done.stdout}{done.stderr}"
        Path("refusal.log").write_text(done.stderr)
        return done.stderr

    def report(self, line: str) -> dict[str, Any]:
        return dict(json.loads(self.attempt(f"{line} -o json").stdout or "{}"))

    def failing_jobs(self) -> dict[str, str]:
        return {job["name"]: job["cause"] for job in self.report("status").get("failing_jobs", [])}
