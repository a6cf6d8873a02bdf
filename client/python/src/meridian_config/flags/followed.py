"""The definitions of flags as a live value."""

import logging
import time

from ..address import Content
from ..binding import Binding, Source
from ..errors import MeridianError, NotFound, PermissionDenied, Unauthenticated, Unavailable
from ..pulse import silent
from ..status import DIRECT, Origin
from .definitions import Definitions
from .remote import Remote

log = logging.getLogger("meridian")


class FollowedDefinitions(Binding[Definitions | None]):
    """Follows the definitions, and notes when the members send none."""

    def __init__(self, source: Source[Definitions | None], remote: Remote) -> None:
        super().__init__(None, source)
        self._remote = remote
        # Whether the document does not exist, and whether the caller may not follow it.
        self.is_missing = False
        self.is_refused = False
        self._has_arrived = False
        self._is_advised = False
        self._is_away = False

    def is_reported(self) -> bool:
        """Members that do not compile definitions may refuse the whole report because of them."""
        return self._has_arrived

    def staleness(self) -> MeridianError | None:
        """Why evaluations may use old definitions; None if they do not."""
        trouble = self.trouble
        # Without definitions and the permission to follow them, the members answer.
        if isinstance(trouble, PermissionDenied) and self.held.value is None:
            return None
        if trouble is not None and not isinstance(trouble, NotFound):
            return trouble
        return silent() if time.monotonic() >= self.connected_until() else None

    def offer(self, content: Content) -> bool:
        # The text alone does not show a change of a flag that only members evaluate.
        self._remote.use_definitions((content.revision, content.sha256, content.rollout, hash(content.text)))
        is_new = super().offer(content)
        self.is_missing = self.is_refused = False
        definitions = self.newest.value
        self._has_arrived = definitions is None or not definitions.is_plain
        self._report()
        if not self._has_arrived:
            self._advise("members and agents of version 0.1 send no definitions; an upgrade would avoid the requests")
        return is_new

    def _keep(self, content: Content) -> None:
        if self.newest.value is not None and not self.newest.value.is_plain:
            super()._keep(content)

    def missing(self, revision: int, error: MeridianError) -> None:
        self._remote.use_definitions(error.code)
        self.is_missing, self.is_refused = error.code != "NOT_SERVED", False
        if not self.is_missing:
            self._advise(str(error))
        super().missing(revision, error)

    def connected(self, origin: Origin = DIRECT) -> None:
        # An agent evaluates flags without its members, too.
        self._remote.back()
        self._is_away = False
        super().connected(origin)

    def lost(self, error: MeridianError) -> None:
        was_away, self._is_away = (
            self._is_away,
            isinstance(error, Unavailable | Unauthenticated) and error.status != 429,
        )
        if self._is_away:
            # Only once, because requests may work where streams do not.
            if not was_away:
                self._remote.away(error)
        elif isinstance(error, PermissionDenied) and error.code != "AGENT_CREDENTIAL":
            self.is_refused, self._has_arrived = True, False
            self._advise(
                f"{error}. They need `evaluate`; with members of version 0.1, an upgrade would avoid the requests"
            )
        elif error.status != 429:
            self._advise(str(error))
        if was_away and not self._is_away:
            self._remote.back()
        super().lost(error)

    def _advise(self, problem: str) -> None:
        if not self._is_advised:
            self._is_advised = True
            log.warning(
                "%s: the definitions are not followed, so flags are asked from a member: %s", self.name, problem
            )

    def _warn_of_trouble(self, error: MeridianError) -> None:
        """`lost` has said what it means for flags, and an application does not need flags."""
        log.debug("%s: %s", self.name, error)
