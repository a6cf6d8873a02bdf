"""Real members for the scenarios, with the faults that can happen to them."""

import json
import ssl
import sys
import time
import uuid
from base64 import b64encode
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import quote

sys.path.append(str(Path(__file__).resolve().parents[2] / "chaos/python"))

from launcher import Member, Ports, Refused
from relay import Relay

__all__ = ["Cluster", "Member", "Ports", "Refused", "Store"]


class Store:
    """What the scenarios write to a cluster."""

    def __init__(self, members: list[Member], tenant: str = "") -> None:
        self._tenant = tenant
        self._members = members
        self.token = ""

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Sends a request to the first member that answers."""
        headers = {"Content-Type": "application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        if self._tenant:
            headers["Meridian-Tenant"] = self._tenant
        if path.startswith("/v3/kv/"):
            # A write that is repeated after a fault must not become a second event.
            headers["Meridian-Request-Id"] = uuid.uuid4().hex
        content = None if body is None else json.dumps(body)
        deadline = time.monotonic() + 60
        problem: object = None
        while time.monotonic() < deadline:
            for member in self._members:
                if member.is_paused:
                    continue
                connection = member.connection(30.0)
                try:
                    connection.request(method, path, content, headers)
                    response = connection.getresponse()
                    text = response.read().decode()
                except (OSError, HTTPException) as error:
                    problem = error
                    continue
                finally:
                    connection.close()
                if response.status // 100 == 2:
                    return json.loads(text) if text else None
                problem = f"{response.status} {text}"
                if response.status < 500:
                    raise Refused(f"{method} {path}: {problem}")
            time.sleep(0.05)
        raise Refused(f"{method} {path}: {problem}")

    def prepare(self) -> None:
        """Creates the environments of the scenarios."""
        for name in ("prod", "staging"):
            self.request("PUT", f"/v1/environments/{name}", {})

    def create(self, application: str) -> None:
        self.request("PUT", f"/v1/applications/{application}", {})

    def put(self, document: str, value: Any, place: str = "defaults") -> int:
        """Writes a layer of a document such as ``shop/limits``, and returns the revision."""
        answer = self.request("PUT", f"/v1/config/{document}/content?place={quote(place)}", value)
        return int(answer["revision"])

    def delete(self, document: str, place: str = "defaults") -> None:
        self.request("DELETE", f"/v1/config/{document}/content?place={quote(place)}")

    def put_secret(self, name: str, value: str) -> None:
        """Writes a secret such as ``shop/db`` for all environments."""
        self.request("POST", "/v1/secrets/put", {"name": name, "value": b64encode(value.encode()).decode()})

    def run(self, *arguments: str, given: str = "") -> str:
        """Runs a command of `meridian` as the administrator."""
        variables = {"MERIDIAN_ENDPOINTS": ",".join(member.url for member in self._members)}
        if self.token:
            variables["MERIDIAN_TOKEN"] = self.token
        if self._tenant:
            variables["MERIDIAN_TENANT"] = self._tenant
        return self._members[0].run(*arguments, given=given, variables=variables).strip()


class Cluster:
    """Members that form a cluster. With several, relays connect them, so that one can be cut off."""

    def __init__(
        self,
        program: Path,
        folder: Path,
        size: int,
        ports: Ports,
        flags: tuple[str, ...] = (),
        has_relays: bool | None = None,
    ) -> None:
        self.program = program
        self.folder = folder
        self.members = [Member(program, folder, f"m{number + 1}", ports) for number in range(size)]
        self.store = Store(self.members)
        self._relays: dict[str, Relay] = {}
        self._ports = ports
        self._learners: list[Member] = []
        if size > 1 if has_relays is None else has_relays:
            for member in self.members:
                self._relays[member.name] = Relay(ports.take(), member.peer_port)
        key = folder / "key"
        key.write_text("ab" * 32)
        key.chmod(0o600)
        flags = (*flags, f"--encryption-key-file={key}")
        peers = {member.name: f"http://127.0.0.1:{member.peer_port}" for member in self.members}
        peers |= {name: f"http://127.0.0.1:{relay.port}" for name, relay in self._relays.items()}
        initial = ",".join(f"{name}={url}" for name, url in peers.items())
        for member in self.members:
            own = peers[member.name]
            member.flags = [f"--initial-advertise-peer-urls={own}", f"--initial-cluster={initial}", *flags]

    @property
    def endpoints(self) -> str:
        return ",".join(member.url for member in self.members)

    def use_tls(self, folder: Path) -> None:
        """Creates a CA, ``ca.pem``, and a certificate for the client ports. It applies from the next start on."""
        for arguments in (["authority"], ["member", "127.0.0.1", "member.test"]):
            self.store.run("certificate", *arguments, "--directory", str(folder))

        for member in self.members:
            member.flags += [f"--cert-file={folder / '127.0.0.1.pem'}", f"--key-file={folder / '127.0.0.1-key.pem'}"]
            member.tls = ssl.create_default_context(cafile=folder / "ca.pem")
            member.environment["MERIDIAN_CACERT"] = str(folder / "ca.pem")

    def start(self) -> None:
        """Starts all members and waits until they serve requests."""
        for member in self.members:
            member.start()
        self.wait()

    def add_learner(self, *flags: str) -> Member:
        """Starts a learner behind a relay. The store does not use it."""
        learner = Member(self.program, self.folder, f"m{len(self.members) + 1}", self._ports)
        relay = self._relays[learner.name] = Relay(self._ports.take(), learner.peer_port)
        self.store.run("member", "add", learner.name, f"--peer-urls={relay.url}", "--learner")

        initial = ",".join(f"{name}={one.url}" for name, one in self._relays.items())
        learner.flags = [
            f"--initial-advertise-peer-urls={relay.url}",
            f"--initial-cluster={initial}",
            "--initial-cluster-state=existing",
            f"--encryption-key-file={self.folder / 'key'}",
            *flags,
        ]
        self.members = [*self.members, learner]
        self._learners.append(learner)
        learner.start()
        self.wait()
        return learner

    def wait(self) -> None:
        for member in self.members:
            member.wait_until_ready("?exclude=non_learner" if member in self._learners else "")

    def close(self) -> None:
        for member in self.members:
            member.kill()
        for relay in self._relays.values():
            relay.close()

    def cut_off(self, member: Member) -> None:
        """Blocks all connections between a member and the others. Its client port stays."""
        for name, relay in self._relays.items():
            if name == member.name:
                relay.block()
            else:
                relay.block(member.pid())

    def reconnect(self) -> None:
        for relay in self._relays.values():
            relay.unblock()

    def move_leader(self) -> None:
        """Makes another member the leader."""
        status = self.store.request("GET", "/v1/cluster")
        target = next(found["id"] for found in status["members"] if found["id"] != status["leader_id"])
        leader = Store([self.leader()])
        leader.request("POST", "/v3/maintenance/transfer-leadership", {"targetID": str(int(target, 16))})

    def leader(self) -> Member:
        """The present leader."""
        status = self.store.request("GET", "/v1/cluster")
        names = [found["name"] for found in status["members"] if "LEADER" in json.dumps(found.get("status", found))]
        return next((member for member in self.members if member.name in names), self.members[0])
