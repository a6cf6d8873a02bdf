"""Requests to members that are busy, or that have applied a write already."""

import base64
import time
from typing import Any
from unittest.mock import patch

from scripted import Reply, WithMember

import meridian_config as meridian
from meridian_config.ranking import PROBE_SECONDS

_LIMITS = "/v1/config/checkout/limits"


def read(client: meridian.Client) -> Any:
    return client.config("checkout").document("limits").get()


class Refusals(WithMember):
    def test_a_rate_limit_stops_the_requests_to_all_members(self) -> None:
        members = [self.member(), self.member()]
        for member in members:
            member.replies[_LIMITS] = lambda _: Reply(429, {"code": "RATE_EXCEEDED"}, {"Retry-After": "20"})
        client = self.connect(*members)
        for _ in range(3):
            with self.assertRaises(meridian.Unavailable) as refused:
                read(client)
            self.assertEqual(refused.exception.code, "RATE_EXCEEDED")
            self.assertGreater(refused.exception.retry_after, 10)
        self.assertEqual(sum(len(member.paths) for member in members), 1)

    def test_a_caller_with_time_waits_as_it_is_told(self) -> None:
        member = self.member()
        times: list[float] = []

        def reply(_: object) -> Reply | None:
            times.append(time.monotonic())
            return None if len(times) > 1 else Reply(429, {"code": "RATE_EXCEEDED"}, {"Retry-After": "1"})

        member.replies[_LIMITS] = reply
        self.assertEqual(read(self.connect(member)), 1)
        self.assertGreaterEqual(times[1] - times[0], 1.0)

    def test_an_unavailable_member_is_left_alone(self) -> None:
        busy, other = self.member(), self.member()
        busy.replies[_LIMITS] = lambda _: Reply(503, {"code": "MEMBER_JOINING"}, {"Retry-After": "20"})
        other.replies[_LIMITS] = lambda _: Reply(503, {"code": "NO_LEADER"}) if len(other.paths) < 4 else None
        self.assertEqual(read(self.connect(busy, other)), 1)
        self.assertEqual(len(busy.paths), 1)

    def test_a_full_store_does_not_delay_reads(self) -> None:
        member = self.member()
        headers = {"Retry-After": "20", "Grpc-Metadata-Meridian-Code": "QUOTA_EXCEEDED"}
        member.replies["/v3/kv/put"] = lambda _: Reply(429, {"code": 8}, headers)
        client = self.connect(member)
        with self.assertRaises(meridian.MeridianError) as refused:
            client.kv.put("a", "1")
        self.assertEqual((refused.exception.code, read(client)), ("QUOTA_EXCEEDED", 1))

    def test_connecting_leaves_time_for_another_member(self) -> None:
        client = self.connect(self.member(), self.member(), timeout=0.6)
        with patch("meridian_config.connection.Connection.connect", side_effect=TimeoutError) as connect:
            self.assertRaises(meridian.OutcomeUnknown, client.kv.put, "a", "1")
        limits = [call.args[0] for call in connect.call_args_list if call.args[0] != PROBE_SECONDS]
        self.assertLessEqual(limits[0], 0.3)


class RepeatedWrites(WithMember):
    def test_a_write_whose_answer_is_gone_has_its_result(self) -> None:
        member = self.member()
        message = "meridian: the write was already applied at revision 7; its answer is no longer kept"
        applied = Reply(409, {"code": 6, "message": message}, {"Grpc-Metadata-Meridian-Code": "ALREADY_APPLIED"})
        for path in ("put", "deleterange"):
            member.replies[f"/v3/kv/{path}"] = lambda _: applied
        # Only the answer of a branch without operations is small enough to be kept.
        member.replies["/v3/kv/txn"] = lambda body: (
            Reply(200, {"header": {}}) if body["compare"][0]["mod_revision"] == "4" and not body["failure"] else applied
        )
        entry = {"key": base64.b64encode(b"a").decode(), "value": base64.b64encode(b"1").decode(), "mod_revision": "7"}
        member.replies["/v3/kv/range"] = lambda body: Reply(
            200, {"kvs": [entry], "count": {6: 3, 7: 0}[body["revision"] or 7]}
        )
        keys = self.connect(member).kv
        self.assertEqual((keys.put("a", "1"), keys.delete_prefix("a")), (7, 3))
        self.assertTrue(keys.compare_and_swap("a", 5, "1"))
        self.assertFalse(keys.compare_and_swap("a", 4, "1"))
