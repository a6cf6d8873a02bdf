"""Live maps whose subscribers are slow, and their limits."""

import asyncio
import logging
import random
import unittest
from unittest.mock import patch

import meridian_config as meridian
from meridian_config.keys.gateway import Range


class LiveMaps(unittest.TestCase):
    def setUp(self) -> None:
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)
        self.client = meridian.FakeClient(keys={"a/0": "first", "b": "outside"})

    def test_a_slow_subscriber_gets_the_differences_from_what_it_has_seen(self) -> None:
        keys, chance = self.client.kv, random.Random(1)
        live = keys.watch_prefix("a/")
        seen: dict[bytes, meridian.Entry] = {}
        reasons = set()

        async def follow() -> None:
            changes = live.changes()
            for _ in range(200):
                batch = await anext(changes)
                reasons.add(batch.reason)
                for event in batch.events:
                    self.assertEqual(seen.pop(event.key, None), event.previous)
                    seen.update({event.key: event.entry} if event.entry else {})
                if batch.revision == live.status().revision:
                    self.assertEqual(seen, dict(live.snapshot()))
                for _ in range(chance.randrange(3)):
                    keys.delete(f"a/{chance.randrange(5)}")
                keys.put(f"a/{chance.randrange(5)}", "later")

        with patch("meridian_config.keys.map._EVENTS_MAX", 10):
            asyncio.run(follow())
        self.assertEqual(reasons, {"initial", "", "overflow"})

    def test_a_snapshot_never_changes(self) -> None:
        live = self.client.kv.watch_prefix("a/")
        before = live.snapshot()
        self.assertIs(live.snapshot(), before)
        revision = self.client.kv.put("a/0", "confidential")
        self.assertEqual((before["a/0"].text(), live.snapshot().revision), ("first", revision))
        self.assertNotIn("confidential", f"{live} {live.snapshot()} {live.get('a/0')}")

    def test_a_later_callback_can_begin_with_the_content(self) -> None:
        live = self.client.kv.watch_prefix("a/")
        batches: list[meridian.Batch] = []
        stop = live.on_change(batches.append, initial=True)
        self.client.kv.delete("a/0")
        stop()
        self.client.kv.put("a/0", "again")
        found = [(batch.reset, event.type) for batch in batches for event in batch.events]
        self.assertEqual(found, [(True, "put"), (False, "delete")])

    def test_a_registration_waits_for_another_owner_and_survives_its_replacement(self) -> None:
        keys = self.client.kv
        with keys.lease(5) as other:
            keys.put("a/1", "other", other)
            first = keys.register("a/1", "first")
            self.assertEqual(first.state, "taken")
        self.assertEqual(first.state, "registered")
        with keys.register("a/1", "second"):
            first.close()
            keys.delete("a/1")
            self.assertEqual([entry.text() for entry in keys.list("a/1")], ["second"])
        self.assertIsNone(keys.get("a/1"))

    def test_the_size_is_limited(self) -> None:
        with self.assertRaisesRegex(meridian.MeridianError, "max_keys"):
            self.client.kv.watch_prefix("", max_keys=1)

    def test_prefixes(self) -> None:
        ends = {b"a": b"b", b"a\xff": b"b", b"\xff": b"\0", b"": b"\0"}
        self.assertEqual({prefix: Range.of_prefix(prefix).end for prefix in ends}, ends)
        self.assertRaises(meridian.InvalidArgument, self.client.kv.delete_prefix, "")
        self.assertRaises(meridian.InvalidArgument, self.client.kv.get, "")
