"""The programs of the company. None of them is ever restarted."""

import json
import os
import subprocess
import time
from abc import ABC, abstractmethod
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import balancer
import network
from adapter import Adapter, Language
from hosts import Site
from issuer import Issuer
from processes import Process

_HERE = Path(__file__).resolve().parent
ETCD_PASSWORD = "a password for the test"
_CURRENT = ["connected", "connected", "connected", "registered", "ready"]
"""The states of a service that has the truth: document, secret, keys, registration and flags."""


@dataclass
class Truth:
    """What the operator has written last. Documents, secrets and keys all contain `version`."""

    version: int = 0
    is_paying: bool = True


class Program(ABC):
    name: str

    def __init__(self) -> None:
        self.started = time.monotonic()

    @abstractmethod
    def difference(self, truth: Truth) -> str:
        """How the program differs from the truth; empty if it has the truth and knows it."""

    def claims_to_be_current(self) -> bool:
        """Programs that only read on demand, or have no such state, claim nothing."""
        return False


def _compare(found: object, expected: object) -> str:
    return "" if found == expected else f"has {found!r} instead of {expected!r}"


def _variables(site: Site, issuer: Issuer, name: str) -> dict[str, str]:
    return {
        "MERIDIAN_ENDPOINTS": site.endpoints,
        "MERIDIAN_CACERT": str(site.authority),
        "MERIDIAN_TOKEN_FILE": str(issuer.file),
        "MERIDIAN_ENVIRONMENT": "prod",
        "MERIDIAN_INSTANCE": name,
    }


def _last_json(file: Path) -> Any:
    """What a program has written to its file; None while it is missing or incomplete."""
    try:
        return json.loads(file.read_text())
    except (OSError, ValueError):
        return None


class Service(Program):
    """A program with an SDK, away from the first host: keys, a registration, a document, a secret and flags."""

    def __init__(self, language: Language, site: Site, issuer: Issuer) -> None:
        super().__init__()
        self.name, self.key = language.name, f"services/{language.name}"
        language = replace(language, command=(*network.at("us"), *language.command))
        self._start = partial(Adapter, language, _variables(site, issuer, self.name), site.folder / f"{self.name}.log")
        self.adapter = self._start()
        self.adapter.do("open", id="document", application="shop", document="limits", type="any")
        self.adapter.do("open_secret", id="secret", name="shop/db/password@prod")
        self.adapter.do("watch", id="keys", key="truth/", prefix=True)
        self.adapter.do("register", id="own", key=self.key, value="10.0.0.5:80", ttl=10)

    def run_command(self) -> None:
        """A short command on the same host, which registers the same key and ends."""
        command = self._start()
        command.do("register", id="own", key=self.key, value="10.0.0.5:80", ttl=10)
        command.end()

    def flag(self, name: str) -> dict[str, Any]:
        context = {"targetingKey": "ann", "plan": "pro"}
        return self.adapter.do(
            "flag", application="shop", environment="prod", name=name, type="boolean", default=False, context=context
        )

    def _states(self) -> list[str]:
        return [
            self.adapter.status("document")["state"],
            self.adapter.status("secret")["state"],
            self.adapter.ask("keys", id="keys")["state"],
            self.adapter.ask("registration", id="own")["state"],
            self.flag("pay")["provider"],
        ]

    def difference(self, truth: Truth) -> str:
        keys, flags = (
            self.adapter.ask("keys", id="keys")["entries"],
            [self.flag(name)["value"] for name in ("pay", "vip", "beta")],
        )
        found = self.adapter.value("document"), self.adapter.value("secret"), keys, flags, self._states()
        version = truth.version
        expected = (
            {"version": version},
            f"pw-{version}",
            {"truth/version": str(version)},
            [truth.is_paying] * 3,
            _CURRENT,
        )
        return _compare(found, expected)

    def claims_to_be_current(self) -> bool:
        return any(state in _CURRENT for state in self._states())


class Agent(Program):
    """`meridian agent`, which writes a document to a file."""

    name = "agent"

    def __init__(self, program: Path, site: Site, issuer: Issuer) -> None:
        super().__init__()
        self._file, settings = site.folder / "limits.json", site.folder / "agent.toml"
        settings.write_text(f'environment = "prod"\n[[file]]\ndocument = "shop/limits"\nto = "{self._file}"\n')
        command = [str(program), "agent", "--config", str(settings)]
        Process(command, site.folder, _variables(site, issuer, self.name), site.folder / "agent.log")

    def difference(self, truth: Truth) -> str:
        return _compare(_last_json(self._file), {"version": truth.version})


class EtcdClient(Program):
    """etcd's client for Go, with a password, many leases on one connection, and a watch."""

    name = "etcd"

    def __init__(self, tools: Path, site: Site, endpoints: str, leases: int) -> None:
        super().__init__()
        self._file, self._leases = site.folder / "etcd.json", leases
        self._file.unlink(missing_ok=True)
        command = [str(tools / "etcd-client"), endpoints, str(site.authority), str(leases), str(self._file)]
        self.process = Process(command, site.folder, {"PASSWORD": ETCD_PASSWORD}, site.folder / "etcd.log")

    @staticmethod
    def install(tools: Path) -> None:
        command = ["go", "build", "-o", str(tools / "etcd-client"), "."]
        subprocess.run(command, cwd=_HERE / "etcd-client", env=os.environ | {"CGO_ENABLED": "0"}, check=True)

    def state(self) -> dict[str, Any]:
        return _last_json(self._file) or {"version": "", "held": 0, "lost": 0}

    def difference(self, truth: Truth) -> str:
        state = self.state()
        return _compare((state["version"], state["held"]), (str(truth.version), self._leases))


class Spring(Program):
    """Spring Cloud Vault, which logs in with the token of its pod and reads a secret every second."""

    name = "spring"

    def __init__(self, tools: Path, site: Site, issuer: Issuer) -> None:
        super().__init__()
        self._file, store = site.folder / "spring.json", site.folder / "authority.p12"
        site.shell(f"keytool -importcert -noprompt -file {site.authority} -keystore {store} -storepass public")
        options = {
            "uri": balancer.URL,
            "namespace": "prod",
            "authentication": "KUBERNETES",
            "kubernetes.role": "shop",
            "kubernetes.service-account-token-file": issuer.file,
            "ssl.trust-store": f"file:{store}",
            "ssl.trust-store-password": "public",
        }
        command = [
            "java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            f"{tools}/spring/*",
            str(_HERE / "Shop.java"),
        ]
        command += [str(self._file), *(f"--spring.cloud.vault.{name}={value}" for name, value in options.items())]
        Process(command, site.folder, {}, site.folder / "spring.log")

    @staticmethod
    def install(tools: Path) -> None:
        if not (tools / "spring").exists():
            project = _HERE.parents[1] / "meridian/tests/vault_clients/pom.xml"
            command = [
                "mvn",
                "-q",
                "-B",
                "-f",
                str(project),
                "dependency:copy-dependencies",
                f"-DoutputDirectory={tools}/spring",
            ]
            subprocess.run(command, check=True)

    def difference(self, truth: Truth) -> str:
        return _compare(_last_json(self._file), f"pw-{truth.version}")


class VaultAgent(Program):
    """`vault agent`, which logs in with the same token and writes a secret to a file."""

    name = "vault-agent"

    def __init__(self, tools: Path, site: Site, issuer: Issuer) -> None:
        super().__init__()
        self._file, file = site.folder / "vault.json", site.folder / "vault-agent.json"
        login = {"type": "kubernetes", "namespace": "prod", "max_backoff": "3s"}
        template = '{{ with secret "secret/data/shop/db" }}"{{ .Data.data.password }}"{{ end }}'
        settings = {
            "vault": {"address": balancer.URL, "ca_cert": str(site.authority)},
            "auto_auth": {"method": [login | {"config": {"role": "shop", "token_path": str(issuer.file)}}]},
            "template_config": {"static_secret_render_interval": "2s"},
            "template": [{"destination": str(self._file), "contents": template}],
        }
        file.write_text(json.dumps(settings))
        variables = {"HOME": str(site.folder), "VAULT_NAMESPACE": "prod"}
        Process(
            [str(tools / "vault/bin/vault"), "agent", f"-config={file}"],
            site.folder,
            variables,
            site.folder / "vault-agent.log",
        )

    @staticmethod
    def install(tools: Path) -> None:
        if not (tools / "vault").exists():
            command = [
                "micromamba",
                "create",
                "--yes",
                "--quiet",
                "--prefix",
                str(tools / "vault"),
                "--channel",
                "conda-forge",
            ]
            subprocess.run([*command, "vault=2.0.1"], check=True, stdout=subprocess.DEVNULL)

    def difference(self, truth: Truth) -> str:
        return _compare(_last_json(self._file), f"pw-{truth.version}")
