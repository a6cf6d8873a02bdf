"""The values and targets that every way of delivery gets."""

from dataclasses import dataclass, field
from typing import Any

from adapter import ensure
from cluster import Store

VALUES = {
    "V_PLAIN": "plain",
    "V_EMPTY": "",
    "V_BLANKS": "  two  words ",
    "V_PASSWORD": "it's$ecret9",
    "V_DOLLARS": "pa$$word $HOME",
    "V_BRACES": "a${UNSET_NAME}b",
    "V_COMMAND": "$(echo no) `echo no`",
    "V_QUOTED_COMMAND": "it's $(echo no)",
    "V_SHARE": "\\\\srv\\share",
    "V_FOLDER": "C:\\temp\\new\\",
    "V_PATTERN": "it's \\d+\\0101",
    "V_JSON": '{"a":"it\'s"}',
    "V_QUOTES": '"quoted"',
    "V_HASH": "a #b#c",
    "V_LINES": "-----BEGIN\nabc=\n-----END\n",
    "V_WINDOWS_LINES": "a\r\nb",
    "V_TAB": "a\tb",
    "V_SYNTAX": "a=b: c;&|<>*?~!%[x]",
    "V_UNICODE": "Grüße 日本 \U0001f469\u200d\U0001f4bb \u0645\u06cc\u200c\u0634\u0648\u062f",
    "V_SEPARATORS": "\u00a0a\u2028b\u0085c",
    "V_ZEROS": "007",
    "V_VERSION": "1.10",
    "V_LARGE": "12345678901234567890123",
    "V_COUNTRY": "NO",
    "V_NULL": "null",
    "V_TIME": "12:30:00",
    "V_DATE": "2024-01-31",
}


@dataclass(frozen=True)
class Target:
    environment: str
    region: str = ""
    labels: dict[str, str] = field(default_factory=dict)

    @property
    def variables(self) -> dict[str, str]:
        return {"MERIDIAN_ENVIRONMENT": self.environment, "MERIDIAN_REGION": self.region}

    @property
    def label_options(self) -> list[str]:
        return [f"--label={name}={value}" for name, value in self.labels.items()]

    @property
    def label_list(self) -> str:
        return ",".join(f"{name}={value}" for name, value in self.labels.items())

    @property
    def expected(self) -> dict[str, str]:
        """The table, and one value from each kind of layer."""
        own = {"T_ENVIRONMENT": self.environment, "T_REGION": self.region, "T_TIER": self.labels.get("tier")}
        return VALUES | {name: value or "none" for name, value in own.items()}


TARGETS = [Target("staging"), Target("prod", "eu", {"tier": "gold"})]
_LAYERS = {
    "defaults": Target("").expected,
    "environment/staging": {"T_ENVIRONMENT": "staging"},
    "environment/prod": {"T_ENVIRONMENT": "prod"},
    "region/eu": {"T_REGION": "eu"},
    "labels/tier=gold": {"T_TIER": "gold"},
}


def put_document(store: Store, document: str) -> None:
    for place, values in _LAYERS.items():
        store.put(document, values, place)


def put_flags(store: Store, application: str) -> None:
    """A flag for each value."""
    for place, values in _LAYERS.items():
        flags = {name: {"variants": {"only": value}, "default": "only"} for name, value in values.items()}
        store.put(f"{application}/flags", {"flags": flags}, place)


def check(way: str, found: dict[str, Any], expected: dict[str, str], told: str = "") -> None:
    """Fails if the reader has another value, unless Meridian has named the variable in ``told``."""
    ensure("V_PLAIN" not in told, f"{way} complains about an ordinary value: {told}")
    wrong = {name: found.get(name) for name, value in expected.items() if found.get(name) != value and name not in told}
    ensure(not wrong, f"{way}: the reader gets {wrong}; Meridian said: {told!r}")
