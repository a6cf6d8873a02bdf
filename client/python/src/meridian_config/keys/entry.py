"""Keys with their values, and changes of them. Values are never printed."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Literal

Text = str | bytes


def to_bytes(text: Text) -> bytes:
    """Texts are UTF-8."""
    if isinstance(text, str):
        return text.encode()
    if not isinstance(text, bytes | bytearray | memoryview):
        raise TypeError(f"keys and values are str or bytes, not {type(text).__name__}")
    return bytes(text)


@dataclass(frozen=True, slots=True)
class Entry:
    """A key with its value."""

    key: bytes
    value: bytes = field(repr=False)
    revision: int
    """The revision of the last change."""
    create_revision: int
    version: int
    """The number of writes since the key was created."""
    lease: int
    """The id of the lease with which the key ends; zero if there is none."""

    @property
    def name(self) -> str:
        """The key as text. Bytes that are not UTF-8 appear as escapes, so pass `key` to other calls."""
        return self.key.decode(errors="backslashreplace")

    def text(self) -> str:
        """The value as text."""
        return self.value.decode()

    def json(self) -> Any:
        """The value, parsed as JSON."""
        return json.loads(self.value)


@dataclass(frozen=True)
class Swap:
    """The result of `Keys.compare_and_swap`. It is true if the value was written."""

    swapped: bool
    entry: Entry | None
    """The key after the call; None if it does not exist."""

    def __bool__(self) -> bool:
        return self.swapped


@dataclass(frozen=True, slots=True)
class KeyEvent:
    """A change of one key."""

    key: bytes
    revision: int
    entry: Entry | None
    """The new entry; None after a deletion."""
    previous: Entry | None
    """The entry that it replaces; None if the key is new. A watch from a revision needs ``previous=True`` for it."""

    @property
    def type(self) -> Literal["put", "delete"]:
        return "delete" if self.entry is None else "put"

    @property
    def name(self) -> str:
        """The key as text. Bytes that are not UTF-8 appear as escapes, so pass `key` to other calls."""
        return self.key.decode(errors="backslashreplace")

    @property
    def value(self) -> bytes | None:
        """The new value; None after a deletion."""
        return None if self.entry is None else self.entry.value


class ResetReason(StrEnum):
    """Why a batch of a live map has differences instead of single changes. All SDKs use these names."""

    INITIAL = "initial"
    CACHE = "cache"
    COMPACTED = "compaction"
    RESTORED = "restore"
    OVERFLOW = "overflow"
    TOO_MANY_KEYS = "size"
    FORK = "fork"


@dataclass(frozen=True)
class Batch:
    """The changes of one revision.

    With ``reset``, single changes were skipped, and the events are the differences from what the earlier batches have said. ``reason``
    is then a `ResetReason`.
    """

    revision: int
    events: tuple[KeyEvent, ...]
    reset: bool = False
    reason: str = ""


class Snapshot(Mapping[bytes, Entry]):
    """The keys of a live map at one revision, in their order. It never changes, and also finds keys that are given as text."""

    def __init__(self, entries: dict[bytes, Entry], revision: int) -> None:
        self._entries = entries
        self._order: list[bytes] | None = None
        self.revision = revision

    def __getitem__(self, key: Text) -> Entry:
        return self._entries[key.encode() if isinstance(key, str) else key]

    def __iter__(self) -> Iterator[bytes]:
        if self._order is None:
            self._order = sorted(self._entries)
        return iter(self._order)

    def __len__(self) -> int:
        return len(self._entries)

    def texts(self) -> dict[str, str]:
        """All keys and values as texts."""
        return {entry.name: entry.text() for entry in self.values()}

    def __repr__(self) -> str:
        return f"<Snapshot of {len(self)} keys at revision {self.revision}>"


def differences(
    before: Mapping[bytes, Entry | None], after: Mapping[bytes, Entry], revision: int
) -> tuple[KeyEvent, ...]:
    """The events for the keys of ``before``, in their order. Deletions have the given revision."""
    pairs = ((key, before[key], after.get(key)) for key in sorted(before))
    return tuple(KeyEvent(key, new.revision if new else revision, new, old) for key, old, new in pairs if old != new)
