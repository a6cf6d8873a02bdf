"""The operator `passes`: tests of one plain value, in the syntax of conditions."""

import datetime
import math
import operator
import re
from collections.abc import Callable
from typing import Any

from .attributes import Inexact
from .context import plain
from .version import precedence

Test = Callable[[Any], bool]
Relation = Callable[[Any, Any], bool]

NUMBERS = (int, float)
ORDERS: dict[str, Relation] = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
VERSION_RELATIONS = ORDERS | {"=": operator.eq, "!=": operator.ne}

# Python's own parsers accept more than members do.
_SPACE = r"[^\S\x1c-\x1f]*"
_NUMBER = re.compile(rf"{_SPACE}([+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]+)?){_SPACE}")
_TIME = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)[Tt ]([01]\d|2[0-3]):([0-5]\d):([0-5]\d|60)(?:\.(\d+))?"
    r"(?:[Zz]|([-+\u2212])([01]\d|2[0-3]):([0-5]\d))",
    re.ASCII,
)
_EPOCH_DAY = datetime.date(1970, 1, 1).toordinal()
_DAYS_OF_400_YEARS = 146_097
_YEARS_0_TO_9999_MS = range(-62_167_219_200_000, 253_402_300_800_000)


def compile_tests(tests: dict[str, Any]) -> Test:
    """All of the tests must hold. Raises `Inexact` for an unknown one."""
    each = [_test(name, argument) for name, argument in tests.items()]
    return each[0] if len(each) == 1 else lambda value: all(test(value) for test in each)


def _test(name: str, argument: Any) -> Test:
    match name:
        case "exists":
            return lambda value: (value is not None) is argument
        case "equals" | "in":
            return _one_of(argument if name == "in" else [argument])
        case "contains":
            return lambda value: type(value) is str and argument in value
        case "startsWith":
            return lambda value: type(value) is str and value.startswith(argument)
        case "endsWith":
            return lambda value: type(value) is str and value.endswith(argument)
        case "<" | "<=" | ">" | ">=":
            return lambda value: type(value) in NUMBERS and ORDERS[name](float(value), float(argument))
        case "version":
            return _version(argument)
        case "earlierThan" | "laterThan":
            holds, bound = ORDERS["<" if name == "earlierThan" else ">"], _unix_ms(argument)
            return lambda value: (time := _unix_ms(value)) is not None and holds(time, bound)
        case "some":
            return _some(compile_tests(argument))
        case "asNumber":
            inner = compile_tests(argument)
            return lambda value: (number := _as_number(value)) is not None and inner(number)
    raise Inexact


def _one_of(listed: list[Any]) -> Test:
    kind = type(listed[0])
    if kind in NUMBERS:
        numbers = frozenset(map(float, listed))
        return lambda value: type(value) in NUMBERS and float(value) in numbers
    values = frozenset(listed)
    return lambda value: type(value) is kind and value in values


def _some(inner: Test) -> Test:
    def test(value: Any) -> bool:
        if type(value) is not list:
            return inner(value)
        return any(type(element) is not list and inner(element) for element in map(plain, value))

    return test


def _version(text: str) -> Test:
    bounds = [(VERSION_RELATIONS[sign], precedence(bound)) for sign, bound in re.findall(r"([<=>]+)(\S+)", text)]

    def test(value: Any) -> bool:
        version = precedence(value) if type(value) is str else None
        return version is not None and all(holds(version, bound) for holds, bound in bounds)

    return test


def _as_number(value: Any) -> float | None:
    if type(value) is str and (found := _NUMBER.fullmatch(value)):
        value = float(found[1])
    return value if type(value) in NUMBERS and math.isfinite(value) else None


def _unix_ms(value: Any) -> float | None:
    """A time is a text of RFC 3339, or milliseconds since 1970."""
    if type(value) is not str or not (found := _TIME.fullmatch(value)):
        return value if type(value) in NUMBERS else None

    year, month, day, hour, minute, second = map(int, found.groups()[:6])
    try:
        # Python has no year 0, and the calendar repeats after 400 years.
        days = datetime.date(year or 400, month, day).toordinal() - _EPOCH_DAY - (0 if year else _DAYS_OF_400_YEARS)
    except ValueError:
        return None

    fraction, sign, offset_hours, offset_minutes = found.groups("0")[6:]
    offset = (int(offset_hours) * 60 + int(offset_minutes)) * (1 if sign == "+" else -1)
    unix_ms = (((days * 24 + hour) * 60 + minute - offset) * 60 + second) * 1_000 + int(fraction[:3].ljust(3, "0"))
    return unix_ms if unix_ms in _YEARS_0_TO_9999_MS else None
