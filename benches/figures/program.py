"""A program that follows documents of the application `shop`, and changes of them."""

import json
import uuid
from http.client import HTTPConnection

from cluster import Store


class Program:
    def __init__(self, port: int, documents: list[str]) -> None:
        """Returns when the program has all documents."""
        followed = [{"application": "shop", "document": name} for name in documents]
        self._connection = HTTPConnection("127.0.0.1", port, timeout=60)
        headers = {"Content-Type": "application/json"}
        self._connection.request("POST", "/v1/config/watch", json.dumps({"documents": followed}), headers)
        self._events = self._connection.getresponse()
        if self._events.status != 200:
            raise RuntimeError(self._events.read().decode())
        self.wait_for("event: revision")

    def wait_for(self, text: str) -> None:
        if not any(text.encode() in line for line in self._events):
            raise RuntimeError(f"the stream has ended without {text}")


def edit(document: str, text: str) -> object:
    """An edit of one value."""
    layer = {"application": "shop", "document": document}
    return {"set_path": {"layer": layer, "path": "/mark", "value": text}}


def deliver_change(store: Store, document: str, programs: list[Program]) -> None:
    """Changes one value, and waits until the programs have it."""
    text = uuid.uuid4().hex
    store.request("POST", "/v1/changes", {"edits": [edit(document, text)]})
    for program in programs:
        program.wait_for(text)
