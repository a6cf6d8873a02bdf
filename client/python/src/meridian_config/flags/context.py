"""Evaluation contexts. Dates, UUIDs and similar values become texts."""

import datetime
import enum
import math
import numbers
from collections.abc import Mapping, Sequence, Set
from decimal import Decimal
from typing import Any

Context = Mapping[str, Any]

TARGETING_KEY = "targetingKey"


def with_text_key(context: Context | None) -> Context:
    """Makes a text of a targeting key that is a number, such as the id of a row."""
    if context is None:
        return {}
    key = context.get(TARGETING_KEY)
    return {**context, TARGETING_KEY: str(key)} if type(key) is int else context


def to_json(value: Any) -> Any:
    """The value as a member gets it."""
    if isinstance(value, enum.Enum):
        return to_json(value.value)
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, numbers.Integral):
        return int(value)
    if isinstance(value, numbers.Real | Decimal):
        return float(value) if math.isfinite(value) else None
    if isinstance(value, Mapping):
        return {str(name): to_json(inner) for name, inner in value.items()}
    if isinstance(value, bytes | bytearray):
        return value.decode(errors="replace")
    if isinstance(value, Sequence | Set):
        return [to_json(inner) for inner in value]
    return value.isoformat() if isinstance(value, datetime.date | datetime.time) else str(value)
