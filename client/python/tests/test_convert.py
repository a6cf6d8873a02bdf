"""Conversion of JSON to the program's types."""

import unittest
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Generic, Literal, NamedTuple, NewType, NotRequired, TypedDict, TypeVar

import pydantic

from meridian_config.convert import ensure_usable, parse
from meridian_config.errors import InvalidDocument


class Level(Enum):
    DEBUG = "debug"
    INFO = "info"


@dataclass(frozen=True)
class Pool:
    size: int
    share: float = 1.0


@dataclass(frozen=True)
class Everything:
    pool: Pool
    hosts: tuple[str, ...] = ()
    ports: dict[str, int] = field(default_factory=dict)
    level: Level = Level.INFO
    mode: Literal["a", "b"] = "a"
    price: Decimal | None = None
    address: IPv4Address | None = None
    key: bytes = b""
    rest: Any = None


T = TypeVar("T")
Port = NewType("Port", int)


class Retry(TypedDict):
    attempts: int
    pause: "NotRequired[timedelta]"


class Server(NamedTuple):
    host: str
    port: Port = Port(80)


@dataclass
class Range(Generic[T]):
    bounds: list[T]


class Model(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(strict=True)
    max_items: int = pydantic.Field(le=1000)
    since: date | None = None
    owner: uuid.UUID | None = None

    @pydantic.field_validator("max_items")
    @classmethod
    def is_lucky(cls, value: int) -> int:
        if value == 666:
            raise ValueError(f"{value} is confidential")
        return value


class Conversion(unittest.TestCase):
    def rejected(self, text: str, target: Callable[[Any], object], path: str) -> None:
        with self.assertRaises(InvalidDocument) as caught:
            parse(text, target)
        self.assertEqual(caught.exception.path, path)

    def test_models_of_pydantic_read_the_same_durations(self) -> None:
        class Times(pydantic.BaseModel, strict=True):
            wait: timedelta = pydantic.Field(alias="waitFor")
            steps: int | list[timedelta] = 0
            name: str = ""

        model: Any = Times
        found = parse('{"waitFor": "1h30m", "steps": ["250ms", "-2d1s", "PT5S"], "name": "1h30m"}', model)
        self.assertEqual((found.wait, found.name), (timedelta(minutes=90), "1h30m"))
        self.assertEqual(found.steps, [timedelta(milliseconds=250), -timedelta(2, 1), timedelta(seconds=5)])
        self.rejected('{"waitFor": "soon"}', model, "waitFor")

    def test_all_fields(self) -> None:
        text = """{"pool": {"size": 3.0, "share": 0.1}, "hosts": ["a"], "ports": {"web": 80}, "level": "debug", "mode": "b",
            "price": 1.10, "address": "10.0.0.1", "key": "AP8=", "rest": [1.5, {"a": null}], "unknown": 1}"""
        expected = Everything(
            pool=Pool(3, 0.1),
            hosts=("a",),
            ports={"web": 80},
            level=Level.DEBUG,
            mode="b",
            price=Decimal("1.10"),
            address=IPv4Address("10.0.0.1"),
            key=b"\x00\xff",
            rest=[1.5, {"a": None}],
        )
        self.assertEqual(parse(text, Everything), expected)

    def test_errors_have_the_path_and_no_value(self) -> None:
        cases = {
            '{"pool": {}}': "pool.size",
            '{"pool": {"size": "confidential"}}': "pool.size",
            '{"pool": {"size": true}}': "pool.size",
            '{"pool": {"size": 1.5}}': "pool.size",
            '{"pool": {"size": 1, "share": 9007199254740993}}': "pool.share",
            '{"pool": {"size": 1, "share": 1e999}}': "pool.share",
            '{"pool": {"size": 1e999999999}}': "pool.size",
            '{"pool": {"size": 1}, "hosts": ["a", 1]}': "hosts[1]",
            '{"pool": {"size": 1}, "mode": "confidential"}': "mode",
            '{"pool": {"size": 1}, "level": "confidential"}': "level",
            '{"pool": {"size": 1}, "ports": {"web": null}}': "ports.web",
            "[]": "",
        }
        for text, path in cases.items():
            with self.subTest(text=text):
                self.rejected(text, Everything, path)
                try:
                    parse(text, Everything)
                except InvalidDocument as error:
                    self.assertNotIn("confidential", f"{error} {error.reason}")

    def test_usual_types(self) -> None:
        cases: list[tuple[Any, str, object]] = [
            (datetime, '"2030-01-31T08:00:00Z"', datetime(2030, 1, 31, 8, tzinfo=UTC)),
            (date, '"2030-01-31"', date(2030, 1, 31)),
            (timedelta, '"1h30m"', timedelta(minutes=90)),
            (timedelta, '"-1.5s"', timedelta(seconds=-1.5)),
            (timedelta, '"250ms"', timedelta(milliseconds=250)),
            (timedelta, '"P1DT2M"', timedelta(days=1, minutes=2)),
            (uuid.UUID, f'"{uuid.UUID(int=7)}"', uuid.UUID(int=7)),
            (Path, '"/tmp"', Path("/tmp")),
            (dict[int, str], '{"404": "a"}', {404: "a"}),
            (dict[Level, bool], '{"info": true}', {Level.INFO: True}),
            (Retry, '{"attempts": 2, "other": 1.5}', {"attempts": 2, "other": 1.5}),
            (Retry, '{"attempts": 2, "pause": "1s"}', {"attempts": 2, "pause": timedelta(seconds=1)}),
            (list[Server], '[{"host": "a"}, ["b", 81]]', [Server("a"), Server("b", Port(81))]),
            (Range[date], '{"bounds": ["2030-01-31"]}', Range([date(2030, 1, 31)])),
            (Model, '{"max_items": 3, "since": "2030-01-31"}', Model(max_items=3, since=date(2030, 1, 31))),
            (dict[str, Model], '{"a": {"max_items": 3}}', {"a": Model(max_items=3)}),
        ]
        for target, text, expected in cases:
            with self.subTest(text=text):
                self.assertEqual(parse(text, target), expected)

    def test_errors_have_a_pointer_and_say_what_was_expected(self) -> None:
        cases: list[tuple[Any, str, str]] = [
            (dict[str, list[int]], '{"a/b": [1, null]}', "at /a~1b/1: expected an integer, found null"),
            (dict[int, str], '{"one": ""}', "at /one: expected an integer, found a text"),
            (dict[int, str], '{"1": "", " 1": ""}', ": two names are the same key"),
            (Retry, "{}", "at /attempts: the field is missing"),
            (
                Retry,
                '{"attempts": 1, "pause": 5}',
                "at /pause: expected a duration such as 30s, 1h30m or PT30S, found a number",
            ),
            (list[timedelta], '["P1M"]', "at /0: expected a duration such as 30s, 1h30m or PT30S"),
            (list[date], '["confidential"]', "at /0: expected a date such as 2030-01-31"),
            (list[Server], '[{"host": "a", "port": "80"}]', "at /0/port: expected an integer, found a text"),
            (Model, '{"max_items": 5000}', "at /max_items: Input should be less than or equal to 1000"),
            (Model, '{"max_items": 666}', "at /max_items: the conversion raised ValidationError"),
            (list[Model], '[{"max_items": 1, "owner": "x"}]', "at /0/owner: Input should be a valid UUID"),
        ]
        for target, text, message in cases:
            with self.subTest(text=text):
                with self.assertRaises(InvalidDocument) as caught:
                    parse(text, target)
                self.assertTrue(str(caught.exception).endswith(message), caught.exception)

    def test_types_that_fit_no_document_are_refused(self) -> None:
        async def later(value: object) -> object:
            return value

        @dataclass
        class Unresolved:
            pool: "Missing"  # type: ignore[name-defined]  # noqa: F821

        for target in (Pool(1), later, Unresolved):
            with self.subTest(target=target), self.assertRaises(TypeError):
                ensure_usable(target)

    def test_functions_get_the_parsed_json(self) -> None:
        self.assertEqual(parse('{"a": 1.5}', lambda value: value["a"] * 2), 3.0)

        def refuse(value: object) -> None:
            raise ValueError(f"refused: {value}")

        with self.assertRaises(InvalidDocument) as caught:
            parse('"confidential"', refuse)
        self.assertNotIn("confidential", str(caught.exception))
        self.assertIsNone(caught.exception.__cause__)
        self.assertIsNone(caught.exception.__context__)


if __name__ == "__main__":
    unittest.main()
