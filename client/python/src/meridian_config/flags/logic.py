"""Evaluates the rules of a flag. This is no general JSON logic: it has the operators that members write, with the arguments they write.

Each expression becomes a function of the attributes, once for each version of the definitions. No operator converts a type. Everything
else raises an error, after which a member is asked.
"""

import bisect
import itertools
import operator
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from .attributes import FALSE, TRUE, Attributes, Inexact, Reader, number
from .conditions import NUMBERS, ORDERS, VERSION_RELATIONS, Relation, Test, compile_tests
from .context import TARGETING_KEY, Context, key_text
from .hashing import hash_text
from .mistakes import Warn
from .version import precedence

Expression = Callable[[Attributes], Any]


class Rules:
    """The logic that a member has compiled from the rules of a flag. Any thread may evaluate it."""

    def __init__(self, targeting: dict[str, Any], evaluators: Mapping[str, Any], warn: Warn) -> None:
        compiler = _Compiler(evaluators)
        self._variant = compiler.compile(targeting)
        self._read = Reader(compiler.paths, compiler.tested, warn).read

    def variant(self, context: Context) -> object:
        """The name of the variant; None for the default variant."""
        return self._variant(self._read(context))


class _Compiler:
    """Compiles expressions, and collects the paths of their attributes."""

    def __init__(self, evaluators: Mapping[str, Any]) -> None:
        self.paths: set[str] = set()
        self.tested: set[str] = set()
        self._evaluators = evaluators
        self._references: dict[str, Expression] = {}

    def compile(self, logic: Any) -> Expression:
        if not isinstance(logic, dict):
            constant = _constant(logic)
            return lambda _: constant
        [(name, arguments)] = logic.items()
        if name == "var":
            self.paths.add(arguments)
            return operator.itemgetter(arguments)
        if name == "$ref":
            if arguments not in self._references:
                self._references[arguments] = self.compile(self._evaluators[arguments])
            return self._references[arguments]
        if name == "passes":
            self.tested.add(arguments[0])
            return _passes(arguments[0], compile_tests(arguments[1]))

        match logic:
            case {"and": [{"or": _}, {"in": [str(), _]} as search]}:
                # The guard before a search is for other engines, and misses a list that begins with null.
                return self.compile(search)
        if name in _WITH_EXPRESSIONS:
            return _WITH_EXPRESSIONS[name](*map(self.compile, arguments))
        if name == "in" and isinstance(arguments[0], str):
            return _contains(self.compile(arguments[1]), arguments[0])
        if name in _WITH_CONSTANTS:
            return _WITH_CONSTANTS[name](self.compile(arguments[0]), *arguments[1:])
        raise Inexact


def _constant(value: Any) -> Any:
    if isinstance(value, dict):
        raise Inexact
    if isinstance(value, list):
        return frozenset(map(_constant, value))
    return number(value) if type(value) in NUMBERS else value


def _passes(path: str, test: Test) -> Expression:
    def evaluate(attributes: Attributes) -> bool:
        value = attributes[path,]
        if path == TARGETING_KEY and type(value) in NUMBERS and (key := key_text(value)) and test(key):
            return True
        return value is not None and test(value)

    return evaluate


def _if(*parts: Expression) -> Expression:
    branches = list(zip(parts[::2], parts[1::2], strict=False))
    otherwise = parts[-1] if len(parts) % 2 else None

    def evaluate(attributes: Attributes) -> Any:
        for condition, result in branches:
            if condition(attributes):
                return result(attributes)
        return otherwise and otherwise(attributes)

    return evaluate


def _and(*conditions: Expression) -> Expression:
    def evaluate(attributes: Attributes) -> bool:
        for condition in conditions:  # noqa: SIM110 (a generator needs three times as long)
            if not condition(attributes):
                return False
        return True

    return evaluate


def _or(*conditions: Expression) -> Expression:
    def evaluate(attributes: Attributes) -> bool:
        for condition in conditions:  # noqa: SIM110 (a generator needs three times as long)
            if condition(attributes):
                return True
        return False

    return evaluate


def _order(holds: Relation, left: Expression, right: Expression, last: Expression | None = None) -> Expression:
    def evaluate(attributes: Attributes) -> bool:
        first, second = left(attributes), right(attributes)
        return type(first) in NUMBERS and type(second) in NUMBERS and holds(first, second)

    return evaluate if last is None else _and(evaluate, _order(holds, right, last))


def _cat(*parts: Expression) -> Expression:
    """Members join a seed and a unit, which is a text or a whole number."""
    seed, unit = parts
    return lambda attributes: f"{seed(attributes)}{unit(attributes)}"


def _equal(is_equal: bool, value: Expression, other: Any) -> Expression:
    other = (TRUE if other else FALSE) if isinstance(other, bool) else _constant(other)
    return lambda attributes: (value(attributes) == other) is is_equal


def _one_of(value: Expression, listed: list[Any]) -> Expression:
    if not isinstance(listed, list):
        raise Inexact
    values = _constant(listed)
    return lambda attributes: value(attributes) in values


def _contains(value: Expression, part: str) -> Expression:
    return lambda attributes: isinstance(found := value(attributes), str | frozenset) and part in found


def _affix(has: Callable[[str, str], bool], value: Expression, part: str) -> Expression:
    return lambda attributes: type(text := value(attributes)) is str and has(text, part)


def _remainder(value: Expression, divisor: int) -> Expression:
    return lambda attributes: found % divisor if type(found := value(attributes)) in NUMBERS else None


def _sem_ver(value: Expression, relation: str, bound: str) -> Expression:
    holds, limit = VERSION_RELATIONS[relation], precedence(bound)

    def evaluate(attributes: Attributes) -> bool:
        text = value(attributes)
        return type(text) is str and (version := precedence(text)) is not None and holds(version, limit)

    return evaluate


def _fractional(unit: Expression, *parts: tuple[str, int]) -> Expression:
    names = [_constant(name) for name, _ in parts]
    ends = list(itertools.accumulate(weight for _, weight in parts))
    return lambda attributes: names[bisect.bisect_right(ends, hash_text(unit(attributes)) * ends[-1] >> 32)]


_WITH_EXPRESSIONS: dict[str, Callable[..., Expression]] = {
    "if": _if,
    "and": _and,
    "or": _or,
    "!": lambda value: lambda attributes: not value(attributes),
    # Members write it only to ask whether there is a targeting key.
    "!!": lambda value: lambda attributes: type(key := value(attributes)) is str and key != "",
    "cat": _cat,
    **{name: partial(_order, holds) for name, holds in ORDERS.items()},
}
# Only the first argument of these operators is an expression.
_WITH_CONSTANTS: dict[str, Callable[..., Expression]] = {
    "===": partial(_equal, True),
    "!==": partial(_equal, False),
    "in": _one_of,
    "starts_with": partial(_affix, str.startswith),
    "ends_with": partial(_affix, str.endswith),
    "%": _remainder,
    "sem_ver": _sem_ver,
    "fractional": _fractional,
}
