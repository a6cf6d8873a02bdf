"""Large documents, whose changes arrive as differences."""

from base64 import b64encode

from adapter import ensure, eventually, expect
from scenario import Run, scenario
from scenarios.flag_definitions import SWITCH, Flags

# Positions count bytes, which these characters have in different numbers.
_COUNTRIES = [f"Österreich € 🙂 {number}" for number in range(400)]
# Includes heartbeats and the answers to reports.
_CHANGE_BYTES_MAX = 5_000


@scenario(106, title="differences", seconds=3)
def differences(run: Run) -> None:
    store, relay = run.open_store({"max_items": 1, "countries": _COUNTRIES}), run.relay()
    adapter = run.adapter(relay.url)
    adapter.open(run.limits)

    def change(country: str) -> int:
        value = {"max_items": 1, "countries": [*_COUNTRIES[:200], country, *_COUNTRIES[200:]]}
        relay.answers = bytearray()
        store.put(run.limits, value)
        adapter.wait_for("changed", 5.0, value=value)
        return len(relay.answers)

    # The stream may begin after the first change. The next ones differ within a character.
    change("ä")
    for country in "öü":
        ensure(change(country) < _CHANGE_BYTES_MAX, "a change is sent as a difference")

    # The new bytes are Base64 in events, and plain in gRPC.
    for sent, damaged in [(b64encode(b"XXXXXX"), b64encode(b"ZZZZZZ")), (b"\x06YYYYYY", b"\x06ZZZZZZ")]:
        relay.replaced = (sent, damaged)
        change("YYYYYY" if b"YYY" in sent else "XXXXXX")
    ensure("ZZZ" not in str(adapter.find("changed")), "a damaged difference is not used")
    ensure(change("a") > _CHANGE_BYTES_MAX, "whole documents follow a damaged difference")


@scenario(107, title="differences of flags", seconds=3)
def differences_of_flags(run: Run) -> None:
    store, relay = run.open_store({"max_items": 1}), run.relay()
    adapter = run.adapter(relay.url)
    flags = Flags(run, adapter)
    store.put(flags.document, {"flags": {f"f{number}": SWITCH for number in range(300)}})
    expect(flags.evaluate("f1", True)["value"], False, "flag")

    def switch(name: str) -> int:
        relay.answers = bytearray()
        store.put(flags.document, {"flags": {name: {"default": "on"}}}, "environment/prod")
        eventually(5.0, "the flag changes", lambda: flags.evaluate(name, False)["value"])
        return len(relay.answers)

    switch("f1")
    ensure(switch("f200") < _CHANGE_BYTES_MAX, "a switch is sent as a difference")

    # Another document needs a new stream, which continues with the flags that the program has.
    adapter.open(run.limits)
    store.put(run.limits, {"max_items": 2})
    adapter.wait_for("changed", 5.0)
    ensure(switch("f99") < _CHANGE_BYTES_MAX, "a new stream continues with differences")
