"""The definitions of the flags of an application, as a member has compiled them for flagd."""

import json
import logging
from collections.abc import Callable
from functools import partial
from typing import Any

from ..errors import InvalidDocument, MeridianError
from .context import Context
from .logic import Rules
from .mistakes import Mistakes
from .result import NO_VALUE, Result
from .usage import Usage

log = logging.getLogger("meridian")

# Returns None if only a member can evaluate the flag for this context.
Evaluate = Callable[[Context], Result | None]


def _ask_member(_: Context) -> None:
    """For flags that are never evaluated in the program."""


class Definitions:
    """One version of the definitions. Each flag is prepared at its first evaluation."""

    def __init__(self, text: str, usage: Usage, mistakes: Mistakes) -> None:
        fields = json.loads(text)
        # Members and agents of version 0.1 send the document as it was written.
        self.is_plain = not isinstance(fields, dict) or "flagd" not in fields
        fields = {"flagd": {}} if self.is_plain else fields
        if fields["flagd"] is None:
            raise InvalidDocument.at(
                tuple(str(fields.get("invalid", "")).split("/")[1:]), "the definitions are invalid"
            )
        self._flags: dict[str, Any] = fields["flagd"].get("flags", {}) | fields.get("extended", {})
        # Earlier members do not take the key 42 for "42" in all rules.
        self.has_numeric_keys = "extended" in fields
        self._evaluators = fields["flagd"].get("$evaluators", {})
        self._metadata = fields["flagd"].get("metadata", {})
        self._needs: dict[str, Any] = fields.get("needs", {})
        self._remote = frozenset(fields.get("remote", ())) - self._flags.keys()
        # For flagd, a disabled flag with an `off` variant is a constant.
        self._disabled = frozenset(fields.get("disabled", ()))
        self._usage = usage
        self._mistakes = mistakes
        self._prepared: dict[str, Evaluate] = {}

    def evaluate(self, name: str, context: Context) -> Result | None:
        """None if a member has to be asked."""
        evaluate = self._prepared.get(name)
        if evaluate is None:
            if name not in self._flags and name not in self._remote:
                return None if self.is_plain else not_found(name)
            evaluate = self._prepared[name] = self._prepare(name)
        return evaluate(context)

    def names(self) -> list[str]:
        return sorted(self._flags.keys() | self._remote)

    def attributes(self, name: str) -> list[str] | None:
        """The attributes on which the result of a flag depends, if they are known."""
        return None if name in self._remote else self._needs.get(name, {}).get("attributes")

    def changed_since(self, before: "Definitions") -> list[str]:
        """The flags whose results may differ."""
        names = self._flags.keys() | before._flags.keys()
        if (self._evaluators, self._metadata) == (before._evaluators, before._metadata):
            names = {name for name in names if self._flags.get(name) != before._flags.get(name)}
        return sorted(names | self._remote | before._remote | (self._disabled ^ before._disabled))

    def _prepare(self, name: str) -> Evaluate:
        if name in self._remote:
            return _ask_member
        flag = self._flags[name]
        targeting, default = flag.get("targeting"), flag.get("defaultVariant")
        if flag.get("state") == "DISABLED":
            constant = self._result(name, None, "DISABLED")
        elif name in self._disabled:
            constant = self._result(name, default, "DISABLED")
        elif not targeting:
            constant = self._result(name, default, "STATIC" if default else "DEFAULT")
        elif len(parts := targeting.get("if", ())) == 2 and parts[0] is True and isinstance(parts[1], str):
            # A rule for everybody, as at the end of a release.
            constant = self._result(name, parts[1], "TARGETING_MATCH")
        else:
            return self._with_rules(name)
        return lambda _: constant

    def _with_rules(self, name: str) -> Evaluate:
        flag = self._flags[name]
        try:
            variant_of = Rules(flag["targeting"], self._evaluators, partial(self._mistakes.warn, name)).variant
        except Exception as error:
            # For example an operator of a newer member.
            log.debug("flag %s is evaluated by a member: preparing it raised %s", name, type(error).__name__)
            return _ask_member
        results = {variant: self._result(name, variant, "TARGETING_MATCH") for variant in flag["variants"]}
        results[None] = self._result(name, flag.get("defaultVariant"), "DEFAULT")

        def evaluate(context: Context) -> Result | None:
            try:
                return results[variant_of(context)]
            except Exception:
                # An unusual context.
                return None

        return evaluate

    def _result(self, name: str, variant: str | None, reason: str) -> Result:
        flag = self._flags[name]
        value = flag["variants"][variant] if variant else NO_VALUE
        if type(value) is int and any(isinstance(one, float) for one in flag["variants"].values()):
            value = float(value)
        metadata = self._metadata | flag.get("metadata", {})
        return Result(value, variant or "", reason, metadata, count=self._usage.counter(name, variant or ""))


def not_found(name: str, cause: MeridianError | None = None) -> Result:
    """``cause`` says why there are no flags at all, for example because the environment is misspelt."""
    return Result(error="FLAG_NOT_FOUND", details=f"there is no flag {name!r}" + (f": {cause}" if cause else ""))
