"""The attributes of a context in the form that rules compare.

Python takes 1 for true, which members do not. So an attribute is a text, a number, None, `TRUE`, `FALSE`, the set of the texts in a list,
or a value that equals nothing.
"""

import datetime
import re
import time
from collections.abc import Set
from typing import Any

from .context import TARGETING_KEY, WHOLE_MAX, Context, key_text, plain
from .mistakes import NO_KEY, Warn

# By path. The plain values for the operator `passes` have a tuple with their path.
Attributes = dict[str | tuple[str], Any]

TIME = "$flagd.timestamp"
TRUE, FALSE, _OBJECT = object(), object(), object()


class Inexact(Exception):
    """Only a member can evaluate the flag."""


class Reader:
    """Reads the attributes with some paths."""

    def __init__(self, paths: Set[str], tested: Set[str], warn: Warn) -> None:
        self._names = [path for path in paths if "." not in path]
        self._paths = [path for path in paths if "." in path]
        self._tested = list(tested)
        self._reads_key = TARGETING_KEY in paths | tested
        self._warn = warn

    def read(self, context: Context) -> Attributes:
        attributes: Attributes = {}
        for name in self._names:
            value = context.get(name)
            attributes[name] = value if value is None or type(value) is str else self._attribute(name, value)
        for path in self._paths:
            attributes[path] = int(time.time()) if path == TIME else self._attribute(path, self._find(context, path))
        for path in self._tested:
            attributes[path,] = self._plain(path, self._find(context, path))

        if self._reads_key:
            key = context.get(TARGETING_KEY)
            if not (type(key) is str and key) and key_text(plain(key)) is None:
                self._warn(NO_KEY)
        return attributes

    def _attribute(self, path: str, given: Any) -> object:
        value: Any = given.isoformat() if type(given) is datetime.date else self._plain(path, given)
        if value is None or type(value) is str:
            return value
        if path == TARGETING_KEY and (key := key_text(value)):
            return key
        if type(value) is bool:
            return TRUE if value else FALSE
        if type(value) is list:
            texts = (one.isoformat() if type(one) is datetime.date else plain(one) for one in value)
            return frozenset(one for one in texts if type(one) is str)
        return _OBJECT if type(value) is dict else number(value)

    def _plain(self, path: str, given: Any) -> Any:
        value = plain(given)
        if type(value) is int and abs(value) > WHOLE_MAX:
            if path == TARGETING_KEY:
                return str(value)
            self._warn(f"`{path}` is an integer above 2^53, which is rounded and identifies nobody; pass an id as text")
        elif type(value) is str and value is not given and value == object.__repr__(given):
            self._warn_of_type(path, given)
        return value

    def _find(self, context: Context, path: str) -> Any:
        """Dots lead into objects and lists, unless an attribute has the whole path as its name."""
        if path in context:
            return context[path]

        first, *names = path.split(".")
        value = context.get(first)
        for name in names:
            holder = plain(value)
            if type(holder) is dict:
                value = holder[name] if name in holder else _by_converted_name(holder, name)
            elif type(holder) is list and re.fullmatch(r"\+?[0-9]+", name) and int(name) < len(holder):
                value = holder[int(name)]
            else:
                if type(holder) is str and not isinstance(value, str):
                    self._warn_of_type(path, value)
                return None
        return value

    def _warn_of_type(self, path: str, value: object) -> None:
        self._warn(f"`{path}` cannot be read from a {type(value).__name__}; pass a dict, a dataclass or a plain value")


def number(value: int | float) -> int | float:
    """42.0 is the unit 42."""
    return int(value) if -WHOLE_MAX <= value <= WHOLE_MAX and value == int(value) else float(value)


def _by_converted_name(holder: dict[Any, Any], name: str) -> Any:
    """The keys of a mapping can be numbers or enums."""
    return next((value for key, value in holder.items() if type(key) is not str and str(plain(key)) == name), None)
