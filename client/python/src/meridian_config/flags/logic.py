"""Evaluates the rules of a flag with OpenFeature's ``openfeature-flagd-core``, the extra ``flags``.

This module uses the JSON logic engine and the operators of that package, but not its class ``FlagdCore``, which holds one lock for all
evaluations, logs attributes, and differs from the members: for it 1 is true, [20] is 20, and ``1.2-rc1`` is a version. So attributes are
looked up as the members do it, and are passed in a form that the engine cannot confuse.

The engine interprets the logic on every call. The branches of a flag are therefore evaluated separately, and each remembers its results
as long as its attributes have few different values, as a country or a plan has.
"""

import functools
import math
import operator
import re
import time
from collections.abc import Callable, Mapping
from typing import Any

from json_logic import jsonLogic
from openfeature.contrib.tools.flagd.core.targeting.targeting import OPERATORS

from .context import TARGETING_KEY, Context, to_json

_TIME = "$flagd.timestamp"
# Members compare larger integers as floats.
_WHOLE_MAX = 2**53 - 1
_REMEMBERED_MAX = 512
_NUMBER = r"(?:0|[1-9][0-9]*)"
_PRERELEASE = rf"(?:{_NUMBER}|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
_VERSION = re.compile(
    rf"[vV]?{_NUMBER}(?:\.{_NUMBER}(?:\.{_NUMBER}"
    rf"(?:-{_PRERELEASE}(?:\.{_PRERELEASE})*)?(?:\+[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?)?)?"
)


class Inexact(Exception):
    """Only a member can evaluate the flag for this context."""


class _Opaque:
    """Equals only itself, and is no number."""

    def __float__(self) -> float:
        return math.nan


class _Texts(frozenset[str], _Opaque):
    """A list. Rules can only search it for a text."""


_TRUE, _FALSE, _OBJECT = _Opaque(), _Opaque(), _Opaque()
_FORGOTTEN = object()


def _is_in(data: object, needle: object, haystack: object) -> object:
    return needle in haystack if isinstance(haystack, frozenset) else OPERATORS["in"](data, needle, haystack)


def _only_texts(name: str) -> Callable[[object, object, object], object]:
    """flagd's operator would log other values."""
    compare = OPERATORS[name]
    return lambda data, text, part: type(text) is str and compare(data, text, part)


def _sem_ver(data: object, version: object, relation: str, bound: str) -> object:
    """flagd's operator accepts more versions than the members do, and logs the invalid ones."""
    if not isinstance(version, str) or not _VERSION.fullmatch(version):
        return False
    if len(version) >= 20 and re.search(r"[0-9]{20}", version):
        # It may exceed the 64 bits of the members.
        raise Inexact
    return OPERATORS["sem_ver"](data, version, relation, bound)


_OPERATORS: dict[str, Any] = {
    **OPERATORS,
    "var": dict.get,
    "in": _is_in,
    "starts_with": _only_texts("starts_with"),
    "ends_with": _only_texts("ends_with"),
    "sem_ver": _sem_ver,
}


@functools.cache
def hashes_like_members() -> bool:
    """Whether the installed version has ``fractional-v3``. With earlier algorithms, this text falls into the first half."""
    return bool(OPERATORS["fractional"]({}, "aa", ["first", 1], ["second", 1]) == "second")


class _Branch:
    """A condition or a result."""

    def __init__(self, logic: Any, evaluators: Mapping[str, Any]) -> None:
        self.paths: set[str] = set()
        self._evaluators = evaluators
        self.logic = self._prepared(logic)
        self.remembered: dict[object, object] | None = None
        self.key: Callable[[dict[str, Any]], object] = len
        if self.paths and self.paths.isdisjoint((TARGETING_KEY, _TIME)):
            self.remembered, self.key = {}, operator.itemgetter(*self.paths)

    def _prepared(self, logic: Any) -> Any:
        """Resolves references, and gives constants the form of attributes. The engine copies lists, but not sets and tuples."""
        if not isinstance(logic, dict):
            return _number(logic) if type(logic) in (int, float) else logic
        [(name, arguments)] = logic.items()
        if name == "$ref":
            return self._prepared(self._evaluators[arguments])
        if name == "var":
            self.paths.add(arguments)
            return {name: [arguments]}
        prepared: list[Any] = []
        for one in arguments if isinstance(arguments, list) else [arguments]:
            if isinstance(one, list):
                prepared.append(frozenset(map(self._prepared, one)) if name == "in" else tuple(one))
            elif isinstance(one, bool) and name in ("===", "!=="):
                prepared.append(_TRUE if one else _FALSE)
            else:
                prepared.append(self._prepared(one))
        return {name: prepared}

    def evaluate(self, attributes: dict[str, Any]) -> object:
        remembered = self.remembered
        if remembered is None:
            return jsonLogic(self.logic, attributes, _OPERATORS)
        key = self.key(attributes)
        result = remembered.get(key, _FORGOTTEN)
        if result is _FORGOTTEN:
            result = remembered[key] = jsonLogic(self.logic, attributes, _OPERATORS)
            if len(remembered) > _REMEMBERED_MAX:
                self.remembered = None
        return result


class Rules:
    """The logic that a member has compiled from the rules of a flag. Any thread may evaluate it."""

    def __init__(self, targeting: dict[str, Any], evaluators: Mapping[str, Any]) -> None:
        parts = targeting.get("if", [targeting])
        parts = parts if len(parts) % 2 else [*parts, None]
        branches = [_Branch(part, evaluators) for part in parts]
        self._rules = list(zip(branches[:-1:2], branches[1::2], strict=True))
        self._otherwise = branches[-1]
        paths = {path for branch in branches for path in branch.paths}
        self._names = [path for path in paths if "." not in path]
        self._paths = [path for path in paths if "." in path]

    def variant(self, context: Context) -> object:
        """The name of the variant; None for the default variant."""
        attributes = {}
        for name in self._names:
            value = context.get(name)
            attributes[name] = value if value is None or type(value) is str else _attribute(name, value)
        for path in self._paths:
            attributes[path] = int(time.time()) if path == _TIME else _attribute(path, _find(context, path))
        for condition, result in self._rules:
            if condition.evaluate(attributes):
                return result.evaluate(attributes)
        return self._otherwise.evaluate(attributes)


def _number(value: int | float) -> int | float:
    """42.0 is the unit 42."""
    return int(value) if -_WHOLE_MAX <= value <= _WHOLE_MAX and value == int(value) else float(value)


def _attribute(path: str, value: Any) -> object:
    if type(value) is not int:
        value = to_json(value)
    if value is None or isinstance(value, str):
        return value
    if path == TARGETING_KEY:
        # The logic expects a text.
        raise Inexact
    if isinstance(value, bool):
        return _TRUE if value else _FALSE
    if isinstance(value, list):
        return _Texts(one for one in value if isinstance(one, str))
    return _OBJECT if isinstance(value, dict) else _number(value)


def _find(context: Context, path: str) -> Any:
    """Dots lead into objects and lists, unless an attribute has the whole path as its name."""
    if path in context:
        return context[path]
    first, *names = path.split(".")
    value = context.get(first)
    for name in names:
        if value is not None and not isinstance(value, dict | list | str):
            value = to_json(value)
        if isinstance(value, list) and re.fullmatch(r"\+?[0-9]+", name) and int(name) < len(value):
            value = value[int(name)]
            if value is None:
                # The logic asks for the first element to find out whether it has a list.
                raise Inexact
        else:
            value = value.get(name) if isinstance(value, dict) else None
    if len(names) > 1 and names[-1] == "0" and not isinstance(context.get(path[:-2], ""), str):
        # The same question, about a list with dots in its name.
        raise Inexact
    return value
