"""The context of the scenario about native types, in several forms."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from types import MappingProxyType, SimpleNamespace
from uuid import UUID

from pydantic import BaseModel


class Plan(Enum):
    PRO = "PRO"


@dataclass(frozen=True, slots=True)
class User:
    plan: Plan


class UserModel(BaseModel):
    plan: Plan


_FIRST = {
    "targetingKey": 1234567890123456789,
    "created": date(2024, 6, 1),
    "user": User(Plan.PRO),
    "groups": {"staff"},
    "device": UUID(int=7),
    "amount": Decimal("19.5"),
}
_SECOND = {"created": datetime(2024, 6, 1), "user": UserModel(plan=Plan.PRO), "groups": ("staff",)}
_THIRD = {
    "targetingKey": Decimal(1234567890123456789),
    "created": datetime(2024, 6, 1, 2, tzinfo=timezone(timedelta(hours=2))),
    "user": MappingProxyType({"plan": "PRO"}),
    "groups": {1: "staff"}.values(),
}
CONTEXTS = [_FIRST, _FIRST | _SECOND, SimpleNamespace(**_FIRST | _THIRD)]
