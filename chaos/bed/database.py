"""A PostgreSQL server on a host of the test bed, with two roles that a rotation alternates."""

import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import network
from adapter import Failed, ensure, eventually
from hosts import Host

TARGET = "orders-db"
_PORT = 5432
_PASSWORD = "admin-password"
# As the manual of version 0.3.0 says: the role that the application has had so far is one of the two.
_ROLES = f"""
CREATE ROLE orders;
CREATE TABLE items AS SELECT 7 AS number;
ALTER TABLE items OWNER TO orders;
CREATE ROLE orders_a LOGIN PASSWORD 'first' IN ROLE orders;
CREATE ROLE orders_b LOGIN IN ROLE orders;
ALTER ROLE orders_a SET role = orders;
ALTER ROLE orders_b SET role = orders;
CREATE ROLE meridian LOGIN CREATEROLE PASSWORD '{_PASSWORD}';
GRANT orders_a, orders_b TO meridian WITH ADMIN OPTION;
"""


class Database:
    def __init__(self, host: Host) -> None:
        found = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
        if found is None:
            raise Failed("PostgreSQL is missing: install the package postgresql")
        self._programs, self._address = found.parent, f"{host.domain}:{_PORT}"
        self.first_url = self._url("orders_a", "first")

        # The server refuses to run as root, and only root can enter the other folders. `/run` ends with the test bed.
        folder = Path(tempfile.mkdtemp(dir="/run"))
        self._password_file = folder / "password"
        self._password_file.write_text(_PASSWORD)
        self._password_file.chmod(0o600)
        for path in (folder, self._password_file):
            shutil.chown(path, "postgres")
        as_postgres = [*network.at(host.name), "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        initdb = [str(found), "-D", "data", "-U", "owner", "--pwfile=password", "--no-sync", "--locale=C"]
        subprocess.run([*as_postgres, *initdb], cwd=folder, capture_output=True, check=True)
        (folder / "data/pg_hba.conf").write_text("host all all all scram-sha-256\n")

        server = [str(self._programs / "postgres"), "-D", "data", "-F", "-h", "*", "-p", str(_PORT), "-k", ""]
        with (host.folder / "postgres.log").open("ab") as log:
            self._process = subprocess.Popen([*as_postgres, *server], cwd=folder, stdout=log, stderr=log)
        owner = self._url("owner", _PASSWORD)
        eventually(30, "PostgreSQL has started", lambda: self._psql(owner, "SELECT 1").returncode == 0)
        created = self._psql(owner, _ROLES)
        ensure(created.returncode == 0, created.stderr)

    def settings(self) -> str:
        """The target, for the settings file of a member."""
        return f"""
[[rotation.targets]]
name = "{TARGET}"
[rotation.targets.postgresql]
address = "{self._address}"
database = "postgres"
tls = false
user = "meridian"
password-file = "{self._password_file}"
roles = ["orders_a", "orders_b"]
"""

    def accepts(self, url: str) -> bool:
        """Whether the application can read its table. Only a refused password counts as no."""
        done = self._psql(url, "SELECT number FROM items")
        ensure(done.returncode == 0 or "password authentication failed" in done.stderr, done.stderr)
        return done.returncode == 0

    def _url(self, role: str, password: str) -> str:
        return f"postgresql://{role}:{password}@{self._address}/postgres"

    def _psql(self, url: str, statements: str) -> subprocess.CompletedProcess[str]:
        command = [str(self._programs / "psql"), "-X", "-w", "-d", url, "-c", statements]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def close(self) -> None:
        self._process.send_signal(signal.SIGQUIT)
        self._process.wait(60)
