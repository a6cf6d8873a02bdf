"""The parts of a transaction, and its result."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, Self

from ..errors import InvalidArgument
from .entry import Entry, Text
from .gateway import Range, encode, first_entry, put_message, revision_of
from .lease import Lease, id_of
from .ranges import Count, GetRange, RangeResult, range_message, range_result

Operator = Literal["==", "!=", "<", ">"]

_RESULTS = {"==": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER"}


class Compare:
    """A condition on a field of a key's `Entry`. The numbers of an absent key are zero, and no condition on its value holds."""

    def __init__(self, key: Text, operator: Operator, operand: dict[str, str]) -> None:
        """Use the class methods."""
        if operator not in _RESULTS:
            raise InvalidArgument(f"the operator of a comparison is one of {', '.join(_RESULTS)}")
        self._message = Range.of_key(key).message() | {"result": _RESULTS[operator]} | operand

    @classmethod
    def value(cls, key: Text, operator: Operator, value: Text) -> Self:
        """Compares the value, byte by byte."""
        return cls(key, operator, {"target": "VALUE", "value": encode(value)})

    @classmethod
    def revision(cls, key: Text, operator: Operator, revision: int) -> Self:
        """Compares the revision of the last change."""
        return cls(key, operator, {"target": "MOD", "mod_revision": str(revision)})

    @classmethod
    def create_revision(cls, key: Text, operator: Operator, revision: int) -> Self:
        """Compares the revision at which the key was created."""
        return cls(key, operator, {"target": "CREATE", "create_revision": str(revision)})

    @classmethod
    def version(cls, key: Text, operator: Operator, version: int) -> Self:
        """Compares the number of writes since the key was created."""
        return cls(key, operator, {"target": "VERSION", "version": str(version)})


@dataclass(frozen=True)
class Put:
    """Writes a key. With a lease, the key ends with it."""

    key: Text
    value: Text = field(repr=False)
    lease: Lease | int = 0


@dataclass(frozen=True)
class Delete:
    """Deletes a key, or all keys with a prefix."""

    key: Text
    prefix: bool = False


@dataclass(frozen=True)
class DeleteRange:
    """Deletes the keys from ``start`` to before ``end``."""

    start: Text
    end: Text


@dataclass(frozen=True)
class Get:
    """Reads a key, as the earlier operations have left it."""

    key: Text


Operation = Put | Delete | DeleteRange | Get | GetRange | Count


@dataclass(frozen=True)
class TransactionResult:
    """The result of `Keys.transaction`. It is true if all conditions held."""

    succeeded: bool
    revision: int
    """The revision of the writes; without writes, that of the reads."""
    entries: tuple[Entry | None, ...]
    """One for each `Get` that has run; None for an absent key."""
    deleted: int
    """The number of deleted keys."""
    ranges: tuple[RangeResult, ...] = ()
    """One for each `GetRange` and `Count` that has run."""

    def __bool__(self) -> bool:
        return self.succeeded


def request_of(when: Iterable[Compare], then: Iterable[Operation], otherwise: Iterable[Operation]) -> dict[str, Any]:
    return {
        "compare": [compare._message for compare in when],
        "success": [_message_of(operation) for operation in then],
        "failure": [_message_of(operation) for operation in otherwise],
    }


def _message_of(operation: Operation) -> dict[str, Any]:
    match operation:
        case Put(key, value, lease):
            return {"request_put": put_message(key, value, id_of(lease))}
        case Delete(key, prefix):
            return {"request_delete_range": (Range.to_delete(key) if prefix else Range.of_key(key)).message()}
        case Get(key):
            return {"request_range": Range.of_key(key).message()}
        case DeleteRange(start, end):
            return {"request_delete_range": Range.between(start, end).message()}
        case GetRange() | Count():
            return {"request_range": range_message(operation)}
    raise TypeError(
        f"an operation is a Put, Delete, DeleteRange, Get, GetRange or Count, not {type(operation).__name__}"
    )


def result_of(answer: dict[str, Any], then: Sequence[Operation], otherwise: Sequence[Operation]) -> TransactionResult:
    has_succeeded, revision = bool(answer.get("succeeded")), revision_of(answer)
    entries, ranges, deleted = [], [], 0
    for operation, response in zip(then if has_succeeded else otherwise, answer.get("responses", ()), strict=False):
        if isinstance(operation, Get):
            entries.append(first_entry(response["response_range"]))
        elif isinstance(operation, GetRange | Count):
            ranges.append(range_result(response["response_range"], operation.revision or revision))
        deleted += int(response.get("response_delete_range", {}).get("deleted", 0))
    return TransactionResult(has_succeeded, revision, tuple(entries), deleted, tuple(ranges))
