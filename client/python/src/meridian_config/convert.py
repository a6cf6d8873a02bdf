"""Converts JSON to the program's types.

Dataclasses, `TypedDict` and `NamedTuple` are converted field by field: unknown fields are no errors, and missing ones need a default.
Models of pydantic validate themselves. Everything else that can be called gets the parsed JSON.
"""

import collections
import contextlib
import dataclasses
import enum
import json
import types
import typing
from collections import abc
from collections.abc import Callable, Hashable
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any, TypeVar

from . import models, scalars
from .callback import is_async
from .errors import InvalidDocument
from .scalars import Place, mismatch

T = TypeVar("T")

_MISSING = dataclasses.MISSING
_WRAPPERS = (typing.Annotated, typing.Final, typing.Required, typing.NotRequired)
_MAPPINGS: dict[Any, Callable[[Any], Any]] = {
    **dict.fromkeys((dict, abc.Mapping, abc.MutableMapping), dict),
    collections.OrderedDict: collections.OrderedDict,
}
_COLLECTIONS: dict[Any, Callable[[Any], Any]] = {
    **{kind: kind for kind in (list, tuple, set, frozenset, collections.deque)},
    **dict.fromkeys((abc.Sequence, abc.Collection, abc.Iterable), tuple),
    abc.MutableSequence: list,
    abc.Set: frozenset,
    abc.MutableSet: set,
}
# The messages of pydantic that describe the type, and not the value.
_WITHOUT_VALUES = ("Input should", "String should", "List should", "Field required", "Extra inputs")


def ensure_usable(target: Any) -> None:
    """Raises `TypeError` for a type that would reject every document."""
    is_annotation = typing.get_origin(target) is not None or hasattr(target, "__value__")
    if not (is_annotation or callable(target)) or is_async(target):
        raise TypeError(f"expected a type or a plain function that parses the document, found {type(target).__name__}")
    if isinstance(target, type) and (dataclasses.is_dataclass(target) or _is_typed_dict(target)):
        try:
            _hints(target)
        except NameError as error:
            raise TypeError(f"the annotations of {target.__name__} cannot be resolved: {error}") from None


def parse(text: str, target: Callable[[Any], T]) -> T:
    """Parses a document as the program's type. Raises `InvalidDocument` with the place of the problem."""
    if _is_model(target):
        # From the text, so that strict models accept dates, and fractions stay exact.
        value = _call(partial(models.validate, target), text, ())
    else:
        value = _convert(json.loads(text, parse_float=Decimal), target, ())
    return typing.cast(T, value)


def _is_model(target: object) -> bool:
    return isinstance(target, type) and hasattr(target, "model_validate_json")


def _is_typed_dict(target: type) -> bool:
    """Also recognizes those of ``typing_extensions``."""
    return issubclass(target, dict) and hasattr(target, "__required_keys__")


@lru_cache(maxsize=1_024)
def _cached_hints(target: Hashable) -> dict[str, Any]:
    return typing.get_type_hints(target, include_extras=True)


def _hints(target: Any, arguments: tuple[Any, ...] = ()) -> dict[str, Any]:
    """The types of the fields, with the arguments of a generic class filled in."""
    given = dict(zip(getattr(target, "__parameters__", ()), arguments, strict=False))

    def filled(hint: Any) -> Any:
        if isinstance(hint, TypeVar):
            return given.get(hint, Any)
        parameters = () if isinstance(hint, type) else getattr(hint, "__parameters__", ())
        return hint[tuple(given.get(one, Any) for one in parameters)] if parameters else hint

    hints = _cached_hints(target)
    return {name: filled(hint) for name, hint in hints.items()} if given else hints


def _convert(value: Any, target: Any, place: Place) -> Any:
    if target is Any or target is object or isinstance(target, TypeVar):
        return _plain(value, place)
    origin, arguments = typing.get_origin(target) or target, typing.get_args(target)
    if origin in _WRAPPERS:
        return _convert(value, arguments[0], place)
    if origin in (typing.Union, types.UnionType):
        return _union(value, arguments, place)
    if origin is typing.Literal:
        return _choice(value, [(one.value if isinstance(one, enum.Enum) else one, one) for one in arguments], place)
    if origin is None or isinstance(origin, type):
        return _instance(value, origin or type(None), arguments, place)
    # `NewType`, and the statement `type`.
    for attribute in ("__supertype__", "__value__"):
        if hasattr(origin, attribute):
            return _convert(value, getattr(origin, attribute), place)
    return _call(target, _plain(value, place), place)


def _instance(value: Any, kind: Any, arguments: tuple[Any, ...], place: Place) -> Any:
    if kind in scalars.TYPES:
        return scalars.to_scalar(value, kind, place)
    if kind in _MAPPINGS:
        return _MAPPINGS[kind](_mapping(value, arguments, place))
    if kind in _COLLECTIONS:
        return _call(_COLLECTIONS[kind], _items(value, kind, arguments, place), place)
    if _is_model(kind):
        return _call(partial(models.validate, kind), json.dumps(_plain(value, place)), place)
    if dataclasses.is_dataclass(kind):
        return _dataclass(value, kind, arguments, place)
    if _is_typed_dict(kind):
        return _typed_dict(value, kind, arguments, place)
    if issubclass(kind, tuple) and hasattr(kind, "_field_defaults"):
        return _named_tuple(value, kind, arguments, place)
    if issubclass(kind, enum.Enum) and not issubclass(kind, enum.Flag):
        with contextlib.suppress(ValueError):
            return kind(_plain(value, place))
        raise InvalidDocument.at(place, f"expected a value of {kind.__name__}")
    # Models of pydantic 1, and classes such as `ipaddress.IPv4Address`.
    return _call(getattr(kind, "parse_obj", kind), _plain(value, place), place)


def _plain(value: Any, place: Place) -> Any:
    """JSON without a described type, with the numbers of `json.loads`."""
    if isinstance(value, Decimal):
        return scalars.to_float(value, place)
    if isinstance(value, dict):
        return {key: _plain(item, (*place, key)) for key, item in value.items()}
    if isinstance(value, list):
        return [_plain(item, (*place, index)) for index, item in enumerate(value)]
    return value


def _call(function: Callable[[Any], Any], value: Any, place: Place) -> Any:
    """Converts with a function or a class of the program."""
    try:
        return function(value)
    except InvalidDocument:
        raise
    except Exception as error:
        # The original error can contain values, so it must not appear in a stack trace.
        rejected = _rejection(error, place)
    raise rejected


def _rejection(error: Exception, place: Place) -> InvalidDocument:
    """Also finds the field and the expectation in errors of pydantic and similar libraries."""
    summary = f"the conversion raised {type(error).__name__}"
    with contextlib.suppress(Exception):
        first = typing.cast(Any, error).errors()[0]
        place = (*place, *first["loc"])
        if first["msg"].startswith(_WITHOUT_VALUES):
            # What follows the comma is the error of a parser.
            summary = first["msg"].partition(",")[0] if "error" in first.get("ctx", ()) else first["msg"]
    return InvalidDocument.at(place, summary, str(error))


def _choice(value: Any, choices: list[tuple[Any, Any]], place: Place) -> Any:
    plain = _plain(value, place)
    for written, result in choices:
        if plain == written and type(plain) is type(written):
            return result
    raise InvalidDocument.at(place, "expected one of " + ", ".join(repr(written) for written, _ in choices))


def _union(value: Any, arguments: tuple[Any, ...], place: Place) -> Any:
    if value is None and type(None) in arguments:
        return None
    problems = []
    for one in arguments:
        if one is not type(None):
            try:
                return _convert(value, one, place)
            except InvalidDocument as error:
                problems.append(error)
    # The type that fits furthest is probably the intended one.
    raise max(reversed(problems), key=lambda problem: problem.pointer.count("/"))


def _object(value: Any, place: Place) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise mismatch(place, "an object", value)
    return value


def _mapping(value: Any, arguments: tuple[Any, ...], place: Place) -> dict[Any, Any]:
    keys, items = arguments or (Any, Any)
    found = {
        _key(key, keys, (*place, key)): _convert(item, items, (*place, key))
        for key, item in _object(value, place).items()
    }
    if len(found) < len(value):
        raise InvalidDocument.at(place, "two names are the same key")
    return found


def _key(name: str, target: Any, place: Place) -> Any:
    """Names in JSON are texts, also those that stand for numbers."""
    try:
        return _convert(name, target, place)
    except InvalidDocument:
        with contextlib.suppress(ValueError, InvalidDocument):
            return _convert(json.loads(name, parse_float=Decimal), target, place)
        raise


def _items(value: Any, kind: Any, arguments: tuple[Any, ...], place: Place) -> list[Any]:
    if not isinstance(value, list):
        raise mismatch(place, "a list", value)
    if kind is tuple and arguments and arguments[-1] is not Ellipsis:
        if len(value) != len(arguments):
            raise InvalidDocument.at(place, f"expected {len(arguments)} items, found {len(value)}")
        inner = list(arguments)
    else:
        inner = [arguments[0] if arguments else Any] * len(value)
    return [_convert(item, one, (*place, index)) for index, (item, one) in enumerate(zip(value, inner, strict=True))]


def _fields(value: Any, hints: dict[str, Any], required: abc.Container[str], place: Place) -> dict[str, Any]:
    present = _object(value, place)
    found = {}
    for name, hint in hints.items():
        if name in present:
            found[name] = _convert(present[name], hint, (*place, name))
        elif name in required:
            raise InvalidDocument.at((*place, name), "the field is missing")
    return found


def _dataclass(value: Any, kind: Any, arguments: tuple[Any, ...], place: Place) -> Any:
    hints = _hints(kind, arguments)
    # Names that are reserved words in Python: `field(metadata={"name": "class"})`.
    fields = {field.metadata.get("name", field.name): field for field in dataclasses.fields(kind) if field.init}
    required = {
        name for name, field in fields.items() if field.default is _MISSING and field.default_factory is _MISSING
    }
    found = _fields(value, {name: hints[field.name] for name, field in fields.items()}, required, place)
    # Dataclasses check their fields in `__post_init__`.
    return _call(lambda given: kind(**given), {fields[name].name: item for name, item in found.items()}, place)


def _typed_dict(value: Any, kind: Any, arguments: tuple[Any, ...], place: Place) -> dict[str, Any]:
    hints = _hints(kind, arguments)
    # `__required_keys__` does not see these two in annotations that are texts.
    marks = {name: typing.get_origin(hint) for name, hint in hints.items()}
    required = {name for name in kind.__required_keys__ if marks[name] is not typing.NotRequired}
    required |= {name for name, mark in marks.items() if mark is typing.Required}
    found = _fields(value, hints, required, place)
    return {name: found[name] if name in found else _plain(item, (*place, name)) for name, item in value.items()}


def _named_tuple(value: Any, kind: Any, arguments: tuple[Any, ...], place: Place) -> Any:
    hints = {name: _hints(kind, arguments).get(name, Any) for name in kind._fields}
    if isinstance(value, list):
        return kind(*_items(value, tuple, tuple(hints.values()), place))
    return kind(**_fields(value, hints, hints.keys() - kind._field_defaults.keys(), place))
