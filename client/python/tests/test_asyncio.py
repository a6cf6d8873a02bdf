"""Programs with an event loop."""

import asyncio
import queue
import threading
from collections.abc import AsyncIterator
from typing import Any

from scripted import Reply, WithMember, Write, document, eventually, revision

import meridian_config as meridian


async def collect(changes: AsyncIterator[Any]) -> list[Any]:
    return [one async for one in changes]


class Loops(WithMember):
    def setUp(self) -> None:
        super().setUp()
        self.values: queue.Queue[int] = queue.Queue()

        def stream(_: int, __: str, write: Write) -> None:
            while value := self.values.get():
                write(document(value, revision=value) + revision(value))

        self.server, self.meridian = self.client(stream)
        self.addCleanup(self.values.put, 0)
        self.limits = self.meridian.config("checkout").document("limits")

    def test_coroutines_run_on_the_loop_of_the_program_and_their_errors_count(self) -> None:
        loops = set()

        async def check(value: int) -> None:
            loops.add(asyncio.get_running_loop())
            if value == 2:
                raise ValueError(value)

        async def changed(value: int) -> None:
            loops.add(asyncio.get_running_loop())
            await asyncio.sleep(0)
            if value == 3:
                raise ValueError(value)

        async def run() -> None:
            limits = await self.limits.live_async(int, check=check)
            limits.on_change(lambda value: changed(value))
            self.values.put(2)
            await asyncio.to_thread(eventually, lambda: limits.status().rejected)
            self.assertEqual(limits.get(), 1)
            self.values.put(3)
            await asyncio.to_thread(eventually, lambda: "callback raised ValueError" in str(limits.status().trouble))
            self.values.put(4)
            await asyncio.to_thread(eventually, lambda: limits.get() == 4 and not limits.status().trouble)
            self.assertEqual(loops, {asyncio.get_running_loop()})

        asyncio.run(run())

    def test_coroutines_without_a_loop_are_refused(self) -> None:
        async def later(_: object) -> None:
            self.fail("it has no loop")

        with self.assertRaisesRegex(TypeError, "live_async"):
            self.limits.live(int, check=later)
        with self.assertRaises(meridian.InvalidDocument):
            self.limits.live(int, check=lambda value: later(value))
        with self.assertRaisesRegex(TypeError, "inside the loop"):
            self.limits.live(int).on_change(later)

    def test_changes_end_with_the_value_and_with_the_client(self) -> None:
        async def run() -> None:
            client = meridian.FakeClient({"checkout/limits": 1})
            first, second = [await client.config("checkout").document("limits").live_async(int) for _ in range(2)]
            keys = await client.kv.watch_async("a")
            tasks = [asyncio.create_task(collect(one.changes())) for one in (first, second, keys)]
            client.set_document("checkout/limits", 2)
            first.close()
            self.assertEqual(await tasks[0], [2])
            await client.kv.put_async("a", "1")
            self.assertEqual([entry.name async for entry in client.kv.list_async("")], ["a"])
            await client.close_async()
            self.assertEqual((await tasks[1], len(await tasks[2])), ([2], 2))

        asyncio.run(asyncio.wait_for(run(), 10))

    def test_the_loop_runs_during_an_opening_which_is_undone_if_it_was_cancelled(self) -> None:
        proceed = threading.Event()
        self.server.replies["/v1/config/checkout/limits"] = lambda _: Reply(200, proceed.wait(10) and 1)
        closed = threading.Event()
        forget = self.meridian._session.forget

        def note(binding: Any) -> None:
            forget(binding)
            closed.set()

        self.meridian._session.forget = note  # type: ignore[method-assign]

        async def run() -> None:
            opening = asyncio.create_task(self.limits.live_async(int))
            await asyncio.to_thread(eventually, lambda: self.server.paths)
            opening.cancel()

        asyncio.run(run())
        proceed.set()
        self.assertTrue(closed.wait(10))
        self.assertEqual(self.meridian._session.bindings(), [])
