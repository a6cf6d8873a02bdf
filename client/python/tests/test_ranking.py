"""The order of members, by the answers to probes."""

import unittest
from collections import Counter
from unittest import mock

from meridian_config.ranking import Ranking
from meridian_config.request import Answer
from meridian_config.settings import Endpoint

_MEMBERS = [Endpoint.parse(f"http://{name}.test:1") for name in "abcde"]


def answer(region: str, current: str = "true") -> Answer:
    return Answer(200, {"meridian-cluster": "1", "meridian-region": region, "meridian-current": current}, b"")


def ranked(*answers: Answer | None) -> Ranking:
    ranking = Ranking(_MEMBERS, "us", lambda _: None)
    ranking.settle(0.0)
    for member, one in zip(_MEMBERS, answers, strict=True):
        ranking.record(member, one)
    return ranking


class Order(unittest.TestCase):
    def test_an_earlier_release_comes_between_near_members_and_those_that_are_cut_off(self) -> None:
        earlier, proxy = Answer(200, {"meridian-cluster": "1"}, b""), Answer(404, {}, b"")
        ranking = ranked(answer("us"), earlier, answer("us", "false"), proxy, None)
        self.assertEqual(ranking.ordered(), list(_MEMBERS))
        self.assertEqual([ranking.is_outranked(member) for member in _MEMBERS[:3]], [False, True, True])

    def test_programs_spread_over_the_members_of_their_region(self) -> None:
        answers = [answer(region) for region in ("eu", "eu", "eu", "us", "us")]
        chosen = Counter(ranked(*answers).ordered()[0] for _ in range(1_000))
        self.assertEqual(set(chosen), set(_MEMBERS[3:]))
        self.assertGreater(min(chosen.values()), 350)

    def test_a_single_endpoint_is_not_probed(self) -> None:
        probed: list[Endpoint] = []
        ranking = Ranking(_MEMBERS[:1], "us", probed.append)
        ranking.settle(0.0)
        ranking.fail(_MEMBERS[0])
        self.assertEqual(probed, [])

    def test_failures_cause_fewer_probes_while_no_member_is_current(self) -> None:
        for given, rounds in ((answer("us"), 10), (answer("us", "false"), 2), (None, 2)):
            probed: list[Endpoint] = []
            ranking = Ranking(_MEMBERS, "us", probed.append)
            for second in range(10):
                with mock.patch("meridian_config.ranking.time", monotonic=mock.Mock(return_value=second)):
                    ranking.fail(_MEMBERS[0])
                    for member in _MEMBERS:
                        ranking.record(member, given)
            self.assertEqual(len(probed), rounds * len(_MEMBERS))
