"""Streams that break or end."""

import ctypes
import logging
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

from scripted import Reply, WithMember, Write, document, eventually, heartbeats, revision

import meridian_config as meridian


class Streams(WithMember):
    def test_a_follower_that_dies_starts_again(self) -> None:
        failures = [SystemExit()]

        def stream(_: int, __: str, write: Write) -> None:
            write(document(2) + revision(2))
            heartbeats(write)

        def parse(value: int) -> int:
            if value == 2 and failures:
                raise failures.pop()
            return value

        _, client = self.client(stream)
        logging.disable(logging.NOTSET)
        with self.assertLogs("meridian", "ERROR") as logged:
            limits = client.config("checkout").document("limits").live(parse)
            eventually(lambda: limits.get() == 2)
        self.assertIn("starts again after SystemExit", logged.output[0])

    def test_an_agent_without_members_is_the_trouble_of_its_values(self) -> None:
        is_back = threading.Event()

        def stream(_: int, __: str, write: Write) -> None:
            write('event: source\ndata: {"source":"memory"}\n\n' + document(2) + revision(2))
            is_back.wait(10)
            write('event: source\ndata: {"source":"member"}\n\n')
            heartbeats(write)

        _, client = self.client(stream)
        limits = client.config("checkout").document("limits").live()
        eventually(lambda: limits.get() == 2)
        self.assertEqual(limits.status().state, meridian.State.STALE)
        self.assertIsInstance(limits.status().trouble, meridian.Unavailable)
        is_back.set()
        eventually(lambda: limits.status().state is meridian.State.CONNECTED)
        self.assertIsNone(limits.status().trouble)

    def test_a_document_is_sent_again_if_the_stream_ends_before_it_is_used(self) -> None:
        def stream(number: int, known: str, write: Write) -> None:
            if known != "2-00000002":
                write(document(2))
            if number > 1:
                write(revision(2))
                heartbeats(write)

        _, client = self.client(stream)
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)

    def test_a_used_document_is_not_sent_again(self) -> None:
        known: list[str] = []

        def stream(number: int, has: str, write: Write) -> None:
            known.append(has)
            write(document(2) + revision(2))
            if number > 1:
                heartbeats(write)

        _, client = self.client(stream)
        client.config("checkout").document("limits").live(int)
        eventually(lambda: len(known) == 2)
        self.assertEqual(known, ["", "2-00000002"])

    def test_the_stream_of_a_replaced_cluster_ends(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write(revision(1))
            heartbeats(write)

        member, client = self.client(stream)
        limits = client.config("checkout").document("limits")
        limits.live(int)
        eventually(lambda: member.streams == 1)
        member.epoch = 1
        limits.get(int)
        eventually(lambda: member.streams > 1)

    def test_close_writes_the_last_document_to_the_cache(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write(document(2) + revision(2))
            heartbeats(write)

        _, client = self.client(stream)
        proceed = threading.Event()

        def wait() -> None:
            proceed.wait()

        client._session.disk.submit("busy", wait)
        with tempfile.TemporaryDirectory() as scratch:
            folder = Path(scratch) / "cache"
            limits = client.config("checkout", cache=folder).document("limits").live(int)
            eventually(lambda: limits.get() == 2)
            threading.Timer(0.05, proceed.set).start()
            client.close()
            self.assertEqual(len(list(folder.glob("*.last"))), 1)

    def test_a_fork_without_hooks_follows_changes(self) -> None:
        # The interpreter of the child hangs if another thread asks for its lock during such a fork. The servers of
        # earlier tests still send heartbeats, so this needs a process of its own.
        command = [sys.executable, "-m", "unittest", f"{__name__}.Streams.fork_without_hooks"]
        variables = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)

    def fork_without_hooks(self) -> None:
        def stream(number: int, _: str, write: Write) -> None:
            write(document(number + 1) + revision(number + 1))
            time.sleep(60)

        member, client = self.client(stream)
        live = client.config("checkout").document("limits").live()
        eventually(lambda: live.get() == 2)
        # The server polls its socket every 10 ms, so it pauses until after the fork.
        member.shutdown()
        sys.setswitchinterval(60)
        # All threads wait now, as those of a server's main process do.
        time.sleep(0.2)
        if (child := ctypes.PyDLL(None).fork()) == 0:
            signal.alarm(20)
            try:
                eventually(lambda: live.get() > 2)
                os._exit(0)
            finally:
                os._exit(1)
        threading.Thread(target=member.serve_forever, daemon=True).start()
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_forked_process_switches_with_all_instances(self) -> None:
        def stream(number: int, _: str, write: Write) -> None:
            write(document(2) + revision(2))
            if number > 1:
                at = int(time.time() * 1_000) + 200
                write(document(3, rollout={"change": "sale", "from_unix_ms": at}) + revision(3))
            heartbeats(write)

        _, client = self.client(stream)
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)
        # The thread of the parent process that would switch later does not exist in the child.
        client._session.background.submit("busy", lambda: None)
        child = os.fork()
        if child == 0:
            try:
                eventually(lambda: limits.get() == 3)
                os._exit(0)
            finally:
                os._exit(1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_refresh_waits_for_a_new_stream(self) -> None:
        def stream(number: int, _: str, write: Write) -> None:
            write(document(min(number + 1, 3)) + revision(number + 1))
            heartbeats(write)

        member, client = self.client(stream)
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)
        self.assertEqual(limits.refresh(), 3)
        member.replies["/v1/config/watch"] = lambda _: Reply(503, {"code": "NO_LEADER"})
        with self.assertRaises(meridian.Unavailable):
            client.refresh(0.1)

    def test_a_name_that_an_agent_does_not_serve_does_not_stop_the_others(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write(document(member.streams + 1) + revision(member.streams + 1))
            heartbeats(write)

        refusal = Reply(404, {"code": "NOT_SERVED", "message": "this agent does not serve checkout/flags"})
        member, client = self.client(stream)
        member.replies["/v1/config/watch"] = lambda body: refusal if "flags" in str(body) else None
        member.replies["/flags/checkout/ofrep/v1/evaluate/flags/basket"] = lambda _: refusal
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)
        with self.assertRaisesRegex(meridian.NotFound, "does not serve"):
            client.config("checkout").evaluate_flag("basket", {})
        eventually(lambda: limits.get() > 2)
        self.assertEqual(limits.status().state, meridian.State.CONNECTED)

    def test_an_invalid_name_does_not_stop_the_others(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write(document(2) + revision(2))
            heartbeats(write)

        refusal = Reply(400, {"code": "CONFIG_NAME", "message": '"Check out" is not an application'})
        member, client = self.client(stream)
        member.replies["/v1/config/watch"] = lambda body: refusal if "Check out" in str(body) else None
        self.assertEqual(client.config("Check out").flag("basket", 7), 7)
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)

    def test_members_without_shared_streams_have_one_for_each_document(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write('id: 2-2\nevent: document\ndata: {"document":2,"revision":2,"read_revision":2}\n\n')
            heartbeats(write)

        member, client = self.client(stream)
        member.replies["/v1/config/watch"] = lambda _: Reply(404, {"code": "NO_SUCH_PATH"})
        limits = client.config("checkout").document("limits").live(int)
        eventually(lambda: limits.get() == 2)

    def test_forked_workers_get_names_of_their_own_from_old_members(self) -> None:
        def stream(_: int, __: str, write: Write) -> None:
            write(revision(1))
            heartbeats(write)

        member, client = self.client(stream, instance="web")
        client.config("checkout").document("limits").live(int)
        eventually(lambda: "/v1/applications/checkout/instances/web" in member.paths)
        child = os.fork()
        if child == 0:
            time.sleep(10)
            os._exit(0)
        self.addCleanup(os.waitpid, child, 0)
        self.addCleanup(os.kill, child, signal.SIGKILL)
        eventually(lambda: any("/instances/web." in path for path in member.paths))


if __name__ == "__main__":
    unittest.main()
