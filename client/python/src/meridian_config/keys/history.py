"""The versions of a key."""

import base64
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Self

from ..steps import Steps, complete, complete_async
from .entry import Entry
from .gateway import Gateway, Range


@dataclass(frozen=True, slots=True)
class KeyVersion:
    """A write or a deletion of a key."""

    revision: int
    entry: Entry | None
    """None for a deletion."""
    time: datetime | None
    """None if it is not recorded."""
    author: str | None
    """Such as ``user:ann``; None if it is not recorded, or the caller lacks ``read_meta`` on the key."""

    @property
    def is_deleted(self) -> bool:
        return self.entry is None


class KeyHistory:
    """The versions of a key, the newest first, for ``for`` and ``async for``. Further pages are read when they are needed."""

    def __init__(self, gateway: Gateway, key: Range) -> None:
        """Use `Keys.history`."""
        self._gateway = gateway
        self._key = key
        self.compacted_revision = 0
        """Versions that were replaced up to this revision are gone; zero if the tenant was never compacted."""
        self._first: tuple[list[KeyVersion], int] = ([], 0)

    def _begin(self) -> Steps[Self]:
        self._first = yield from self._page(0)
        return self

    def __iter__(self) -> Iterator[KeyVersion]:
        versions, before = self._first
        yield from versions
        while before:
            versions, before = complete(self._page(before))
            yield from versions

    async def __aiter__(self) -> AsyncIterator[KeyVersion]:
        versions, before = self._first
        while True:
            for version in versions:
                yield version
            if not before:
                return
            versions, before = await complete_async(self._page(before))

    def _page(self, before: int) -> Steps[tuple[list[KeyVersion], int]]:
        """The versions before a revision, and where the next page begins."""
        page = yield from self._gateway.history(self._key, before)
        self.compacted_revision = int(page.get("compacted_revision", 0))
        return [self._version(fields) for fields in page.get("versions", ())], int(page.get("next", 0))

    def _version(self, fields: dict[str, Any]) -> KeyVersion:
        revision, created, version, unix_ms = (
            int(fields.get(name, 0)) for name in ("revision", "create_revision", "version", "written_unix_ms")
        )
        value, lease = base64.b64decode(fields.get("value", "")), int(fields.get("lease") or "0", 16)
        entry = None if fields.get("deleted") else Entry(self._key.key, value, revision, created, version, lease)
        time = datetime.fromtimestamp(unix_ms / 1_000, UTC) if unix_ms else None
        return KeyVersion(revision, entry, time, fields.get("author") or None)
