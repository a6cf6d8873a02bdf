"""An issuer of JWTs that replaces the file of a token before it ends, as the kubelet does."""

import json
import subprocess
import threading
import time
from base64 import urlsafe_b64encode
from pathlib import Path

CREDENTIAL_SECONDS = 25
"""How long the JWTs of programs last."""
_ISSUER = "https://kubernetes.example"


def _encoded(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _openssl(*arguments: str | Path) -> bytes:
    return subprocess.run(["openssl", *arguments], check=True, capture_output=True).stdout


class Issuer:
    subject = "jwt:k8s|shop"

    def __init__(self, folder: Path) -> None:
        self.file = folder / "token"
        self.token = ""
        self._key = folder / "issuer.pem"
        self._stopped, self._writing = threading.Event(), threading.Lock()
        _openssl("genpkey", "-algorithm", "ed25519", "-out", self._key)
        self._issue()
        self._first_token = self.token
        self._thread = threading.Thread(target=self._keep_fresh, daemon=True)
        self._thread.start()

    def trust(self) -> str:
        """The file for `meridian access trust set`."""
        public = _encoded(_openssl("pkey", "-in", self._key, "-pubout", "-outform", "DER")[-32:])
        keys = {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}
        issuer = {"name": "k8s", "issuer": _ISSUER, "audiences": ["meridian"], "algorithms": ["EdDSA"]}
        return json.dumps({"issuers": [issuer | {"skew_seconds": 1, "keys": keys}]})

    def disturb(self) -> None:
        """The file is empty for a moment, and then has the first token, which has usually expired."""
        with self._writing:
            for content in ("", self._first_token):
                self.file.write_text(content)
                time.sleep(3)
            self._issue()

    def close(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _issue(self) -> None:
        now = int(time.time())
        claims = {"iss": _ISSUER, "aud": "meridian", "sub": "shop", "iat": now, "exp": now + CREDENTIAL_SECONDS}
        signed = ".".join(_encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
        staged = self.file.with_suffix(".new")
        staged.write_text(signed)
        self.token = f"{signed}.{_encoded(_openssl('pkeyutl', '-sign', '-rawin', '-inkey', self._key, '-in', staged))}"
        staged.write_text(self.token)
        staged.replace(self.file)

    def _keep_fresh(self) -> None:
        while not self._stopped.wait(CREDENTIAL_SECONDS / 6):
            with self._writing:
                self._issue()
