"""Keys in memory for `FakeClient`: the requests of etcd's gateway that the client sends, without history."""

import base64
from collections.abc import Callable
from typing import Any

from ..errors import NotFound
from .gateway import Range

Message = dict[str, Any]

# Leases of a test end only when they are closed.
_TTL_SECONDS = 1_000_000


class MemoryKeys:
    """Answers requests, and collects the events for watches."""

    def __init__(self) -> None:
        self.revision = 1
        self.events: list[tuple[bytes, Message]] = []
        self._entries: dict[bytes, Message] = {}
        self._leases: set[str] = set()

    def answer(self, path: str, body: Message) -> Message:
        """``path`` is below ``/v3/``."""
        operations: dict[str, Callable[[Message], Message]] = {
            "kv/range": self._range,
            "kv/put": self._put,
            "kv/deleterange": lambda body: self._delete(self._keys(body)),
            "kv/txn": self._transaction,
            "lease/grant": self._grant,
            "lease/revoke": self._revoke,
            "lease/keepalive": lambda body: {"result": {"TTL": _TTL_SECONDS if body["ID"] in self._leases else 0}},
        }
        return operations[path](body) | {"header": {"revision": self.revision}}

    def _keys(self, body: Message) -> list[bytes]:
        keys = Range(base64.b64decode(body["key"]), base64.b64decode(body.get("range_end", "")))
        return sorted(key for key in self._entries if key in keys)

    def _range(self, body: Message) -> Message:
        """One page has all keys, so that they are of one revision."""
        return {"kvs": [self._entries[key] for key in self._keys(body)]}

    def _put(self, body: Message) -> Message:
        if "lease" in body and body["lease"] not in self._leases:
            raise NotFound("the lease does not exist", code="LEASE_NOT_FOUND", status=404)
        self.revision += 1
        key = base64.b64decode(body["key"])
        before = self._entries.get(key, {"create_revision": self.revision, "version": 0})
        numbers = {"create_revision": before["create_revision"], "version": before["version"] + 1}
        self._entries[key] = body | numbers | {"mod_revision": self.revision}
        self.events.append((key, {"kv": self._entries[key]}))
        return {}

    def _delete(self, keys: list[bytes]) -> Message:
        self.revision += bool(keys)
        for key in keys:
            deleted = {"key": self._entries.pop(key)["key"], "mod_revision": self.revision}
            self.events.append((key, {"type": "DELETE", "kv": deleted}))
        return {"deleted": len(keys)}

    def _transaction(self, body: Message) -> Message:
        has_succeeded = all(map(self._holds, body.get("compare", ())))
        operations = body.get("success" if has_succeeded else "failure", ())
        return {"succeeded": has_succeeded, "responses": [self._operate(operation) for operation in operations]}

    def _holds(self, compare: Message) -> bool:
        field = "lease" if compare["target"] == "LEASE" else "mod_revision"
        return int(self._entries.get(base64.b64decode(compare["key"]), {}).get(field, 0)) == int(compare[field])

    def _operate(self, operation: Message) -> Message:
        [(name, body)] = operation.items()
        kind = name.removeprefix("request_")
        return {f"response_{kind}": self.answer(f"kv/{kind.replace('_', '')}", body)}

    def _grant(self, body: Message) -> Message:
        self._leases.add(body["ID"])
        return {"TTL": _TTL_SECONDS}

    def _revoke(self, body: Message) -> Message:
        self._leases.discard(body["ID"])
        return self._delete([key for key, entry in self._entries.items() if entry.get("lease") == body["ID"]])
