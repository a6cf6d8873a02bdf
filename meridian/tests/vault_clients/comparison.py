"""Sends the same random requests to a member and to `vault server -dev`, and compares the answers.

The differences in docs/vault.md are left out: bodies of errors, and times. Every second sequence uses a namespace of
Meridian, and every fourth one a proposal, which is applied at its end. A proposal keeps only its last version of an
object, so these sequences leave out earlier versions, which `check_proposals` compares with a model.
"""

import http.client
import json
import os
import random
import re
import ssl
import sys
import urllib.parse
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Process, reserve_ports

SEQUENCES, REQUESTS = int(os.environ.get("VAULT_SEQUENCES", "20")), 100
PATHS = ["", "/a", "/a/b", "/a/b/c", "/ab", "/d/e"]
KEYS = ["user", "value", "DB_PASSWORD", ".env", "x.y-z", "ConnectionStrings:Default", "servers[0].password", "a/b", "ä @*", "", "-", "k" * 200]
VALUES = ["", "text", "5432", "ä\n\"", 5432, -1.5, True, None, [1, "a"], {"n": 1}, {"m": {"k": None}, "n": "x"}]
Request = tuple[str, str, Any]


class Server:
    def __init__(self, connection: http.client.HTTPConnection, base: str, token: str) -> None:
        self.connection, self.base, self.token = connection, base, token
        self.headers: dict[str, str] = {}

    def send(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        text = None if body is None else json.dumps(body)
        self.connection.request(method, self.base + path, text, {"X-Vault-Token": self.token, "Content-Type": kind} | self.headers)
        response = self.connection.getresponse()
        return response.status, json.loads(response.read() or "{}")


def comparable(value: Any) -> Any:
    """Keeps of a time only whether it is set. Omits who wrote a version, and the oldest one, which Vault calls 0 until it removes one."""
    if not isinstance(value, dict):
        return value
    kept = {name: one for name, one in value.items() if not name.endswith("_by") and name != "oldest_version"}
    return {name: bool(one) if name.endswith("_time") else comparable(one) for name, one in kept.items()}


def request(chance: random.Random, folder: str) -> Request:
    path = folder + chance.choice(PATHS)
    data = {key: chance.choice(VALUES) for key in chance.sample(KEYS, chance.randrange(4))}
    options = {"cas": chance.randrange(4)} if chance.random() < 0.3 else {}
    metadata = {"custom_metadata": {chance.choice("pq"): "text"}, "cas_required": chance.random() < 0.1}
    weighted: list[tuple[int, Request]] = [
        (25, ("PUT", f"data/{path}", {"data": data, "options": options})),
        (10, ("PATCH", f"data/{path}", {"data": data or {"user": None}, "options": options})),
        (25, ("GET", f"data/{path}", None)),
        (8, ("GET", f"data/{path}?version={chance.randrange(5)}", None)),
        (5, ("GET", f"subkeys/{path}?version={chance.randrange(3)}&depth={chance.randrange(3)}", None)),
        (6, ("POST", f"undelete/{path}", {"versions": chance.sample(range(1, 6), 3)})),
        (8, ("GET", f"metadata/{path}", None)),
        (10, ("LIST", f"metadata/{chance.choice([folder, path])}", None)),
        (6, ("DELETE", f"data/{path}", None)),
        (3, ("DELETE", f"metadata/{path}", None)),
        (3, ("POST", f"metadata/{path}", metadata)),
    ]
    return chance.choices([one for _, one in weighted], [weight for weight, _ in weighted])[0]


def has_only_metadata(vault: Server, path: str) -> bool:
    """Vault checks `cas` of a patch even then."""
    status, found = vault.send("GET", f"meta{path}", None)
    return bool(status == 200 and found["data"]["current_version"] == 0)


def compare_last(member: Server, vault: Server, sent: list[Request]) -> None:
    method, path, _ = sent[-1]
    (status, found), (expected_status, expected) = member.send(*sent[-1]), vault.send(*sent[-1])
    if status == 202 and expected_status in (200, 204):
        return
    if status == 404 and method == "PATCH" and (expected_status == 404 or has_only_metadata(vault, path)):
        return

    same_path = [one for one in sent if one[0] != "GET" and one[1].partition("/")[2] == path.partition("/")[2].partition("?")[0]]
    assert (status, comparable(found.get("data"))) == (expected_status, comparable(expected.get("data"))), (
        f"{sent[-1]} after {same_path}:\nMeridian {status} {found}\nVault {expected_status} {expected}")


def needs_history(sent: Request) -> bool:
    method, path, _ = sent
    return bool(re.search(r"^POST undelete/|^GET metadata/|version=[1-9]", f"{method} {path}"))


def compare(member: Server, vault: Server, apply: Callable[[str], object]) -> None:
    for seed in range(SEQUENCES):
        chance, folder, sent = random.Random(seed), f"s{seed}", []
        member.headers = {"X-Vault-Namespace": "prod"} if seed % 2 else {}
        if seed % 4 == 3:
            member.headers["meridian-propose"] = folder
        for _ in range(REQUESTS):
            chosen = request(chance, folder)
            if seed % 4 != 3 or not needs_history(chosen):
                sent.append(chosen)
                compare_last(member, vault, sent)

        if member.headers.pop("meridian-propose", None):
            assert member.send("LIST", f"metadata/{folder}", None)[0] == 404
            apply(folder)
        for path in PATHS:
            for version in range(1 if seed % 4 == 3 else 12):
                compare_last(member, vault, [*sent, ("GET", f"data/{folder}{path}?version={version}", None)])


def check_inheritance(member: Server) -> None:
    """Vault inherits nothing, so a model says what `prod` reads. Each of its last versions must keep the values that were read."""
    for seed in range(SEQUENCES):
        chance, path, sent = random.Random(seed), f"data/inherited/s{seed}", []
        own: dict[str, dict[str, str]] = {"": {}, "prod": {}}
        seen: dict[int, dict[str, str]] = {}
        for step in range(1, 31):
            namespace = chance.choice(["", "", "prod"])
            data = {key: chance.choice("xyz") for key in chance.sample(["a", "value", "c:d"], chance.randint(1, 3))}
            member.headers = {"X-Vault-Namespace": namespace}
            is_deletion = namespace == "" and chance.random() < 0.15
            sent.append((namespace, None if is_deletion else data))
            assert member.send("DELETE" if is_deletion else "PUT", path, {"data": data})[0] in (200, 204), sent
            own[namespace] = {} if is_deletion else data

            member.headers = {"X-Vault-Namespace": "prod"}
            if expected := own[""] | own["prod"]:
                found = member.send("GET", path, None)[1]["data"]
                version = found["metadata"]["version"]
                assert found["data"] == expected == seen.setdefault(version, expected) and version == max(seen), (sent, seen, found)
            for version in sorted(seen)[-10:] if step % 6 == 0 else []:
                status, answer = member.send("GET", f"{path}?version={version}", None)
                assert status == 200 and answer["data"]["data"] == seen[version], (sent, seen, version, answer)


def check_proposals(member: Server, apply: Callable[[str], object]) -> None:
    """After changes with several writes, the readable versions in `prod` are exactly the states between the changes."""
    for seed in range(SEQUENCES):
        chance, path, sent = random.Random(seed), f"data/joined/s{seed}", []
        own: dict[str, dict[str, str]] = {"": {}, "prod": {}}
        live: dict[int, dict[str, str]] = {}
        for change in (f"joined-{seed}-{number}" for number in range(4)):
            for namespace in chance.choices(["", "prod"], k=chance.randint(1, 5)):
                member.headers = {"X-Vault-Namespace": namespace, "meridian-propose": change}
                methods = chance.choice([["PUT"], ["PATCH"], ["DELETE", "PUT"]]) if own[namespace] else ["PUT"]
                data = {key: str(chance.random()) for key in chance.sample("abc", chance.randint(1, 2))}
                sent.append((change, namespace, methods, data))
                for method in methods:
                    assert member.send(method, path, {"data": data})[0] == 202, sent
                own[namespace] = own[namespace] | data if methods == ["PATCH"] else data
            apply(change)

            member.headers = {"X-Vault-Namespace": "prod"}
            found = member.send("GET", path, None)[1]["data"]
            assert found["data"] == own[""] | own["prod"] == live.setdefault(found["metadata"]["version"], found["data"]), (sent, found)

        listed = member.send("GET", f"meta{path}", None)[1]["data"]["versions"]
        answers = {int(version): member.send("GET", f"{path}?version={version}", None) for version in listed}
        readable = {version: answer["data"]["data"] for version, (status, answer) in answers.items() if status == 200}
        assert readable == live, (sent, readable, live)


def run(program: Path, scratch: Path, variables: dict[str, str], apply: Callable[[str], object]) -> None:
    port = reserve_ports()
    command = [str(program), "server", "-dev", "-dev-no-store-token", "-dev-root-token-id=root", f"-dev-listen-address=127.0.0.1:{port}"]
    own = {name: value for name, value in variables.items() if not name.startswith("VAULT_")}
    with Process(command, scratch / "vault.log", env=own) as process:
        vault = Server(http.client.HTTPConnection("127.0.0.1", port), "/v1/secret/", "root")
        process.wait_until("its readiness", lambda: is_ready(vault))
        tls = ssl.create_default_context(cafile=variables["VAULT_CACERT"])
        connection = http.client.HTTPSConnection(urllib.parse.urlsplit(variables["VAULT_ADDR"]).netloc, context=tls)
        member = Server(connection, "/v1/secret/", Path(variables["JWT_FILE"]).read_text())
        compare(member, vault, apply)
        check_inheritance(member)
        check_proposals(member, apply)


def is_ready(vault: Server) -> bool:
    try:
        return vault.send("PUT", "data/ready", {"data": {}})[0] == 200
    except OSError:
        vault.connection.close()
        return False
