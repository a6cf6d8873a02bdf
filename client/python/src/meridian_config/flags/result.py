"""The result of an evaluation."""

import copy
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

# The flag says that the program should use its own default.
NO_VALUE: Any = object()


def _uncounted() -> None:
    """For the results that a member has counted."""


@dataclass(frozen=True, slots=True)
class Result:
    """A variant with its reason, or an error, in the terms of OpenFeature. Results are shared between evaluations."""

    value: Any = field(default=NO_VALUE, repr=False)
    variant: str = ""
    reason: str = "ERROR"
    metadata: Mapping[str, Any] = field(default_factory=dict)
    error: str = ""
    details: str = ""
    count: Callable[[], object] = field(default=_uncounted, compare=False, repr=False)
    """Counts one evaluation."""

    @classmethod
    def of_answer(cls, answer: Mapping[str, Any]) -> "Result":
        """Reads an answer of OFREP."""
        if "errorCode" in answer:
            return cls(error=str(answer["errorCode"]), details=str(answer.get("errorDetails", "")))
        reason = str(answer.get("reason") or "UNKNOWN")
        return cls(answer.get("value", NO_VALUE), answer.get("variant") or "", reason, answer.get("metadata") or {})

    def answer(self, name: str) -> dict[str, Any]:
        """The answer of OFREP, which the caller may change."""
        if self.error:
            return {"key": name, "errorCode": self.error, "errorDetails": self.details}
        answer = {"key": name, "reason": self.reason, "variant": self.variant}
        value = {} if self.value is NO_VALUE else {"value": copy.deepcopy(self.value)}
        return answer | value | ({"metadata": dict(self.metadata)} if self.metadata else {})

    def typed(self, kind: type) -> Any:
        """The value for a default of this type; None if it does not fit."""
        value, found = self.value, type(self.value)
        if found is dict or found is list:
            return None if issubclass(kind, int | float | str) else copy.deepcopy(value)
        if found is kind or kind is type(None):
            return value
        if kind is float and found is int:
            return float(value)
        return int(value) if kind is int and found is float and value.is_integer() else None
