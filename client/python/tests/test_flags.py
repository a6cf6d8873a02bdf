"""Flags: contexts of Python's types, the provider's events, and what is sent in the background."""

import asyncio
import logging
import queue
import threading
import types
import uuid
from datetime import date
from decimal import Decimal
from enum import StrEnum
from typing import Any

from openfeature import api
from openfeature.evaluation_context import EvaluationContext
from openfeature.event import EventDetails, ProviderEvent
from openfeature.track import TrackingEventDetails
from scripted import Reply, WithMember, Write, document, eventually, heartbeats, revision

import meridian_config as meridian

_OFREP = "/flags/checkout/prod/ofrep/v1"


class Plan(StrEnum):
    PRO = "pro"


def switch(condition: Any) -> dict[str, Any]:
    return {
        "variants": {"on": True, "off": False},
        "defaultVariant": "off",
        "targeting": {"if": [condition, "on", None]},
    }


_FLAGS = {
    "equal": switch({"$ref": "known"}),
    "true": switch({"===": [{"var": "value"}, True]}),
    "adult": switch({">=": [{"var": "value"}, 18]}),
    "group": switch({"in": ["qa", {"var": "value"}]}),
    "key": switch({"===": [{"var": "targetingKey"}, "42"]}),
    "newer": switch({"matches": [{"var": "value"}, "a+"]}),
    "killed": {"variants": {"off": False}, "defaultVariant": "off"},
    "page": {"variants": {"a": {"rows": [1]}}, "defaultVariant": "a", "metadata": {"owner": "ann"}},
}
_DEFINITIONS = {
    "flagd": {
        "flags": _FLAGS,
        "$evaluators": {"known": {"in": [{"var": "value"}, [str(uuid.UUID(int=7)), "2030-01-31", "pro"]]}},
    },
    "needs": {name: {"attributes": ["value"]} for name in _FLAGS},
    "remote": ["stored"],
    "disabled": ["killed"],
}


class Flags(WithMember):
    def setUp(self) -> None:
        super().setUp()

        def stream(_: int, __: str, write: Write) -> None:
            write(document(2, document="flags", content=_DEFINITIONS) + revision(2))
            heartbeats(write)

        self.server, self.meridian = self.client(stream)
        self.checkout = self.meridian.config("checkout", environment="prod")
        self.addCleanup(api.clear_providers)

    def test_attributes_of_the_usual_types(self) -> None:
        cases: dict[str, list[tuple[object, bool]]] = {
            "equal": [(uuid.UUID(int=7), True), (date(2030, 1, 31), True), (Plan.PRO, True), (["pro"], False)],
            "true": [(True, True), (1, False), (True, True)],
            "adult": [(Decimal(18), True), (17.5, False), ([18], False), (float("nan"), False)],
            "group": [({"qa"}, True), (("qa", 1), True), ({"qa": 1}, False)],
        }
        for name, values in cases.items():
            for value, expected in values:
                with self.subTest(name=name, value=value):
                    self.assertIs(self.checkout.flag(name, not expected, {"value": value}), expected)
        self.assertTrue(self.checkout.flag("key", False, {"targetingKey": 42}))
        self.assertFalse([path for path in self.server.paths if "ofrep" in path])

    def test_an_unusable_context_logs_one_warning_without_values(self) -> None:
        logging.disable(logging.NOTSET)
        cycle: dict[str, Any] = {"name": "private"}
        cycle["self"] = cycle
        contexts = {"stored": cycle, "true": "private", "equal": {"value": object()}, "adult": {"value": -(2**60)}}
        for name, context in contexts.items():
            with self.subTest(name), self.assertLogs("meridian", "WARNING") as logs:
                self.assertEqual([self.checkout.flag(name, False, context) for _ in range(2)], [False, False])
                [line] = logs.output
                self.assertIn(f"flag {name}", line)
                self.assertNotIn("private", line)

    def test_a_record_loses_only_the_fields_that_refer_back_to_it(self) -> None:
        user = types.SimpleNamespace(plan="pro")
        user.team = types.SimpleNamespace(owner=user, members=[user])
        self.server.replies[f"{_OFREP}/evaluate/flags/stored"] = lambda sent: Reply(
            200, {"value": sent["context"], "reason": "SPLIT"}
        )
        self.assertEqual(self.checkout.evaluate_flag("stored", {"user": user})["value"], {"user": {"plan": "pro"}})

    def test_warnings_are_limited(self) -> None:
        logging.disable(logging.NOTSET)
        with self.assertLogs("meridian", "WARNING") as logs:
            for number in range(300):
                self.checkout.evaluate_flag(f"unknown-{number}", {})
        self.assertEqual(len(logs.output), 100)

    def test_an_unknown_operator_is_left_to_a_member(self) -> None:
        self.server.replies[f"{_OFREP}/evaluate/flags/newer"] = lambda _: Reply(200, {"value": True, "reason": "SPLIT"})
        self.assertTrue(self.checkout.flag("newer", False, {"value": "a"}))

    def test_a_result_names_the_kill_switch_and_stale_definitions(self) -> None:
        self.assertEqual(self.checkout.evaluate_flag("killed", {})["reason"], "DISABLED")
        client = meridian.FakeClient(flags={"basket": True})
        checkout = client.config("checkout")
        self.assertNotIn("stale", checkout.evaluate_flag("basket", {}))
        client.fail_with(meridian.Unavailable("away", code="UNAVAILABLE"))
        self.assertTrue(checkout.evaluate_flag("basket", {})["stale"])

    def test_a_caller_cannot_change_a_variant(self) -> None:
        self.checkout.evaluate_flag("page", {})["value"]["rows"].append(2)
        self.checkout.flag("page", {"rows": [0]})["rows"].append(3)
        expected = {
            "key": "page",
            "value": {"rows": [1]},
            "variant": "a",
            "reason": "STATIC",
            "metadata": {"owner": "ann"},
        }
        self.assertEqual(self.checkout.evaluate_flag("page", {}), expected)

    def test_an_awaited_evaluation_lets_the_loop_run_and_a_late_answer_is_kept(self) -> None:
        values: queue.Queue[bool] = queue.Queue()
        path = f"{_OFREP}/evaluate/flags/stored"
        self.server.replies[path] = lambda _: Reply(200, {"value": values.get(timeout=10), "reason": "SPLIT"})
        api.set_provider_and_wait(self.checkout.openfeature_provider())

        async def evaluate() -> tuple[bool, object]:
            context = EvaluationContext("ann", {"since": date(2030, 1, 31)})  # type: ignore[dict-item]
            details = await api.get_client().get_boolean_details_async("stored", False, context)
            return details.value, details.reason

        async def run() -> None:
            asyncio.get_running_loop().call_later(0.05, values.put, True)
            self.assertEqual(await evaluate(), (True, "SPLIT"))
            self.assertEqual(await evaluate(), (True, "STALE"))
            values.put(False)
            while await evaluate() != (False, "STALE"):
                await asyncio.sleep(0.01)
            values.put(False)

        asyncio.run(asyncio.wait_for(run(), 10))

    def test_usage_survives_a_failed_report_and_events_are_sent_at_the_end(self) -> None:
        bodies: list[Any] = []

        def receive(body: Any) -> Reply:
            bodies.append(body)
            return Reply(503, {"code": "NO_LEADER"}) if len(bodies) == 1 else Reply(200, {})

        self.server.replies |= dict.fromkeys(("/v1/applications/checkout/flag-usage", f"{_OFREP}/track"), receive)
        api.set_provider_and_wait(self.checkout.openfeature_provider())
        for _ in range(3):
            self.checkout.flag("true", False, {"value": True})
            self.checkout._flags()._usage.send(10)
        self.checkout.expose("true", {"targetingKey": 7})
        api.get_client().track("purchase", EvaluationContext("7"), TrackingEventDetails(49.9))
        self.meridian.close()
        self.assertEqual([body["flags"][0]["variants"][0]["count"] for body in bodies[1:3]], [2, 1])
        events = [event for body in bodies[3:] for event in body["events"]]
        found = [(one.get("flag") or one["name"], one["context"], one.get("details")) for one in events]
        user = {"targetingKey": "7"}
        self.assertEqual(found, [("true", user, None), ("purchase", user, {"value": 49.9})])

    def test_an_attached_provider_is_initialized_without_waiting_for_a_thread(self) -> None:
        provider = self.checkout.openfeature_provider()
        self.addCleanup(provider.shutdown)
        provider.attach(lambda *_: None)
        threads = set(threading.enumerate())
        provider.initialize(EvaluationContext())
        self.assertEqual(set(threading.enumerate()) - threads, set())

    def test_the_provider_announces_changes_and_outages(self) -> None:
        client = meridian.FakeClient(flags={"basket": True, "other": 1})
        api.set_provider_and_wait(client.config("checkout").openfeature_provider())
        flags = api.get_client()
        changed: list[EventDetails] = []
        is_stale = threading.Event()
        flags.add_handler(ProviderEvent.PROVIDER_CONFIGURATION_CHANGED, changed.append)
        flags.add_handler(ProviderEvent.PROVIDER_STALE, lambda _: is_stale.set())
        client.set_flag("basket", False)
        eventually(lambda: changed)
        self.assertEqual(changed[0].flags_changed, ["basket"])
        client.fail_with(meridian.Unavailable("away", code="UNAVAILABLE"))
        self.assertTrue(is_stale.wait(10))
        self.assertEqual((flags.get_boolean_value("basket", True), flags.get_integer_value("basket", 3)), (False, 3))
        client.fail_with(None)
        self.assertEqual(flags.get_provider_status().value, "READY")
