"""Installs the clients of Vault, and runs a program with each. They are configured as for Vault, except for the URL."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import comparison

HERE = Path(__file__).resolve().parent
INSTALL_SECONDS, PROGRAM_SECONDS = 1200, 180
Command = Sequence[str | Path]


@dataclass
class Setting:
    """Where clients are installed, where they may write, their variables, and the command line of Meridian."""

    folder: Path
    scratch: Path
    variables: dict[str, str]
    meridian: Callable[[str], str]

    def run(self, command: Command, code: int = 0, folder: Path | None = None, **more: str) -> str:
        """Runs a program of a client, and returns its output. An empty variable is removed."""
        variables = {name: value for name, value in (self.variables | more).items() if value}
        done = subprocess.run(command, cwd=folder, env=variables, timeout=PROGRAM_SECONDS, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False)
        assert done.returncode == code, f"{command[:3]} has exit code {done.returncode}: {done.stdout[-1500:]}{done.stderr[-1500:]}"
        return done.stdout if code == 0 else done.stderr

    def python(self) -> Path:
        folder = self.folder / "python"
        if not (folder / "bin/ansible-playbook").exists():
            install([sys.executable, "-m", "venv", folder])
            install([folder / "bin/pip", "install", "--quiet", "--no-compile", "--disable-pip-version-check", "hvac==2.4.0", "ansible==15.1.0"])
        return folder / "bin"

    def conda(self) -> Path:
        folder = self.folder / "conda"
        if not folder.exists():
            packages = ["vault=2.0.1", "opentofu=1.11.5", "terraform-provider-vault=5.9.0"]
            install(["micromamba", "create", "--yes", "--quiet", "--prefix", folder, "--channel", "conda-forge", *packages])
        return folder


def install(command: Command, folder: Path | None = None, **more: str) -> None:
    subprocess.run(command, cwd=folder, env=os.environ | more, check=True, timeout=INSTALL_SECONDS, stdout=subprocess.DEVNULL)


def hvac(setting: Setting) -> None:
    setting.run([setting.python() / "python", HERE / "client.py"])


def node(setting: Setting) -> None:
    folder = setting.folder / "node"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "package.json").write_text('{"private": true}')
    install(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "node-vault@0.12.0"], folder)
    setting.run(["node", HERE / "client.cjs", folder])


def external_secrets(setting: Setting) -> None:
    """The operator's provider imports the clients of Kubernetes, AWS and Google Cloud."""
    program = setting.folder / "external-secrets"
    # Without optimisation, the 1,200 packages compile sooner.
    install(["go", "build", "-gcflags=all=-N -l", "-o", program, "."], HERE / "external-secrets", CGO_ENABLED="0")
    setting.run([program, HERE.parents[2] / "docs/kubernetes.md", setting.scratch])


def command_line(setting: Setting) -> None:
    program = setting.conda() / "bin/vault"
    login = ["write", "-field=token", "auth/jwt/login", "role=shop", f"jwt=@{setting.variables['JWT_FILE']}"]
    token = setting.run([program, *login], VAULT_TOKEN="")

    def vault(line: str, code: int = 0) -> str:
        return setting.run([program, *line.split()], code, VAULT_TOKEN=token)

    vault("kv put -cas=0 secret/cli/db user=app .dockerconfigjson=first")
    assert "did not match" in vault("kv put -cas=0 secret/cli/db user=other", 2)
    vault("kv patch secret/cli/db user=new")
    assert vault("kv get -field=.dockerconfigjson secret/cli/db") == "first"
    vault("kv rollback -version=1 secret/cli/db")
    vault("kv metadata put -custom-metadata=team=shop secret/cli/db")
    found = json.loads(vault("kv get -format=json secret/cli/db"))["data"]
    assert (found["data"]["user"], found["metadata"]["version"], found["metadata"]["custom_metadata"]) == ("app", 3, {"team": "shop"}), found
    assert json.loads(vault("kv list -format=json secret/cli")) == ["db"]
    vault("kv put secret/cli/db user=only")
    vault("kv rollback -version=3 secret/cli/db")
    assert vault("kv get -field=.dockerconfigjson secret/cli/db") == "first"
    # The first write to a namespace can be rolled back.
    inherited = json.loads(vault("kv get -format=json secret/shop/db"))["data"]
    vault("kv put secret/shop/db password=typo")
    vault(f"kv rollback -version={inherited['metadata']['version']} secret/shop/db")
    assert json.loads(vault("kv get -format=json secret/shop/db"))["data"]["data"] == inherited["data"]
    assert "waiting_change" in vault("kv put -header=meridian-propose=cli secret/cli/proposed key=new")
    # A deletion that uncovers inherited keys has a body, with a warning.
    vault("kv patch secret/shop/db password=own")
    assert "inherits these keys" in vault("delete -format=json secret/data/shop/db")
    vault("kv metadata delete secret/shop/db")
    assert vault("kv get -field=password secret/shop/db") == "second"
    vault("kv delete secret/cli/db")
    assert "No data found" in vault("kv get -field=user secret/cli/db", 2)
    vault("kv undelete -versions=5 secret/cli/db")
    assert vault("kv get -field=user secret/cli/db") == "app"
    vault("kv metadata delete secret/cli/db")
    assert "No value found" in vault("kv get secret/cli/db", 2)
    assert "--vault-mounts" in vault("kv get unknown/cli/db", 2)


def opentofu(setting: Setting) -> None:
    folder, conda = setting.scratch / "tofu", setting.conda()
    folder.mkdir()
    shutil.copy(HERE / "main.tf", folder)
    (folder / "settings").write_text(f'provider_installation {{\n  filesystem_mirror {{ path = "{conda}/plugins" }}\n}}\n')
    jwt = Path(setting.variables["JWT_FILE"]).read_text()

    def tofu(line: str, password: str = "first") -> str:
        variables = {"TF_CLI_CONFIG_FILE": str(folder / "settings"), "TF_VAR_password": password, "TERRAFORM_VAULT_AUTH_JWT": jwt}
        return setting.run([conda / "bin/tofu", *line.split()], 0, folder, VAULT_TOKEN="", VAULT_NAMESPACE="", CHECKPOINT_DISABLE="1", **variables)

    tofu("init")
    for password in ("first", "second"):
        tofu("apply -auto-approve", password)
        # The exit code is 2 if the plan is not empty.
        tofu("plan -detailed-exitcode", password)
    assert json.loads(tofu("output -raw read")) == {"password": "second", "port": 5432}
    assert [setting.meridian(f"secret get terraform/shared/key{place}").strip() for place in ("", "@prod")] == ["second", "first"]
    assert "5 destroyed" in tofu("destroy -auto-approve")


def ansible(setting: Setting) -> None:
    python = setting.python()
    command: Command = [python / "ansible-playbook", "--inventory", "localhost,", HERE / "playbook.yml"]
    setting.run(command, VAULT_TOKEN="", LC_ALL="C.UTF-8", ANSIBLE_PYTHON_INTERPRETER=str(python / "python"))


def spring(setting: Setting) -> None:
    libraries, store = setting.folder / "spring", setting.scratch / "authority.p12"
    if not libraries.exists():
        install(["mvn", "-q", "-B", "-f", HERE / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={libraries}"])
    setting.run(["keytool", "-importcert", "-noprompt", "-file", setting.variables["VAULT_CACERT"], "-keystore", store, "-storepass", "public"])
    options = {
        "authentication": "KUBERNETES", "kubernetes.role": "shop", "kubernetes.service-account-token-file": setting.variables["JWT_FILE"],
        "fail-fast": "true", "namespace": "prod", "ssl.trust-store": f"file:{store}", "ssl.trust-store-password": "public",
    }
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{libraries}/*", str(HERE / "SpringProgram.java")]
    command += [f"--spring.cloud.vault.{name}={value}" for name, value in options.items()]
    url = setting.variables["VAULT_ADDR"]
    # Spring takes the path of a URL instead of /v1.
    for uri in (url, url.removesuffix("/vault")):
        output = setting.run([*command, f"--spring.cloud.vault.uri={uri}", "--spring.config.import=vault://secret/shop/db"], VAULT_TOKEN="")
        assert "password=second" in output, output
    setting.run([*command, f"--spring.cloud.vault.uri={url}", "--spring.config.import=vault://unknown/shop/db"], 1, VAULT_TOKEN="")


def compared(setting: Setting) -> None:
    comparison.run(setting.conda() / "bin/vault", setting.scratch, setting.variables, lambda change: setting.meridian(f"change apply {change}"))


CLIENTS: dict[str, Callable[[Setting], None]] = {
    "node-vault": node, "hvac": hvac, "external-secrets": external_secrets, "vault": command_line, "opentofu": opentofu,
    "ansible": ansible, "spring": spring, "comparison": compared,
}
