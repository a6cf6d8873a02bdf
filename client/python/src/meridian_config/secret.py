"""Secrets."""

import base64
import json
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Secret:
    """A secret. Only its name and version are printed."""

    name: str
    version: int
    value: bytes = field(repr=False)

    def text(self) -> str:
        """The value as text."""
        return self.value.decode()


def parse_secret(text: str | bytes) -> Secret:
    """Reads a secret as members send it."""
    fields = json.loads(text)
    return Secret(str(fields["name"]), int(fields["version"]), base64.b64decode(fields.get("value", "")))
