"""What a live value follows, and the content that it receives."""

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any
from urllib.parse import quote, urlencode

# The application whose documents are the secrets, in streams and in the cache.
SECRETS = "$secret"


@dataclass(frozen=True)
class Target:
    """For whom documents are resolved."""

    environment: str = ""
    region: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    committed_only: bool = False

    def parameters(self) -> dict[str, str]:
        """Those of a query, without empty ones."""
        labels = ",".join(f"{name}={value}" for name, value in self.labels)
        parameters = {"environment": self.environment, "region": self.region, "labels": labels}
        return {name: value for name, value in parameters.items() if value}

    def message(self) -> dict[str, Any]:
        return {"environment": self.environment, "region": self.region, "labels": dict(self.labels)}


class Kind(Enum):
    DOCUMENT = auto()
    FLAGS = auto()
    """The document ``flags``, compiled for flagd."""
    SECRET = auto()


@dataclass(frozen=True)
class Address:
    """A document of a target."""

    application: str
    document: str
    target: Target
    kind: Kind = Kind.DOCUMENT

    def path(self) -> str:
        query = urlencode(self.target.parameters())
        return f"/v1/config/{quote(self.application, safe='')}/{quote(self.document, safe='')}" + (
            f"?{query}" if query else ""
        )

    def place(self) -> list[str]:
        """What distinguishes its file in the cache of a tenant."""
        document = "flags.flagd" if self.kind is Kind.FLAGS else self.document
        labels = [part for label in self.target.labels for part in label]
        return [self.application, document, self.target.environment, self.target.region, *labels]

    def __str__(self) -> str:
        if self.kind is Kind.SECRET:
            return f"secret {self.document}"
        environment = self.target.environment
        return f"{self.application}/{self.document}" + (f" ({environment})" if environment else "")


@dataclass(frozen=True)
class Content:
    """An effective document, as a member sent it."""

    text: str = field(repr=False)
    revision: int = 0
    read_revision: int = 0
    sha256: str = ""
    has_secrets: bool = False
    masked: tuple[str, ...] = ()
    binary: tuple[str, ...] = ()
    rollout: str | None = None
