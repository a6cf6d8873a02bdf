"""The attributes of a context in the form that rules compare.

Python takes 1 for true, which members do not. So an attribute is a text, a number, None, `TRUE`, `FALSE`, the set of the texts in a list,
or a value that equals nothing.
"""

import re
import time
from collections.abc import Set
from typing import Any

from .context import TARGETING_KEY, Context, to_json

Attributes = dict[str, Any]

TIME = "$flagd.timestamp"
TRUE, FALSE, _OBJECT = object(), object(), object()
# Members compare larger integers as floats.
_WHOLE_MAX = 2**53 - 1


class Inexact(Exception):
    """Only a member can evaluate the flag, or the flag for this context."""


class Reader:
    """Reads the attributes with some paths."""

    def __init__(self, paths: Set[str]) -> None:
        self._names = [path for path in paths if "." not in path]
        self._paths = [path for path in paths if "." in path]

    def read(self, context: Context) -> Attributes:
        attributes = {}
        for name in self._names:
            value = context.get(name)
            attributes[name] = value if value is None or type(value) is str else _attribute(name, value)
        for path in self._paths:
            attributes[path] = int(time.time()) if path == TIME else _attribute(path, _find(context, path))
        return attributes


def number(value: int | float) -> int | float:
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
        return TRUE if value else FALSE
    if isinstance(value, list):
        return frozenset(one for one in value if isinstance(one, str))
    return _OBJECT if isinstance(value, dict) else number(value)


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
