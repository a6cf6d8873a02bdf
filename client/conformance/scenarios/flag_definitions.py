"""The flags of scenarios, and their evaluation by an adapter."""

from typing import Any

from adapter import Adapter
from cluster import Store
from scenario import Run

PRO = {"targetingKey": "ann", "plan": "pro"}
SWITCH = {"variants": {"on": True, "off": False}, "default": "off", "off": "off"}
_FOR_PRO = SWITCH | {"rules": [{"name": "pro", "if": {"attribute": "plan", "equals": "pro"}, "serve": "on"}]}


def define(run: Run, store: Store, is_killed: bool = False) -> None:
    """Writes ``constant`` (on), ``basket`` (on for `PRO`), and ``risky``, which is the same until it is killed."""
    flags = {"constant": SWITCH | {"default": "on"}, "basket": _FOR_PRO, "risky": _FOR_PRO | {"killed": is_killed}}
    store.put(f"{run.application}/flags", {"flags": flags})


def store_keys(run: Run, store: Store, *users: str) -> None:
    """Gives the flag ``vip`` to these users, by a segment with stored keys."""
    file = run.scratch / "keys.txt"
    file.write_text("".join(f"{user}\n" for user in users))
    store.run("flag", "segment", "import", run.application, "vips", "--file", str(file))
    vip = SWITCH | {"rules": [{"name": "vips", "if": {"segment": "vips"}, "serve": "on"}]}
    store.put(f"{run.application}/flags", {"flags": {"vip": vip}}, "environment/prod")


class Flags:
    """The flags of the scenario's application in prod, as a program sees them."""

    def __init__(self, run: Run, adapter: Adapter, **fields: Any) -> None:
        self.adapter = adapter
        self.document = f"{run.application}/flags"
        self._fields = {"application": run.application, "environment": "prod"} | fields

    def evaluate(self, name: str, default: bool | str, context: dict[str, Any] | None = None) -> dict[str, Any]:
        return self.adapter.do("flag", **self._fields, **case(name, default, context or {}))

    def result(self, name: str, default: bool, context: dict[str, Any] | None = None) -> tuple[Any, Any, Any]:
        """The value, the reason and the error."""
        answer = self.evaluate(name, default, context)
        return answer["value"], answer["reason"], answer["error"]

    def evaluate_all(self, cases: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return list(self.adapter.do("flags", cases=cases, **self._fields)["results"])

    def values(self, contexts: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """All flags for each context."""
        return list(self.adapter.do("all_flags", contexts=contexts, **self._fields)["results"])

    def usual_seconds(self, name: str, context: dict[str, Any]) -> float:
        """The median time of an evaluation."""
        return float(sorted(self.evaluate(name, False, context)["seconds"] for _ in range(9))[4])


def case(name: str, default: bool | str, context: dict[str, Any]) -> dict[str, Any]:
    kind = "boolean" if isinstance(default, bool) else "string"
    return {"name": name, "type": kind, "default": default, "context": context}
