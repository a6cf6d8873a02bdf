"""Evaluates the flags of an application: with its definitions if possible, and otherwise at a member."""

import asyncio
import concurrent.futures
import contextlib
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from .. import fork
from ..address import Address
from ..awaiting import in_thread
from ..errors import MeridianError, PermissionDenied
from ..opening import Opening, source_of
from .context import TARGETING_KEY, Context, InvalidContext, as_context, for_member, key_text
from .definitions import Definitions, not_found
from .followed import FollowedDefinitions
from .mistakes import NO_KEY, Mistakes
from .remote import ALL_FLAGS, Question, Remote
from .result import NO_VALUE, Result
from .tracking import Tracking
from .usage import Usage

if TYPE_CHECKING:
    from ..session import Session

T = TypeVar("T")

_DENIED_PAUSE_SECONDS = 1.0
_DEFAULTED_MAX = 10_000


class Flags:
    """The flags of an application for one target. The provider for OpenFeature uses them, too."""

    def __init__(self, session: "Session", address: Address, cache: str) -> None:
        self.session = session
        self._usage = usage = Usage(session, address)
        self._remote = Remote(session, address, usage)
        self.tracking = Tracking(session, address)
        self._mistakes = mistakes = Mistakes(str(address))

        def parse(text: str) -> Definitions | None:
            return Definitions(text, usage, mistakes)

        self.definitions = FollowedDefinitions(source_of(session, address, parse, cache), self._remote)
        self._is_open = False
        self._opening = threading.Lock()
        # Until when the last definitions answer without asking whether the permission is back.
        self._denied_until = 0.0
        # The flags and users whose last evaluation has ended with the program's default.
        self._defaulted: set[tuple[str, str | None]] = set()

    @classmethod
    def of(cls, session: "Session", address: Address, cache: str) -> "Flags":
        """The one object of a client for these arguments."""
        fork.notice()
        with session.lock:
            if (address, cache) not in session.flags:
                session.flags[address, cache] = cls(session, address, cache)
            return session.flags[address, cache]

    def open(self) -> None:
        """Waits up to two seconds for the definitions, and then uses the cache. It does not fail for want of members."""
        fork.notice()
        with self._opening:
            if not self._is_open:
                Opening(self.definitions, has_default=True, timeout=None).by_stream()
                self._usage.start()
                self._is_open = True

    def evaluate(self, name: str, given: object) -> Result:
        """Raises `MeridianError` if the flag needs a member that does not answer, and has no last result."""
        fork.notice()
        if not self._is_open:
            self.open()

        try:
            context = given if type(given) is dict else as_context(given)
            result = self._local(name, context) or self._wait(self._ask(name, context))
        except InvalidContext as error:
            result = _invalid(error)
        except MeridianError as error:
            result = self._after_failure(name, context, error)
        if result.error:
            self._mistakes.warn(name, result.details)
        if result.error or self._defaulted:
            self._note_default(name, given, bool(result.error))
        return result

    async def evaluate_async(self, name: str, given: object) -> Result:
        fork.notice()
        if not self._is_open:
            await in_thread(self.open)

        try:
            context = given if type(given) is dict else as_context(given)
            result = self._local(name, context) or self._ask(name, context)
            if isinstance(result, Question):
                await asyncio.wait([asyncio.wrap_future(result.answer)], timeout=result.seconds)
                result = self._remote.conclude(result)
        except InvalidContext as error:
            result = _invalid(error)
        except MeridianError as error:
            result = self._after_failure(name, context, error)
        if result.error:
            self._mistakes.warn(name, result.details)
        if result.error or self._defaulted:
            self._note_default(name, given, bool(result.error))
        return result

    def expose(self, name: str, given: object) -> None:
        """Reports an exposure with the variant that this program serves, unless only members know it."""
        event = {"flag": name}
        definitions = self.definitions.held.value
        # `tracking` warns about an invalid context.
        with contextlib.suppress(InvalidContext):
            context = as_context(given)
            if (name, key_text(context.get(TARGETING_KEY))) in self._defaulted:
                event["variant"] = ""
            elif definitions is not None and (result := definitions.evaluate(name, context)):
                event["variant"] = result.variant if result.reason in ("SPLIT", "TARGETING_MATCH") else ""
        self.tracking.add(event, given)

    def _note_default(self, name: str, given: object, is_default: bool) -> None:
        """The definitions may arrive between an evaluation and its exposure."""
        with contextlib.suppress(InvalidContext):
            use = name, key_text(as_context(given).get(TARGETING_KEY))
            if not is_default:
                self._defaulted.discard(use)
                return
            if len(self._defaulted) >= _DEFAULTED_MAX:
                self._defaulted.clear()
            self._defaulted.add(use)

    def values(self, given: object) -> dict[str, Any]:
        """The values of all flags, with at most one request. Nothing is counted."""
        self.open()
        definitions = self.definitions.held.value
        results: dict[str, Result | None] = {}
        try:
            context = as_context(given)
            if definitions is not None:
                results = {name: definitions.evaluate(name, context) for name in definitions.names()}
            is_known = not definitions.is_plain if definitions else self.definitions.is_missing
            if not is_known or not all(results.values()):
                results |= {name: results.get(name) or Result(value) for name, value in self._ask_all(context).items()}
        except (InvalidContext, MeridianError) as error:
            self._mistakes.warn("*", f"`all_flags` leaves flags out: {error}")
        return {name: one.typed(type(None)) for name, one in results.items() if one and one.value is not NO_VALUE}

    def _ask_all(self, context: Context) -> dict[str, Any]:
        result = self._wait(self._ask(ALL_FLAGS, context))
        if result.error:
            raise MeridianError(result.details, code=result.error)
        return dict(result.value)

    def _wait(self, question: Result | Question) -> Result:
        if isinstance(question, Result):
            return question
        concurrent.futures.wait([question.answer], question.seconds)
        return self._remote.conclude(question)

    def answer(self, name: str, result: Result) -> dict[str, Any]:
        """The answer of OFREP, with ``stale`` if it may be out of date."""
        is_stale = result.reason == "STALE" or self.definitions.staleness() is not None
        return result.answer(name) | ({"stale": True} if is_stale else {})

    def value(self, name: str, default: T, context: object) -> T:
        try:
            return self._value(name, default, context, self.evaluate(name, context))
        except MeridianError as error:
            return self._value(name, default, context, failed(error))

    async def value_async(self, name: str, default: T, context: object) -> T:
        try:
            return self._value(name, default, context, await self.evaluate_async(name, context))
        except MeridianError as error:
            return self._value(name, default, context, failed(error))

    def _value(self, name: str, default: T, context: object, result: Result) -> T:
        value: Any = None if result.value is NO_VALUE else result.typed(type(default))
        if value is not None:
            typed: T = value
            return typed
        if result.error or result.value is not NO_VALUE:
            self._note_default(name, context, True)
            problem = result.details or f"its value is no {type(default).__name__}"
            self._mistakes.warn(name, f"it has the program's default: {problem}")
        return default

    def _local(self, name: str, context: Context) -> Result | None:
        followed = self.definitions
        definitions = followed.held.value
        if definitions is None:
            return not_found(name, followed.trouble) if followed.is_missing else None
        # An old member refuses the definitions to a caller for whom it evaluates flags.
        if followed.is_refused and time.monotonic() >= self._denied_until:
            return None
        result = definitions.evaluate(name, context)
        if result is not None:
            result.count()
        return result

    def _ask(self, name: str, context: Context) -> Result | Question:
        definitions = self.definitions.held.value
        is_current = definitions is not None and not self.definitions.is_refused
        sent = for_member(context, has_text_key=not (definitions and definitions.has_numeric_keys))
        if sent.keys() & {TARGETING_KEY, "targeting_key"} and key_text(sent.get(TARGETING_KEY)) is None:
            self._mistakes.warn(name or "*", NO_KEY)
        return self._remote.ask(name, sent, definitions.attributes(name) if definitions and is_current else None)

    def _after_failure(self, name: str, context: Context, error: MeridianError) -> Result:
        """The last definitions stay if the program loses its permission, as documents do."""
        definitions = self.definitions.held.value
        if isinstance(error, PermissionDenied):
            self._denied_until = time.monotonic() + _DENIED_PAUSE_SECONDS
        if definitions is None or (result := definitions.evaluate(name, context)) is None:
            self._note_default(name, context, True)
            raise error
        result.count()
        return result

    def flush(self, seconds_left: Callable[[], float]) -> bool:
        """Sends what was tracked and counted. Returns false if something still waits for a member."""
        are_events_sent = self.tracking.send(seconds_left)
        return self._usage.send(seconds_left()) and are_events_sent

    def after_fork(self) -> None:
        self._opening = threading.Lock()
        self._usage.after_fork()
        self._remote.after_fork()
        self.tracking.after_fork()

    def resume(self) -> None:
        """Starts the reports of a forked process."""
        if self._is_open:
            self._usage.start()
            # The providers check the heartbeats with a timer.
            self.definitions._notify()


def _invalid(error: InvalidContext) -> Result:
    return Result(error="INVALID_CONTEXT", details=str(error))


def failed(error: MeridianError) -> Result:
    return Result(error="GENERAL", details=str(error))
