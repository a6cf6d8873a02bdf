"""Converts single values of JSON to the types of the standard library. Numbers are never rounded to fit."""

import base64
import datetime
import ipaddress
import math
import pathlib
import re
import sys
import uuid
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from .errors import InvalidDocument

Place = tuple[str | int, ...]

# Longer numbers would need too much time and memory as integers.
_DIGITS_MAX = 4_000
_FLOAT_MAX = Decimal(sys.float_info.max)
_NUMBER = r"[0-9]+(?:\.[0-9]+)?"
_MICROSECONDS = {"us": 1, "ms": 10**3, "s": 10**6, "m": 60 * 10**6, "h": 3_600 * 10**6, "d": 86_400 * 10**6}
_DURATION_PART = re.compile(rf"({_NUMBER})(us|ms|s|m|h|d)")
_ISO_DURATION = re.compile(rf"P(?:{_NUMBER}D)?(?:T(?=[0-9])(?:{_NUMBER}H)?(?:{_NUMBER}M)?(?:{_NUMBER}S)?)?")


def mismatch(place: Place, expected: str, value: object) -> InvalidDocument:
    names = {dict: "an object", list: "a list", str: "a text", bool: "a boolean", type(None): "null"}
    return InvalidDocument.at(place, f"expected {expected}, found {names.get(type(value), 'a number')}")


def to_float(value: int | Decimal, place: Place) -> float:
    # A decimal fraction such as 1.10 has a nearest float. An integer must be exact.
    number = float(value) if Decimal(value).copy_abs() < _FLOAT_MAX else math.inf
    if math.isinf(number) or (isinstance(value, int) and int(number) != value):
        raise InvalidDocument.at(place, "the number does not fit into a float")
    return number


def _to_integer(value: int | Decimal, place: Place) -> int:
    if isinstance(value, Decimal) and (value.adjusted() > _DIGITS_MAX or value != value.to_integral_value()):
        raise InvalidDocument.at(place, "expected an integer, found a fraction")
    return int(value)


def _duration(text: str) -> datetime.timedelta:
    """Reads ``1h30m`` or ``PT1H30M``. A number without a unit could mean seconds as well as milliseconds."""
    unsigned = text.removeprefix("-")
    if _ISO_DURATION.fullmatch(unsigned):
        unsigned = unsigned[1:].replace("T", "").lower()
    if not unsigned or _DURATION_PART.sub("", unsigned):
        raise ValueError
    total = sum(Decimal(number) * _MICROSECONDS[unit] for number, unit in _DURATION_PART.findall(unsigned))
    return datetime.timedelta(microseconds=int(-total if text.startswith("-") else total))


# The types that are texts in a document: what is expected, and the function that reads it.
_TEXTS: dict[Any, tuple[str, Callable[[str], Any]]] = {
    str: ("a text", str),
    # Binary secrets are Base64 in documents.
    bytes: ("Base64", lambda text: base64.b64decode(text, validate=True)),
    datetime.datetime: ("a time such as 2030-01-31T08:00:00Z", datetime.datetime.fromisoformat),
    datetime.date: ("a date such as 2030-01-31", datetime.date.fromisoformat),
    datetime.time: ("a time of day such as 08:00", datetime.time.fromisoformat),
    datetime.timedelta: ("a duration such as 30s, 1h30m or PT30S", _duration),
    uuid.UUID: ("a UUID", uuid.UUID),
    pathlib.Path: ("a path", pathlib.Path),
    re.Pattern: ("a regular expression", re.compile),
    ipaddress.IPv4Network: ("an IPv4 network", ipaddress.IPv4Network),
    ipaddress.IPv6Network: ("an IPv6 network", ipaddress.IPv6Network),
}
_NUMBERS: dict[Any, tuple[str, Callable[[int | Decimal, Place], Any]]] = {
    int: ("an integer", _to_integer),
    float: ("a number", to_float),
    Decimal: ("a number", lambda value, _: Decimal(value)),
}
TYPES = frozenset((*_TEXTS, *_NUMBERS, bool, type(None)))


def to_scalar(value: Any, target: type, place: Place) -> Any:
    """Converts to one of `TYPES`."""
    if target in _NUMBERS:
        expected, convert = _NUMBERS[target]
        if not isinstance(value, int | Decimal) or isinstance(value, bool):
            raise mismatch(place, expected, value)
        return convert(value, place)
    if target not in _TEXTS:
        if type(value) is not target:
            raise mismatch(place, "a boolean" if target is bool else "null", value)
        return value
    expected, read = _TEXTS[target]
    if not isinstance(value, str):
        raise mismatch(place, expected, value)
    try:
        return read(value)
    except ValueError, ArithmeticError, re.error:
        # The original error contains the value, so it must not appear in a stack trace.
        rejected = InvalidDocument.at(place, f"expected {expected}")
    raise rejected
