"""Reports to the cluster: which content of their documents the live values use. They contain no values."""

import logging
import random
import threading
import time
from collections.abc import Hashable
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .binding import Binding
from .errors import MeridianError, Unavailable
from .members import requested_pause
from .request import Request
from .status import State

if TYPE_CHECKING:
    from .session import Session

log = logging.getLogger("meridian")

_DOCUMENTS_MAX = 64
_PLACE_BYTES_MAX = 256
_PAUSE_AFTER_ERROR_SECONDS = 30.0
_TIMEOUT_SECONDS = 5.0


class Reports:
    """One report for each application, soon after a change and otherwise when members ask for it."""

    def __init__(self, session: "Session") -> None:
        self._session = session
        self.instance = session.settings.instance
        self._spread = 0.5
        self._is_warned = False
        # Whether the members know only one process for each name.
        self._needs_own_name = False
        self._begin_process(0)

    def _begin_process(self, fork: int) -> None:
        self._fork = fork
        self._number = 0
        self._has_ended = False
        self._reported: set[str] = set()
        self._counting = threading.Lock()
        self._requests = [0, 0]
        # The last report must not overtake another one.
        self._sending = threading.Lock()

    def after_fork(self, number: int) -> None:
        self._begin_process(number)
        self._rename()

    def _rename(self) -> bool:
        """Gives a forked process a name of its own if the members need it. Returns whether the name has changed."""
        before = self.instance
        if self._needs_own_name and self._fork and before:
            self.instance = f"{self._session.settings.instance}.{self._fork}"
        return self.instance != before

    def count(self, has_failed: bool) -> None:
        """Counts a request of the program, and whether it failed."""
        with self._counting:
            self._requests[0] += 1
            self._requests[1] += has_failed

    def changed(self) -> None:
        """Reports soon. Members ask for a delay, so that not all instances report together."""
        if self.instance:
            self._session.background.submit(self, self._report, self._spread * random.uniform(0.5, 1.0))

    def _report(self) -> None:
        pauses = [_PAUSE_AFTER_ERROR_SECONDS]
        try:
            pauses = self._send_all()
        finally:
            if pauses:
                self._session.background.submit(self, self._report, min(pauses))

    def _send_all(self) -> list[float]:
        """Returns the seconds until the next report of each application."""
        pauses = []
        with self._sending:
            for application, body in self._bodies(self._session.bindings()).items():
                if self._session.is_closed or self._has_ended:
                    return []
                try:
                    pauses.append(self._send(application, body, _TIMEOUT_SECONDS) * random.uniform(0.9, 1.0))
                except MeridianError as error:
                    pauses.append(requested_pause(error) or _PAUSE_AFTER_ERROR_SECONDS)
                    if isinstance(error, Unavailable) or self._session.is_closed:
                        break
                    if not self._is_warned:
                        self._is_warned = True
                        log.warning("cannot report which configuration this instance uses: %s", error)
        return pauses

    def end(self, bindings: list[Binding[Any]], timeout: float, *, has_succeeded: bool = False) -> None:
        """Removes this process, which has used these values. ``has_succeeded``: its exit code is known to be 0."""
        had_ended, self._has_ended = self._has_ended, True
        if had_ended or self._session.members.is_away or not self._sending.acquire(timeout=timeout):
            return
        try:
            # Also before the first report, because members know the process from its stream.
            sources = [binding.source for binding in bindings if self.instance and binding.is_reported()]
            self._reported |= {source.address.application for source in sources if source}
            for application, body in self._bodies([]).items():
                self._send(application, body, timeout, has_succeeded=has_succeeded)
        except MeridianError as error:
            log.debug("the instance is not removed from the reports: %s", error)
        finally:
            self._sending.release()

    def _bodies(self, bindings: list[Binding[Any]]) -> dict[str, dict[str, Any]]:
        documents: dict[str, dict[Hashable, dict[str, Any]]] = {name: {} for name in self._reported}
        taking_part = set()
        for binding in bindings:
            if binding.source is None or not binding.is_reported():
                continue
            address, message = binding.source.address, document_message(binding)
            found = documents.setdefault(address.application, {})
            # Of several values of one document, the one with a problem is reported.
            if (address.document, address.target) not in found or message["status"] != "applied":
                found[address.document, address.target] = message
            if not address.target.committed_only:
                taking_part.add(address.application)
        self._number = max(int(time.time() * 1_000_000), self._number + 1)
        return {
            application: {
                "documents": sorted(found.values(), key=lambda one: one["status"] == "applied")[:_DOCUMENTS_MAX],
                "number": self._number,
                "requests": self._requests[0],
                "errors": self._requests[1],
                "takes_part": application in taking_part,
            }
            for application, found in documents.items()
        }

    def _send(self, application: str, body: dict[str, Any], timeout: float, *, has_succeeded: bool = False) -> float:
        """Returns the seconds until the next report."""
        path = f"/v1/applications/{quote(application, safe='')}/instances/{quote(self.instance, safe='')}"
        headers = {"Meridian-Process": str(self._session.process)}
        if has_succeeded:
            headers["Meridian-Exit-Code"] = "0"

        self._reported.add(application)
        answer = self._session.request(
            Request("PUT", path, body, headers, expects="interval_seconds", is_reserved=True), timeout
        )
        if not body["documents"]:
            self._reported.discard(application)
        self._needs_own_name = answer.headers.get("meridian-processes") != "true"
        if not (self._session.is_closed or self._has_ended) and self._rename():
            for feed in self._session.feeds():
                feed.reconnect()
        fields = answer.json()
        self._spread = float(fields.get("spread_ms") or 0) / 1_000
        return float(fields.get("interval_seconds") or 60)


def document_message(binding: Binding[Any]) -> dict[str, Any]:
    """What the report says about a live value."""
    assert binding.source is not None
    used, failure, rejected = binding.outcome()
    revision = used.content.revision if used.content else 0
    status, problem_revision, place = "applied", 0, ""
    if rejected:
        status, problem_revision, place = "rejected", rejected.revision, rejected.pointer
    elif failure:
        status, problem_revision, place = "failed", revision, "callback"
    elif binding.present_status().state in (State.STALE, State.FROM_CACHE):
        place = "stream"
    return {
        "document": binding.source.address.document,
        "target": binding.source.address.target.message(),
        "status": status,
        "revision": revision,
        "sha256": used.content.sha256 if used.content else "",
        "rejected_revision": problem_revision,
        "place": place.encode()[:_PLACE_BYTES_MAX].decode(errors="ignore"),
        "since_unix_ms": used.since_ms,
        "prepared_revision": binding.prepared_revision,
    }
