"""Versions, transactions and locks with a `FakeClient`, and their forms for asyncio. Conformance has them with real members."""

import asyncio
import logging
import unittest

from scripted import eventually

import meridian_config as meridian
from meridian_config import Compare, Delete, Get, Put


class Versions(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)
        self.kv = meridian.FakeClient(keys={"a/1": "first"}).kv

    async def test_a_transaction_is_one_revision_for_reads_history_and_watches(self) -> None:
        before = self.kv.current_revision("a/")
        result = await self.kv.transaction_async(
            when=[Compare.value("a/1", "==", "first"), Compare.version("a/2", "<", 1)],
            then=[Delete("a/1"), Put("a/2", "second"), Get("a/1")],
        )
        self.assertEqual(result, meridian.TransactionResult(True, before + 1, (None,), 1))
        self.assertEqual([entry.name async for entry in self.kv.list_async("a/", revision=before)], ["a/1"])
        self.assertEqual([one.is_deleted async for one in await self.kv.history_async("a/1")], [True, False])
        self.assertRaises(meridian.RevisionError, self.kv.get, "a/1", revision=before + 2)

        async with self.kv.watch_prefix_after("a/", before) as watch:
            self.assertEqual([event.type for event in (await anext(watch)).events], ["delete", "put"])
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(anext(watch), 0.01)
            waiting = asyncio.ensure_future(anext(watch))
            revision = await self.kv.put_async("a/3", "third")
            self.assertEqual((await waiting).revision, revision)
        self.assertEqual([batch async for batch in watch], [])

    async def test_a_cancelled_contender_leaves_the_queue(self) -> None:
        async def queued(count: int) -> None:
            async with asyncio.timeout(10):
                while len(list(self.kv.list("lock/"))) != count:
                    await asyncio.sleep(0.001)

        async with await self.kv.lock_async("lock") as first:
            self.assertIsNone(await self.kv.try_lock_async("lock"))
            cancelled = asyncio.create_task(self.kv.lock_async("lock"))
            await queued(2)
            cancelled.cancel()
            await queued(1)
            waiting = asyncio.create_task(self.kv.lock_async("lock"))
            await queued(2)

        with await waiting as second:
            self.assertGreater(second.token, first.token)
            self.assertEqual([bool(self.kv.transaction(when=[one.held])) for one in (first, second)], [False, True])

    def test_a_lock_that_is_lost_for_lack_of_renewals_leaves_the_queue(self) -> None:
        lock = self.kv.lock("lock")
        lock._expires = 0
        self.assertTrue(lock.is_lost)
        eventually(lambda: not list(self.kv.list("lock/")))

    def test_invalid_arguments_are_not_sent(self) -> None:
        self.assertRaises(meridian.InvalidArgument, self.kv.get, "a/1", revision=0)
        self.assertRaises(meridian.InvalidArgument, self.kv.watch_after, "a/1", "7")
        self.assertRaises(meridian.InvalidArgument, self.kv.transaction, then=[Delete("", prefix=True)])
        self.assertRaises(meridian.InvalidArgument, Compare.version, "a/1", ">=", 1)
        self.assertRaises(meridian.InvalidArgument, self.kv.lock, "")
