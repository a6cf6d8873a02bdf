"""The documents and flags of an application."""

from typing import TYPE_CHECKING, Any, TypeVar

from .address import Address, Kind, Target
from .awaiting import awaitable
from .document import Document
from .flags.evaluation import Flags
from .session import Session

if TYPE_CHECKING:
    from .openfeature import MeridianProvider

T = TypeVar("T")


class Configuration:
    """The documents and flags of an application, as this instance sees them.

    The first use of a flag opens the definitions, which takes up to two seconds if no member answers. A context is a mapping,
    dataclass or model with attributes, in which ``targetingKey`` identifies the user.
    """

    def __init__(self, session: Session, application: str, target: Target, cache: str) -> None:
        self._session = session
        self._application = application
        self._target = target
        self._cache = cache
        self._opened_flags: Flags | None = None

    def document(self, name: str) -> Document:
        """A document. Nothing is read yet."""
        return Document(self._session, Address(self._application, name, self._target), self._cache)

    def flag(self, name: str, default: T, context: object = None) -> T:
        """The value of a flag. It is ``default`` if the flag has no value, one of another type, or cannot be evaluated."""
        return (self._opened_flags or self._flags()).value(name, default, context)

    async def flag_async(self, name: str, default: T, context: object = None) -> T:
        """The awaitable form of `flag`, which does not block if it has to ask a member."""
        return await self._flags().value_async(name, default, context)

    def evaluate_flag(self, name: str, context: object) -> dict[str, Any]:
        """Evaluates a flag. The answer has the fields of OFREP, and ``stale`` while the definitions are not followed.

        Raises `MeridianError` if it needs a member that does not answer.
        """
        return self._flags().answer(name, self._flags().evaluate(name, context))

    async def evaluate_flag_async(self, name: str, context: object) -> dict[str, Any]:
        """The awaitable form of `evaluate_flag`."""
        return self._flags().answer(name, await self._flags().evaluate_async(name, context))

    def all_flags(self, context: object = None) -> dict[str, Any]:
        """The values of all flags for a user. Flags without a value are left out. It counts neither as usage nor as an exposure."""
        return self._flags().values(context)

    all_flags_async = awaitable(all_flags)

    def expose(self, flag: str, context: object) -> None:
        """Tells experiments that a user has seen a flag, whatever its variant. Events are sent in the background."""
        self._flags().expose(flag, context)

    def track(self, name: str, context: object, value: float | None = None) -> None:
        """Tells experiments what a user has done, such as ``purchase``."""
        self._flags().tracking.add_named(name, context, value)

    def openfeature_provider(self) -> "MeridianProvider":
        """A provider for OpenFeature with the flags of this application. It needs ``meridian-config[openfeature]``."""
        from .openfeature import MeridianProvider

        # OpenFeature initializes providers in a thread, which does not survive a fork, and has only defaults until then.
        self._flags().open()
        return MeridianProvider(self._flags())

    openfeature_provider_async = awaitable(openfeature_provider)

    def _flags(self) -> Flags:
        if self._opened_flags is None:
            address = Address(self._application, "flags", self._target, Kind.FLAGS)
            self._opened_flags = Flags.of(self._session, address, self._cache)
        return self._opened_flags
