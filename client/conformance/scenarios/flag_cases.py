"""A case for each condition of flags, and values at the edges of their types."""

import json
from pathlib import Path
from typing import Any

from scenarios.flag_definitions import SWITCH

_SCHEMA = Path(__file__).resolve().parents[3] / "domain/flags/src/schema.json"
NEW_YEAR = "2024-01-01T00:00:00Z"

_TESTS: list[dict[str, Any]] = [
    {"exists": True}, {"exists": False}, {"equals": "42"}, {"equals": 1}, {"equals": True}, {"in": ["staff", "42"]},
    {"in": [0, 42]}, {"contains": "staff"}, {"startsWith": "4"}, {"endsWith": "9"}, {"<": 42}, {"<=": 42}, {">=": 42},
    {">": 0.5, "<": 50}, {"version": ">=2.1 <43"}, {"earlierThan": NEW_YEAR}, {"laterThan": NEW_YEAR},
]  # fmt: skip
_OTHERS: list[dict[str, Any]] = [
    {"segment": "listed"},
    {"segment": "companies"},
    {"flag": "half", "variants": ["on"]},
    {"group": "page", "slot": "a"},
    {"all": [{"after": NEW_YEAR}, {"not": {"segment": "listed"}}]},
    {"any": [{"before": NEW_YEAR}, {"segment": "listed"}]},
    {"attribute": "a.b", "exists": True},
    {"attribute": "a.b", "contains": "staff"},
    {"attribute": "a.b", "some": {"equals": 1}},
    {"attribute": "value.0", "exists": True},
]
# The only condition that needs a member.
LOGIC = {"logic": {"in": [{"var": "targetingKey"}, ["42", "1234567890123456789"]]}}
CONDITIONS = _OTHERS + [
    {"attribute": attribute} | form
    for attribute in ("value", "targetingKey")
    for test in _TESTS
    for form in (test, {"some": test}, {"asNumber": test})
]

_VALUES: list[Any] = [
    None, True, False, 0, -0.0, 1, 42, 42.0, -7, 1.5, 2**53 - 1, 1e21, 1704067200000, 1704067200001,
    "", "42", " 42\n", "\u008542\u3000", "\ufeff42", "\x1c42", "+42.", ".42e2", "4_2", "0x2a", "42d", "1e999", "inf",
    "NaN", "\u0664\u0662", "-0", "staff", "staffer", "v2.1", "2.1.0-rc.1",
    NEW_YEAR, "2024-01-01T00:00:00.0009Z", "2024-01-01t00:00:00.001z", "2024-01-01 00:30:00+01:00", "2024-06-01",
    "2023-12-31T23:30:00\u221201:00", "2023-12-31T23:59:60.5Z", "2024-02-29T00:00:00Z", "2023-02-29T00:00:00Z",
    "2024-06-01T00:00:00", "2024-06-01T24:00:00Z", "2024-06-01T1:00:00.0Z", "2024-06-01T00:00:00,5Z",
    "2024-06-01T00:00:00+24:00", "2024-06-01T00:00:00+01:60", "2024-06-01T00:00:00+0100", "2024-06-01T00:00:00Z\n",
    "0000-02-29T00:00:00Z", "0000-01-01T00:00:00+01:00", "9999-12-31T23:59:59-01:00", "2024-13-01T00:00:00Z",
    [], [None], [None, "staff"], [["staff"]], [42], ["42", True], [0, 99], [{}, "2025-01-01T00:00:00Z"], {"0": "staff"},
]  # fmt: skip
CONTEXTS: list[dict[str, Any]] = [
    *({"targetingKey": value, "value": value} for value in _VALUES),
    {},
    {"a": {"b": 1}},
    {"a.b": None, "a": {"b": 1}},
    {"a.b": [None, "staff"], "a": {"b": 1}},
]


def switch(*conditions: dict[str, Any]) -> dict[str, Any]:
    """A flag that is on if all conditions hold."""
    return SWITCH | {"rules": [{"name": "rule", "if": {"all": conditions}, "serve": "on"}]}


def definitions() -> dict[str, Any]:
    half = {"name": "half", "percent": 50, "serve": "on"}
    flags = {
        "half": SWITCH | {"rules": [half]},
        "half-by": SWITCH | {"rules": [half | {"by": "value"}]},
        "users": SWITCH | {"users": {"42": "on"}},
    }
    # So long that flags share it.
    keys = [str(number) for number in range(40, 140)]
    return {
        "flags": flags | {f"case-{at}": switch(condition) for at, condition in enumerate(CONDITIONS)},
        "segments": {
            "listed": {"include": keys, "if": {"attribute": "value", "laterThan": NEW_YEAR}},
            "companies": {"by": "value", "include": ["42", "staff"]},
        },
        "groups": {"page": {"slots": [["a", 1], ["b", 1]]}},
    }


def operators_without_case() -> list[str]:
    """Compares the cases with the schema that members use."""
    cases = json.dumps([*CONDITIONS, LOGIC])
    operators = json.loads(_SCHEMA.read_text())["$defs"]["condition"]["properties"]
    return [name for name in operators if f'"{name}":' not in cases]
