"""A member with TLS, secrets, a token that may read them, and an issuer whose JWT may also write."""

import base64
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

START_SECONDS = 60
ROLES = [
    "access role put program",
    "access grant add program reveal,list --config --path secret/environment/prod/shop",
    "access grant add program list --config --path secret/defaults/shop",
    "access role put job",
    "access grant add job reveal,list,write,delete --config --path secret",
]


def free_ports(count: int) -> list[int]:
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [int(each.getsockname()[1]) for each in sockets]
    for each in sockets:
        each.close()
    return ports


def stop(process: "subprocess.Popen[bytes]") -> None:
    process.terminate()
    try:
        process.wait(30)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments: str | Path) -> bytes:
    return subprocess.run(["openssl", *arguments], check=True, capture_output=True).stdout


class Member:
    def __init__(self, program: Path, scratch: Path) -> None:
        self.program, self.scratch = program, scratch
        client, peer = free_ports(2)
        self.url, peer_url = f"https://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
        names = ("VAULT_", "MERIDIAN_", "ETCD_", "ACTIONS_")
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(names)}
        # Clients keep tokens and caches in the home folder.
        self.environment |= {"HOME": str(scratch), "XDG_STATE_HOME": str(scratch)}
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

    def run(self, line: str, given: str = "", patience: float = 0.0) -> str:
        """Runs a command, again and again until it succeeds or the time is over. Returns its output."""
        end = time.monotonic() + patience
        while True:
            done = subprocess.run([self.program, *line.split()], env=self.environment, input=given, capture_output=True, text=True,
                                  check=False)
            if done.returncode == 0:
                return done.stdout
            if time.monotonic() > end:
                sys.exit(f"meridian {line}: {done.stderr or done.stdout}")
            time.sleep(0.1)

    def prepare(self) -> dict[str, str]:
        """Returns the variables for clients."""
        # The keys for secrets are available a moment after the start.
        self.run("secret put shop/db/user", "app", START_SECONDS)
        self.run("secret put shop/db/password", "first")
        self.run("secret put shop/db/password", "second")
        for line in ["env create prod", *ROLES]:
            self.run(line)
        jwt = self.trust_issuer()
        self.environment["MERIDIAN_PASSWORD"] = "correct horse battery"
        self.run("auth enable")
        self.environment["MERIDIAN_USER"] = "root"
        token = json.loads(self.run("access token issue program-1 --role program --ttl 1h -o json"))["secret"]
        (self.scratch / "jwt").write_text(jwt)
        return self.environment | {
            "VAULT_ADDR": f"{self.url}/vault", "VAULT_TOKEN": token, "VAULT_NAMESPACE": "prod", "JWT_FILE": str(self.scratch / "jwt"),
            "VAULT_CACERT": self.authority, "NODE_EXTRA_CA_CERTS": self.authority,
        }

    def trust_issuer(self) -> str:
        """Returns a JWT like that of a pod."""
        key, signed = self.scratch / "issuer.pem", self.scratch / "signed"
        openssl("genpkey", "-algorithm", "ed25519", "-out", key)
        public = base64url(openssl("pkey", "-in", key, "-pubout", "-outform", "DER")[-32:])
        issuer = {
            "name": "k8s", "issuer": "https://kubernetes.example", "audiences": ["meridian"], "algorithms": ["EdDSA"],
            "keys": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}, "group_rules": [{"group": "{kubernetes.io.namespace}"}],
        }
        self.run("access trust set --file -", json.dumps({"issuers": [issuer]}))
        self.run("access bind add group:k8s|shop job")
        now = int(time.time())
        claims = {
            "iss": issuer["issuer"], "aud": ["meridian"], "sub": "system:serviceaccount:shop:api", "iat": now, "exp": now + 3600,
            "kubernetes.io": {"namespace": "shop"},
        }
        signed.write_text(".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims)))
        return f"{signed.read_text()}.{base64url(openssl('pkeyutl', '-sign', '-rawin', '-inkey', key, '-in', signed))}"
