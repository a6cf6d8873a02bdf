"""The provider for OpenFeature.

api.set_provider_and_wait(checkout.openfeature_provider())
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from openfeature.evaluation_context import EvaluationContext
from openfeature.event import ProviderEvent, ProviderEventDetails
from openfeature.exception import ErrorCode
from openfeature.flag_evaluation import FlagResolutionDetails, FlagValueType, Reason
from openfeature.provider import AbstractProvider, FeatureProvider, Metadata

from .awaiting import in_thread
from .errors import MeridianError
from .flags.context import TARGETING_KEY, Context, to_json
from .flags.evaluation import Flags, failed
from .flags.result import NO_VALUE, Result

if TYPE_CHECKING:
    from openfeature.track import TrackingEventDetails

T = TypeVar("T")
Structure = Sequence[FlagValueType] | Mapping[str, FlagValueType]
Given = EvaluationContext | None

_METADATA = Metadata(name="meridian")
_REASONS: dict[str, str] = {reason.value: reason for reason in Reason}
# OpenFeature announces that a provider is ready after its initialization, which must not overwrite that it is stale.
_FIRST_EVENT_SECONDS = 0.1
# No event says that heartbeats are missing.
_CHECK_SECONDS = 0.5


class MeridianProvider(AbstractProvider):
    """Evaluates the flags of an application. `Configuration.openfeature_provider` creates it."""

    def __init__(self, evaluate: Flags | Callable[[str, Mapping[str, Any]], dict[str, Any]]) -> None:
        """A function that returns answers of OFREP is deprecated: such a provider has no events and tracks nothing."""
        super().__init__()
        self._flags = evaluate if isinstance(evaluate, Flags) else None
        self._evaluate: Callable[[str, Context], Result] = (
            evaluate.evaluate
            if isinstance(evaluate, Flags)
            else lambda name, context: Result.of_answer(evaluate(name, to_json(context)))
        )
        self._stop: Callable[[], None] | None = None
        self._announced = self._flags.definitions.held.value if self._flags else None
        self._is_stale = False

    def get_metadata(self) -> Metadata:
        return _METADATA

    def attach(self, on_emit: Callable[[FeatureProvider, ProviderEvent, ProviderEventDetails], None]) -> None:
        # `set_provider` calls this method, and then `initialize` in another thread. Until that has ended, all flags
        # have their defaults, so it must not be the one that waits for the start of the thread for callbacks.
        super().attach(on_emit)
        self._start_events()

    def initialize(self, evaluation_context: EvaluationContext) -> None:
        self._start_events()

    def _start_events(self) -> None:
        if (flags := self._flags) is not None and self._stop is None:
            self._is_stale = False
            self._stop = flags.definitions.listen(lambda: flags.session.callbacks.submit(self, self._announce))
            flags.session.callbacks.submit(self, self._announce, _FIRST_EVENT_SECONDS)

    def shutdown(self) -> None:
        """The definitions belong to the client, and end with it."""
        if self._stop is not None:
            self._stop()
            self._stop = None

    def _announce(self) -> None:
        assert self._flags is not None
        if self._stop is None:
            return
        self._flags.session.callbacks.submit(self, self._announce, _CHECK_SECONDS)
        definitions, trouble = self._flags.definitions.held.value, self._flags.definitions.staleness()
        is_stale = trouble is not None
        if is_stale != self._is_stale:
            self._is_stale = is_stale
            emit = self.emit_provider_stale if is_stale else self.emit_provider_ready
            emit(ProviderEventDetails(message=str(trouble) if is_stale else None))
        before, self._announced = self._announced, definitions
        if definitions is not None and definitions is not before:
            is_known = before is not None and not before.is_plain and not definitions.is_plain
            changed = definitions.changed_since(before) if before and is_known else None
            self.emit_provider_configuration_changed(ProviderEventDetails(flags_changed=changed))

    def track(
        self,
        tracking_event_name: str,
        evaluation_context: Given = None,
        tracking_event_details: "TrackingEventDetails | None" = None,
    ) -> None:
        if self._flags is not None:
            value = tracking_event_details.value if tracking_event_details else None
            self._flags.tracking.add_named(tracking_event_name, _attributes(evaluation_context), value)

    def _resolve(self, name: str, default: T, context: Given, kind: type) -> FlagResolutionDetails[T]:
        try:
            result = self._evaluate(name, _attributes(context))
        except MeridianError as error:
            result = failed(error)
        return _details(name, default, result, kind)

    async def _resolve_async(self, name: str, default: T, context: Given, kind: type) -> FlagResolutionDetails[T]:
        if self._flags is None:
            return await in_thread(lambda: self._resolve(name, default, context, kind))
        try:
            result = await self._flags.evaluate_async(name, _attributes(context))
        except MeridianError as error:
            result = failed(error)
        return _details(name, default, result, kind)

    def resolve_boolean_details(
        self, flag_key: str, default_value: bool, evaluation_context: Given = None
    ) -> FlagResolutionDetails[bool]:
        return self._resolve(flag_key, default_value, evaluation_context, bool)

    async def resolve_boolean_details_async(
        self, flag_key: str, default_value: bool, evaluation_context: Given = None
    ) -> FlagResolutionDetails[bool]:
        return await self._resolve_async(flag_key, default_value, evaluation_context, bool)

    def resolve_string_details(
        self, flag_key: str, default_value: str, evaluation_context: Given = None
    ) -> FlagResolutionDetails[str]:
        return self._resolve(flag_key, default_value, evaluation_context, str)

    async def resolve_string_details_async(
        self, flag_key: str, default_value: str, evaluation_context: Given = None
    ) -> FlagResolutionDetails[str]:
        return await self._resolve_async(flag_key, default_value, evaluation_context, str)

    def resolve_integer_details(
        self, flag_key: str, default_value: int, evaluation_context: Given = None
    ) -> FlagResolutionDetails[int]:
        return self._resolve(flag_key, default_value, evaluation_context, int)

    async def resolve_integer_details_async(
        self, flag_key: str, default_value: int, evaluation_context: Given = None
    ) -> FlagResolutionDetails[int]:
        return await self._resolve_async(flag_key, default_value, evaluation_context, int)

    def resolve_float_details(
        self, flag_key: str, default_value: float, evaluation_context: Given = None
    ) -> FlagResolutionDetails[float]:
        return self._resolve(flag_key, default_value, evaluation_context, float)

    async def resolve_float_details_async(
        self, flag_key: str, default_value: float, evaluation_context: Given = None
    ) -> FlagResolutionDetails[float]:
        return await self._resolve_async(flag_key, default_value, evaluation_context, float)

    def resolve_object_details(
        self, flag_key: str, default_value: Structure, evaluation_context: Given = None
    ) -> FlagResolutionDetails[Structure]:
        return self._resolve(flag_key, default_value, evaluation_context, dict)

    async def resolve_object_details_async(
        self, flag_key: str, default_value: Structure, evaluation_context: Given = None
    ) -> FlagResolutionDetails[Structure]:
        return await self._resolve_async(flag_key, default_value, evaluation_context, dict)


def _attributes(context: Given) -> Context:
    if context is None:
        return {}
    key = context.targeting_key
    return context.attributes if key in (None, "") else {**context.attributes, TARGETING_KEY: key}


def _details(name: str, default: T, result: Result, kind: type) -> FlagResolutionDetails[T]:
    if result.error:
        return _problem(default, ErrorCode.__members__.get(result.error, ErrorCode.GENERAL), result.details)
    value = default if result.value is NO_VALUE else result.typed(kind)
    if value is None and result.value is not NO_VALUE:
        return _problem(default, ErrorCode.TYPE_MISMATCH, f"the flag {name!r} has a value of another type")
    reason = _REASONS.get(result.reason, result.reason)
    return FlagResolutionDetails(value, None, None, reason, result.variant or None, dict(result.metadata))


def _problem(default: T, code: ErrorCode, message: str) -> FlagResolutionDetails[T]:
    return FlagResolutionDetails(default, error_code=code, error_message=message, reason=Reason.ERROR)
