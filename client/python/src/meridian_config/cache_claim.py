"""The part of a client's settings that selects its tenant, as a text that is the same in all SDKs (``docs/formats.md``).

A claim stays the same when a credential is renewed, and has nothing that is secret.
"""

import base64
import json
import re
from pathlib import Path

from .settings import Settings

DEFAULT_TOKEN = "token 1"
"""The claim of the tokens of the tenant ``default``."""

_TOKEN = re.compile(r"mr(?:d_[tp]|[sjtb])_([0-9a-f]+)[-_]")
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----([^-]*)")
_VERSION_TAG, _EXTENSIONS_TAG = 0xA0, 0xA3
# The object identifier 2.5.29.17.
_ALTERNATIVE_NAMES = bytes.fromhex("0603551d11")


def claim_of(settings: Settings) -> str:
    """The claim of the present credentials. Raises `OSError` or `ValueError` if they cannot be read."""
    if settings.tenant:
        return f"tenant {settings.tenant}"
    token = settings.current_token()
    if settings.token_file and not token:
        raise ValueError(f"{settings.token_file} is empty")
    if claim := _of_token(token or ""):
        return claim
    return f"certificate {_names(Path(settings.cert).read_bytes()).hex()}" if settings.cert else ""


def _of_token(token: str) -> str:
    """Empty for other tokens, such as that of an agent. Their hash could be guessed."""
    if found := _TOKEN.match(token):
        return f"token {found[1]}"
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        values = [claims.get(name, "") for name in ("iss", "sub", "aud")]
        return " ".join(["jwt", *(",".join(value) if isinstance(value, list) else value for value in values)])
    except AttributeError, IndexError, TypeError, ValueError:
        return ""


def _names(pem: bytes) -> bytes:
    """The subject and the alternative names of a certificate (RFC 5280, section 4.1)."""
    try:
        fields = _parts(_parts(base64.b64decode(_CERTIFICATE.findall(pem)[0]))[0])
        subject = fields[5 if fields[0][0] == _VERSION_TAG else 4]
        extensions = map(_parts, _parts(_parts(fields[-1])[0])) if fields[-1][0] == _EXTENSIONS_TAG else ()
        return subject + b"".join(parts[-1] for parts in extensions if parts[0] == _ALTERNATIVE_NAMES)
    except IndexError:
        raise ValueError("the client certificate is damaged") from None


def _parts(element: bytes) -> list[bytes]:
    """The elements within an element of DER, each with its tag and length."""
    rest, found = element[_sizes(element)[0] :], []
    while rest:
        size = sum(_sizes(rest))
        found.append(rest[:size])
        rest = rest[size:]
    return found


def _sizes(der: bytes) -> tuple[int, int]:
    """The sizes of the head and the content of the first element."""
    if der[1] < 0x80:
        return 2, der[1]
    head = 2 + der[1] - 0x80
    return head, int.from_bytes(der[2:head], "big")
