"""Models of pydantic, which does not know durations such as ``1h30m``.

Its errors say where it expects a duration, whatever aliases, unions and containers the model has. These texts are rewritten as ISO 8601.
"""

import contextlib
import datetime
import json
from decimal import Decimal
from typing import Any

from .errors import InvalidDocument
from .scalars import to_scalar


def validate(model: Any, text: str) -> Any:
    """Parses JSON as a model, or raises pydantic's error."""
    try:
        return model.model_validate_json(text)
    except ValueError as error:
        problems = [one for one in getattr(error, "errors", list)() if one["type"] == "time_delta_parsing"]
        if not problems:
            raise

    document = json.loads(text, parse_float=Decimal)
    for problem in problems:
        with contextlib.suppress(InvalidDocument):
            document = _rewritten(document, problem["loc"], problem["input"])
    return model.model_validate_json(_exact_json(document))


def _rewritten(value: Any, path: tuple[Any, ...], duration: object) -> Any:
    if value == duration:
        parsed = to_scalar(value, datetime.timedelta, ())
        size = abs(parsed)
        return f"{'' if parsed == size else '-'}P{size.days}DT{size.seconds}.{size.microseconds:06}S"

    # A path also names the alternatives of unions, which are not in the document.
    keys = range(len(value)) if isinstance(value, list) else value if isinstance(value, dict) else ()
    for at, key in enumerate(path):
        if key in keys:
            value[key] = _rewritten(value[key], path[at + 1 :], duration)
            break
    return value


def _exact_json(value: Any) -> str:
    """`json.dumps` cannot write fractions without rounding them."""
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(key)}:{_exact_json(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_exact_json, value)) + "]"
    return str(value) if isinstance(value, Decimal) else json.dumps(value)
