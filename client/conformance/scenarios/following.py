"""A program that follows a document, a flag, a secret and keys, for scenarios about its connections."""

import time

from adapter import ensure_fast, eventually, expect
from cluster import Store
from keyspace import Keys
from scenario import Run
from scenarios.flag_definitions import Flags
from scenarios.watches import wait_for_revision, watch


class Follower:
    """Changes all four, and measures how long the program needs to get them."""

    def __init__(self, run: Run, store: Store, endpoints: str) -> None:
        self._run = run
        self._store = store
        self._number = 1
        self._delays: dict[str, float] = {}
        self._keys = Keys(store, run.application)
        self._secret = f"{run.application}/db"
        self.adapter = run.adapter(endpoints)
        self._flags = Flags(run, self.adapter)
        self._write()
        expect(self.adapter.open(run.limits).get("state"), "connected", "state")
        self.adapter.do("open_secret", id="secret", name=f"{self._secret}@prod")
        watch(self.adapter, self._keys)
        expect(self._flag(), "1", "flag")

    def expect_changes(self, limit_seconds: float) -> None:
        """The time counts from this call."""
        began, waiting = time.monotonic(), limit_seconds + 5.0
        self._number += 1
        revision, text = self._write(), str(self._number)
        eventually(waiting, "the flag changes", lambda: self._flag() == text)
        arrivals = {
            "flag": time.monotonic(),
            "document": self.adapter.wait_for("changed", waiting, value={"max_items": self._number, "countries": []})[
                "at"
            ],
            "secret": self.adapter.wait_for("changed", waiting, id="secret", value=text)["at"],
            "key": wait_for_revision(self.adapter, revision, waiting)["at"],
        }
        for kind, at in arrivals.items():
            self._delays[kind] = max(self._delays.get(kind, 0.0), at - began)
            ensure_fast(at - began, limit_seconds, f"the change of a {kind}")

    def note_delays(self) -> None:
        self._run.notes.append(", ".join(f"{kind} {seconds:.1f} s" for kind, seconds in self._delays.items()))

    def _write(self) -> int:
        text = str(self._number)
        self._store.put(self._run.limits, {"max_items": self._number})
        self._store.put(self._flags.document, {"flags": {"number": {"variants": {"only": text}, "default": "only"}}})
        self._store.put_secret(self._secret, text)
        return self._keys.write({"number": text})[0].revision

    def _flag(self) -> object:
        return self._flags.evaluate("number", "none")["value"]
