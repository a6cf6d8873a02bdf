"""Evaluation contexts: the JSON values that Python's types stand for."""

import contextlib
import dataclasses
import datetime
import enum
import math
import numbers
from collections.abc import Callable, Collection, Mapping, Sequence, Set, ValuesView
from decimal import Decimal
from types import SimpleNamespace
from typing import Any

Context = Mapping[str, Any]

TARGETING_KEY = "targetingKey"
# Members compare larger integers as floats.
WHOLE_MAX = 2**53 - 1
_DEPTH_MAX = 32


class InvalidContext(ValueError):
    """The context has no form in JSON."""


def as_context(given: object) -> Context:
    """The attributes of a mapping, dataclass or model. Raises `InvalidContext`."""
    fields = {} if given is None else plain(given)
    if not isinstance(fields, Mapping):
        raise InvalidContext("the context must be a mapping, a dataclass or a model")
    return fields


def for_member(given: object, *, has_text_key: bool) -> dict[str, Any]:
    """The context of a request. Raises `InvalidContext`."""
    context: dict[str, Any] = to_json(as_context(given))
    key = context.get(TARGETING_KEY)
    if type(key) is int and (has_text_key or abs(key) > WHOLE_MAX):
        context[TARGETING_KEY] = str(key)
    return context


def key_text(value: object) -> str | None:
    """The user that a plain targeting key identifies."""
    if type(value) is int or (type(value) is float and value.is_integer() and abs(value) <= WHOLE_MAX):
        return str(int(value))
    return value if type(value) is str and value else None


def to_json(value: Any, depth: int = 0) -> Any:
    """The value as a member gets it. Raises `InvalidContext`."""
    if depth > _DEPTH_MAX or type(value) in (str, int, dict, list) or _field_names(value) is None:
        return _converted(value, depth, to_json)

    # Models often refer back to their owner. Such a field must not cost the whole evaluation or event.
    fields = plain(value)
    if type(fields) is not dict:
        return _whole(fields, depth)
    converted = {}
    for name, field in fields.items():
        with contextlib.suppress(InvalidContext):
            converted[str(name)] = _whole(field, depth + 1)
    return converted


def _whole(value: Any, depth: int) -> Any:
    """Omits nothing, so that the first cycle ends the search."""
    return _converted(value, depth, _whole)


def _converted(value: Any, depth: int, convert_part: Callable[[Any, int], Any]) -> Any:
    if depth > _DEPTH_MAX:
        raise InvalidContext(f"the context has more than {_DEPTH_MAX} levels, or contains itself")
    value = plain(value)
    if type(value) is dict:
        return {str(plain(name)): convert_part(inner, depth + 1) for name, inner in value.items()}
    return [convert_part(inner, depth + 1) for inner in value] if type(value) is list else value


def plain(value: Any) -> Any:
    """None, or a bool, number, str, list or dict. The parts of the last two are not converted."""
    if value is None or type(value) in (str, int, bool, dict, list):
        return value
    if isinstance(value, enum.Enum):
        return plain(value.value)
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, datetime.datetime):
        return value.isoformat() + ("Z" if value.utcoffset() is None else "")
    if isinstance(value, datetime.date):
        return f"{value.isoformat()}T00:00:00Z"
    if isinstance(value, float | Decimal | numbers.Real):
        return _number(value)

    if isinstance(value, bytes | bytearray):
        return value.decode(errors="replace")
    if isinstance(value, Mapping):
        return dict(value)
    if getattr(type(value), "__pydantic_root_model__", False):
        return plain(value.root)
    if (names := _field_names(value)) is not None:
        is_id = len(names) == 1 and "__str__" in vars(type(value))
        return str(value) if is_id else {name: _field(value, name) for name in names}
    if hasattr(type(value), "tolist"):
        # Arrays and scalars of NumPy.
        return plain(value.tolist())
    return list(value) if isinstance(value, Sequence | Set | ValuesView) else str(value)


def _field(record: object, name: str) -> Any:
    """A computed or lazily loaded field can fail. It is missing then."""
    with contextlib.suppress(Exception):
        return getattr(record, name)
    return None


def _number(value: Any) -> int | float | None:
    if not math.isfinite(value):
        return None
    return int(value) if not isinstance(value, float) and value == int(value) else float(value)


def _field_names(value: Any) -> Collection[str] | None:
    """None if the value is no record. The libraries for records are not imported."""
    kind = type(value)
    if dataclasses.is_dataclass(value):
        return [field.name for field in dataclasses.fields(value)]
    if hasattr(kind, "model_fields"):
        return [*kind.model_fields, *kind.model_computed_fields, *(value.model_extra or ())]
    if hasattr(kind, "__attrs_attrs__"):
        return [field.name for field in kind.__attrs_attrs__]
    if isinstance(value, SimpleNamespace):
        return vars(value)

    # Named tuples, msgspec and pydantic 1.
    lists = (getattr(kind, name, None) for name in ("_fields", "__struct_fields__", "__fields__"))
    return next((names for names in lists if isinstance(names, tuple | dict)), None)
