"""An identity provider at https://idp.test, and a browser that signs in with it."""

import base64
import json
import threading
import time
from urllib.parse import parse_qs, urlsplit

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from company import CLIENT_PORT, HOST
from internet import Request, Response, as_json, send

ISSUER = "https://idp.test"
TRUST = f"""[[issuers]]
name = "idp"
issuer = "{ISSUER}"
audiences = ["meridian"]
algorithms = ["EdDSA"]
groups_claim = "groups"
"""


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Provider:
    def __init__(self) -> None:
        self.key = Ed25519PrivateKey.generate()
        self.is_silent = False
        self.has_expired_secret = False

    def token(self, **claims: object) -> str:
        now = int(time.time())
        claims = {"iss": ISSUER, "aud": "meridian", "sub": "kim", "iat": now, "nbf": now, "exp": now + 900} | claims
        signed = ".".join(_encode(json.dumps(part).encode()) for part in [{"alg": "EdDSA", "kid": "1"}, claims])
        return f"{signed}.{_encode(self.key.sign(signed.encode()))}"

    def __call__(self, request: Request) -> Response:
        if self.is_silent:
            threading.Event().wait()
        if request.path == "/keys":
            key = {"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": _encode(self.key.public_key().public_bytes_raw())}
            return Response(200, as_json({"keys": [key]}).body, {"cache-control": "no-cache"})
        if request.path == "/token" and self.has_expired_secret:
            return as_json({"error": "invalid_client"}, 401)
        if request.path == "/token":
            return as_json({"id_token": self.token(nonce=parse_qs(request.body.decode())["code"][0])})
        paths = {"jwks_uri": "/keys", "token_endpoint": "/token", "authorization_endpoint": "/authorize"}
        return as_json({"issuer": ISSUER} | {name: ISSUER + path for name, path in paths.items()})


def sign_in() -> bool:
    """Whether single sign-on leads to the console. The code of the provider is the nonce."""
    page = {
        "origin": f"http://{HOST}:{CLIENT_PORT}",
        "content-type": "application/json",
        "sec-fetch-site": "same-origin",
    }
    begun = send(Request("POST", "/ui/session/oidc", page, b'{"provider": "IdP"}'), HOST, CLIENT_PORT)
    assert begun.status == 200, begun

    asked = parse_qs(urlsplit(json.loads(begun.body)["location"]).query)
    path = f"/ui/session/callback?state={asked['state'][0]}&code={asked['nonce'][0]}"
    cookie = {"cookie": begun.headers["set-cookie"].split(";")[0]}
    return b'href="../"' in send(Request("GET", path, cookie), HOST, CLIENT_PORT).body
