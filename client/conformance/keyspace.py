"""The keys of a scenario, read and written through etcd's JSON gateway."""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Any, NamedTuple

from cluster import Store


class Event(NamedTuple):
    """A change of a key. A deletion has no value."""

    revision: int
    key: str
    value: str | None


class Keys:
    """The keys below ``FOLDER/``. Methods take names without this prefix, and return complete keys."""

    def __init__(self, store: Store, folder: str) -> None:
        self.prefix = f"{folder}/"
        self._store = store
        self._range = {"key": _encoded(self.prefix), "range_end": _encoded(f"{folder}0")}

    def name(self, key: str) -> str:
        return self.prefix + key

    def write(self, values: Mapping[str, str | None]) -> list[Event]:
        """Writes keys in one revision. None deletes a key, which must exist."""
        changes = sorted((self.name(key), value) for key, value in values.items())
        operations = [
            {"request_delete_range": {"key": _encoded(key)}}
            if value is None
            else {"request_put": {"key": _encoded(key), "value": _encoded(value)}}
            for key, value in changes
        ]
        revision = int(self._store.request("POST", "/v3/kv/txn", {"success": operations})["header"]["revision"])
        return [Event(revision, key, value) for key, value in changes]

    def stored(self, key: str) -> dict[str, Any]:
        """The entry as the gateway has it; empty if there is none."""
        found = self._store.request("POST", "/v3/kv/range", {"key": _encoded(self.name(key))})
        return dict(found.get("kvs", [{}])[0])

    def content(self) -> dict[str, str]:
        found = self._store.request("POST", "/v3/kv/range", self._range).get("kvs", [])
        return {b64decode(one["key"]).decode(): b64decode(one.get("value", "")).decode() for one in found}

    def compact(self, revision: int) -> None:
        self._store.request("POST", "/v3/kv/compaction", {"revision": revision})

    def revoke_lease(self, key: str) -> None:
        """Ends the lease of a key."""
        self._store.request("POST", "/v3/lease/revoke", {"ID": self.stored(key)["lease"]})


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()
