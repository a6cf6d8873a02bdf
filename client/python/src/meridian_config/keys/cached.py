"""The last keys of a live map on disk, in a file of the same kind as that of a document."""

import json
import logging
from typing import TYPE_CHECKING

from .. import cache
from ..cache_owner import OwnFile
from .entry import Entry
from .gateway import Range, encode, entry_of, message_of
from .map import KeyMap

if TYPE_CHECKING:
    from ..session import Session

log = logging.getLogger("meridian")

# In place of an application. No application can have this name.
_KEYS = "$keys"
# Each write has all keys, so changes wait for each other.
_DELAY_SECONDS = 1.0


class CachedKeys:
    """The cache file of a map."""

    def __init__(self, session: "Session", folder: str, keys: Range, content: KeyMap) -> None:
        self._file = OwnFile(session.members.tenancy, folder, [_KEYS, encode(keys.key), encode(keys.end), ""])
        self._session = session
        self._map = content

    def read(self) -> tuple[dict[bytes, Entry], int] | None:
        """The entries and their revision, if the file can be used."""
        try:
            if (stored := self._file.read()) is None:
                return None
            if stored.cluster and self._session.members.cluster_id not in (0, stored.cluster):
                raise cache.CacheError("the cached keys belong to another cluster")
            return {entry.key: entry for entry in map(entry_of, json.loads(stored.text)["kvs"])}, stored.revision
        except cache.CacheError as error:
            self._map.cache_trouble = str(error)
        except ValueError, KeyError, TypeError:
            self._map.cache_trouble = "the file has no keys"
        log.warning("%s: the cached keys are not used: %s", self._map.name, self._map.cache_trouble)
        return None

    def keep(self, *, at_once: bool = False) -> None:
        """Writes the keys soon, and at the latest when the client is closed."""
        self._session.disk.submit(self, self._write, 0.0 if at_once else _DELAY_SECONDS)

    def _write(self) -> None:
        snapshot = self._map.snapshot()
        text = json.dumps({"kvs": [message_of(entry) for entry in snapshot.values()]})
        stored = cache.Entry(text, snapshot.revision, snapshot.revision, self._session.members.cluster_id)
        try:
            self._file.write(stored, has_secrets=False)
            self._map.cache_trouble = None
        except cache.CacheError as error:
            if self._map.cache_trouble is None:
                log.warning("%s: the keys are not cached: %s", self._map.name, error)
            self._map.cache_trouble = str(error)
