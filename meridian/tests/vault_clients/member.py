"""A member with TLS, secrets, a token that may read them, and an issuer whose JWT may also write."""

import base64
import json
import ssl
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

import launcher

ROLES = [
    "access role put program",
    "access grant add program reveal,list --config --path secret/environment/prod/shop",
    "access grant add program list --config --path secret/defaults/shop",
    "access role put job",
    "access grant add job reveal,list,write,delete --config --path secret",
]


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments: str | Path) -> bytes:
    return subprocess.run(["openssl", *arguments], check=True, capture_output=True).stdout


class Member(launcher.Member):
    def __init__(self, program: Path, scratch: Path) -> None:
        super().__init__(program, scratch)
        # Clients keep tokens and caches in the home folder.
        variables = {"HOME": str(scratch), "XDG_STATE_HOME": str(scratch), "no_proxy": "127.0.0.1", "NO_PROXY": "127.0.0.1"}
        self.environment = launcher.with_variables(variables, without=("VAULT_", "ACTIONS_"))

        for command in (["authority"], ["member", "127.0.0.1"]):
            self.run("certificate", *command, cwd=scratch)
        certificates = scratch / "certificates"
        self.authority = str(certificates / "ca.pem")
        self.tls = ssl.create_default_context(cafile=self.authority)
        self.environment |= {"MERIDIAN_ENDPOINTS": self.url, "MERIDIAN_CACERT": self.authority}
        self.flags = ["--encryption", f"--cert-file={certificates}/127.0.0.1.pem", f"--key-file={certificates}/127.0.0.1-key.pem"]

    def command(self, line: str, given: str = "") -> str:
        return self.run(*line.split(), given=given)

    def prepare(self) -> dict[str, str]:
        """Returns the variables for clients."""
        self.command("secret put shop/db/user", "app")
        self.command("secret put shop/db/password", "first")
        self.command("secret put shop/db/password", "second")
        for line in ["env create prod", *ROLES]:
            self.command(line)
        jwt = self.trust_issuer()
        self.environment["MERIDIAN_PASSWORD"] = "correct horse battery"
        self.command("auth enable")
        self.environment["MERIDIAN_USER"] = "root"
        token = json.loads(self.command("access token issue program-1 --role program --ttl 1h -o json"))["secret"]
        (self.folder / "jwt").write_text(jwt)
        return self.environment | {
            "VAULT_ADDR": f"{self.url}/vault", "VAULT_TOKEN": token, "VAULT_NAMESPACE": "prod", "JWT_FILE": str(self.folder / "jwt"),
            "VAULT_CACERT": self.authority, "NODE_EXTRA_CA_CERTS": self.authority,
        }

    def trust_issuer(self) -> str:
        """Returns a JWT like that of a pod."""
        key, signed = self.folder / "issuer.pem", self.folder / "signed"
        openssl("genpkey", "-algorithm", "ed25519", "-out", key)
        public = base64url(openssl("pkey", "-in", key, "-pubout", "-outform", "DER")[-32:])
        issuer = {
            "name": "k8s", "issuer": "https://kubernetes.example", "audiences": ["meridian"], "algorithms": ["EdDSA"],
            "keys": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}, "group_rules": [{"group": "{kubernetes.io.namespace}"}],
        }
        self.command("access trust set --file -", json.dumps({"issuers": [issuer]}))
        self.command("access bind add group:k8s|shop job")
        now = int(time.time())
        claims = {
            "iss": issuer["issuer"], "aud": ["meridian"], "sub": "system:serviceaccount:shop:api", "iat": now, "exp": now + 3600,
            "kubernetes.io": {"namespace": "shop"},
        }
        signed.write_text(".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims)))
        return f"{signed.read_text()}.{base64url(openssl('pkeyutl', '-sign', '-rawin', '-inkey', key, '-in', signed))}"
