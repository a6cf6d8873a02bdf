"""Three members from `meridian init` on this host, with a second tenant that has a user and a token."""

import json
import ssl
import sys
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Member, Process, Refused, reserve_ports, until

TENANT = "shop"
PREFIX = "orders/"
"""The user and the token have all permissions below this prefix, and no others."""

_USER = "orders"
_PASSWORD = "the password of the service"
_ADMINISTRATOR = "spiffe://test/shop/administrator"


class InstalledMember(Member):
    """A member that has only the settings which `init` has written."""

    def __init__(self, program: Path, folder: Path, name: str) -> None:
        super().__init__(program, folder, name)
        # `init` takes the port after that of the clients for the peers.
        self.port = reserve_ports(2)
        self.peer_port = self.port + 1
        self._settings = folder / "setup" / name / "node.toml"

    def install(self) -> None:
        """Does the work of the member's `install.sh` within the folder of the run."""
        own = self._settings.parent
        text = self._settings.read_text()
        self._settings.write_text(text.replace("/etc/meridian", str(own)).replace("/var/lib/meridian", str(self.data)))
        self.data.mkdir()
        self.tls = ssl.create_default_context(cafile=own / "ca.pem")

    def start(self, *wrapper: str, **options: Any) -> None:
        command = [*wrapper, str(self.program), "server", f"--config={self._settings}", "--log-level=warn"]
        self._process = Process(command, self.folder / f"{self.name}.log", env=self.environment, **options)

    def is_leader(self, token: str) -> bool:
        with closing(self.connection(30.0)) as connection:
            connection.request("POST", "/v3/maintenance/status", "{}", {"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            status = json.load(response)
        if response.status != 200:
            raise Refused(f"the status of {self.name}: {status}")
        return bool(status.get("leader") == status["header"]["member_id"])


class Production:
    """Starts the cluster. Its members are killed when `cleanup` closes."""

    def __init__(self, program: Path, folder: Path, cleanup: ExitStack) -> None:
        self.members = [InstalledMember(program, folder, f"m{number}") for number in (1, 2, 3)]
        self._setup = folder / "setup"
        self._token_file = folder / "token"
        self._ca = str(self._setup / "ca.pem")
        first = self.members[0]

        (folder / "backups").mkdir()
        hosts = [f"--member={member.name}=127.0.0.1:{member.port}" for member in self.members]
        first.run("init", *hosts, f"--backups={folder / 'backups'}", f"--directory={self._setup}")
        for member in self.members:
            member.install()
        (first.data / "found-cluster").touch()
        for member in self.members:
            member.start()
            cleanup.callback(member.kill)
        first.run("init", "finish", f"--directory={self._setup}", variables={"MERIDIAN_ENDPOINTS": self.endpoints})

        first.run("certificate", "client", _ADMINISTRATOR, f"--directory={self._setup}")
        root = {"MERIDIAN_USER": "root", "MERIDIAN_PASSWORD_FILE": str(self._setup / "root-password")}
        self._run(("tenant", "create", TENANT, f"--admin={_ADMINISTRATOR}"), root)
        self.in_tenant("access", "role", "put", _USER)
        self.in_tenant("access", "grant", "add", _USER, "read,watch,write,delete", f"--prefix={PREFIX}")
        self.in_tenant("access", "user", "create", _USER, given=_PASSWORD)
        self.in_tenant("access", "bind", "add", _USER, _USER)
        token = self.in_tenant("access", "token", "issue", _USER, f"--role={_USER}", "--ttl=1d")
        self._token_file.write_text(token.split()[0])

    @property
    def endpoints(self) -> str:
        return ",".join(member.url for member in self.members)

    def leader(self) -> Member:
        """Waits until exactly one member leads."""
        leaders: list[Member] = []

        def is_elected() -> bool:
            leaders[:] = [member for member in self.members if member.is_leader(self._token_file.read_text())]
            return len(leaders) == 1

        until("one leader", is_elected)
        return leaders[0]

    def in_tenant(self, *words: str, given: str = "") -> str:
        """Runs a command as the administrator of the tenant."""
        certificate, key = (str(self._setup / f"shop-administrator{end}.pem") for end in ("", "-key"))
        return self._run(words, {"MERIDIAN_TENANT": TENANT, "MERIDIAN_CERT": certificate, "MERIDIAN_KEY": key}, given)

    def _run(self, words: tuple[str, ...], login: dict[str, str], given: str = "") -> str:
        variables = {"MERIDIAN_ENDPOINTS": self.endpoints, "MERIDIAN_CACERT": self._ca} | login
        return self.members[0].run(*words, given=given, variables=variables)

    def driver_variables(self) -> dict[str, str]:
        """All that an unchanged client of etcd knows: it cannot send the tenant in any other way."""
        login = {"DRIVER_USER": f"{_USER}@{TENANT}", "DRIVER_PASSWORD": _PASSWORD}
        return {"DRIVER_ENDPOINTS": self.endpoints, "DRIVER_CA": self._ca} | login

    def sdk_variables(self) -> dict[str, str]:
        token = {"MERIDIAN_TOKEN_FILE": str(self._token_file)}
        return {"MERIDIAN_ENDPOINTS": self.endpoints, "MERIDIAN_CACERT": self._ca} | token
