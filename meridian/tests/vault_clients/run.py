"""Reads secrets of a member of Meridian with published clients of Vault.

    python3 meridian/tests/vault_clients/run.py target/release/meridian

It installs hvac, node-vault and the provider for Vault of External Secrets Operator, starts a member with TLS on the loopback interface, stores
secrets, and runs a program with each client. Clients that cannot be downloaded are skipped. The exit code is 1 if a client does not get what it expects.
"""

import argparse
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
INSTALL_SECONDS, PROGRAM_SECONDS, START_SECONDS = 600, 60, 60
ROLE = [
    ["access", "role", "put", "program"],
    ["access", "grant", "add", "program", "reveal,list", "--config", "--path", "secret/environment/prod/shop"],
    ["access", "grant", "add", "program", "list", "--config", "--path", "secret/defaults/shop"],
]


def python(folder):
    """Installs hvac. Returns the command of its program."""
    install([sys.executable, "-m", "venv", folder])
    install([folder / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "hvac==2.4.0"])
    return [folder / "bin/python", HERE / "client.py"]


def node(folder):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "package.json").write_text('{"private": true}')
    install(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "node-vault@0.12.0"], folder)
    return ["node", HERE / "client.cjs", folder]


def external_secrets(folder):
    """Builds the program with the operator's provider, which imports the clients of Kubernetes, AWS and Google Cloud."""
    folder.mkdir(parents=True, exist_ok=True)
    source = HERE / "external-secrets"
    install(["go", "list", "-deps", "."], source)
    # Without optimisation, the 1,200 packages compile sooner. An error of the compiler is no reason to skip the client.
    build = ["go", "build", "-gcflags=all=-N -l", "-o", folder / "program", "."]
    if subprocess.run(build, cwd=source, env=os.environ | {"CGO_ENABLED": "0"}).returncode != 0:
        sys.exit("External Secrets: the program does not compile")
    return [folder / "program", HERE.parents[2] / "docs/kubernetes.md", folder]


CLIENTS = {"hvac": python, "node-vault": node, "External Secrets": external_secrets}


def install(command, folder=None):
    subprocess.run(command, cwd=folder, check=True, timeout=INSTALL_SECONDS, capture_output=True, text=True)


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


class Member:
    """A member with secrets and a token that may read them."""

    def __init__(self, program, scratch):
        self.program, self.scratch = program, scratch
        client, peer = free_ports(2)
        self.url, peer_url = f"https://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
        names = ("VAULT_", "MERIDIAN_", "ETCD_")
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(names)}
        self.environment |= {"MERIDIAN_ENDPOINTS": self.url, "no_proxy": "127.0.0.1", "NO_PROXY": "127.0.0.1"}
        for command in (["authority"], ["member", "127.0.0.1"]):
            subprocess.run([program, "certificate", *command], cwd=scratch, check=True, capture_output=True)
        certificates = scratch / "certificates"
        self.authority = str(certificates / "ca.pem")
        self.environment["MERIDIAN_CACERT"] = self.authority
        with open(scratch / "member.log", "w") as log:
            self.process = subprocess.Popen([
                program, "server", "--encryption", "--name", "m", "--data-dir", scratch / "m",
                "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                "--cert-file", certificates / "127.0.0.1.pem", "--key-file", certificates / "127.0.0.1-key.pem",
                "--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url, "--initial-cluster", f"m={peer_url}",
            ], env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def run(self, words, given="", patience=0.0):
        """Runs a command, again and again until it succeeds or the time is over. Returns its output."""
        end = time.monotonic() + patience
        while True:
            done = subprocess.run([self.program, *words], env=self.environment, input=given, capture_output=True, text=True)
            if done.returncode == 0:
                return done.stdout
            if time.monotonic() > end:
                sys.exit(f"meridian {' '.join(words)}: {done.stderr or done.stdout}")
            time.sleep(0.1)

    def prepare(self):
        # The keys for secrets are available a moment after the start.
        self.run(["secret", "put", "shop/db/user"], "app", START_SECONDS)
        self.run(["secret", "put", "shop/db/password"], "first")
        self.run(["secret", "put", "shop/db/password"], "second")
        self.run(["env", "create", "prod"])
        for words in ROLE:
            self.run(words)
        password = self.scratch / "password"
        password.write_text("correct horse battery")
        self.run(["auth", "enable", "--password-file", str(password)])
        self.environment |= {"MERIDIAN_USER": "root", "MERIDIAN_PASSWORD_FILE": str(password)}
        issue = ["access", "token", "issue", "program-1", "--role", "program", "--ttl", "1h", "-o", "json"]
        return json.loads(self.run(issue))["secret"]

    def stop(self):
        self.process.terminate()
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=pathlib.Path, help="the program meridian")
    parser.add_argument("--folder", type=pathlib.Path, help="install the clients here and keep them")
    given = parser.parse_args()
    failed = []
    with tempfile.TemporaryDirectory(prefix="meridian-vault-") as scratch:
        scratch = pathlib.Path(scratch)
        folder = (given.folder or scratch).resolve()
        commands = {}
        for name, prepare in CLIENTS.items():
            try:
                commands[name] = prepare(folder / name)
            except (OSError, subprocess.SubprocessError) as error:
                shutil.rmtree(folder / name, ignore_errors=True)
                raise SystemExit(f"{name} cannot be installed: {error}") from error
        member = Member(given.program.resolve(), scratch)
        try:
            token = member.prepare()
            environment = member.environment | {
                "VAULT_ADDR": f"{member.url}/vault", "VAULT_TOKEN": token, "VAULT_NAMESPACE": "prod",
                "VAULT_CACERT": member.authority, "NODE_EXTRA_CA_CERTS": member.authority,
            }
            for name, command in commands.items():
                done = subprocess.run(command, env=environment, timeout=PROGRAM_SECONDS, capture_output=True, text=True)
                print(f"{name}: {done.stdout.strip() if done.returncode == 0 else 'FAILED ' + done.stderr[-2000:]}")
                if done.returncode != 0:
                    failed.append(name)
        finally:
            member.stop()
    if failed:
        sys.exit(1)


if __name__ == "__main__":
    main()
