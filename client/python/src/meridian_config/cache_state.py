"""States in the cache: copies of the documents that a program had at the same time (``docs/formats.md``).

The files of single documents are replaced one by one, and by different programs, so together they can be a state that has never
existed. A client cannot know which documents a program will open next. So after each start from the cache, all values that no member
has sent get their contents from the newest state that has most of them.
"""

import contextlib
import dataclasses
import json
import logging
import threading
from functools import partial
from typing import TYPE_CHECKING, Any

from .address import Content
from .cache import CacheError, Entry, can_encrypt
from .cache_owner import OwnFile, short_hash

if TYPE_CHECKING:
    from .binding import Binding
    from .session import Session

log = logging.getLogger("meridian")

_STATES_MAX = 64

_State = dict[str, Content]
"""Documents by their keys."""
_Cached = list[tuple["Binding[Any]", OwnFile]]


class CacheStates:
    """The states of the live values of a client, for each folder."""

    def __init__(self, session: "Session") -> None:
        self._session = session
        self._written: dict[str, _State] = {}
        # The states of the values that are from the cache.
        self._fitted: dict[str, _State] = {}
        self._fitting = threading.RLock()
        self._has_warned = False

    def keep(self) -> None:
        """Starts to write the values that are current and committed."""
        folders = self._by_folder()
        with self._session.showing:
            for folder, cached in folders.items():
                current = [(binding, file, content) for binding, file in cached if (content := binding.committed())]
                if len(current) > 1:
                    self._session.disk.submit(("state", folder), partial(self._write, current))

    def fit(self) -> None:
        """Gives the values that are from the disk the contents of one state."""
        with self._fitting:
            changed = []
            for cached in self._by_folder().values():
                from_disk = [(binding, file) for binding, file in cached if binding.is_from_disk]
                state = self._fitting_state([file for _, file in from_disk])
                changed += [one for one, file in from_disk if file.key in state and one.offer_cached(state[file.key])]
            self._session.show(changed)

    def _by_folder(self) -> dict[str, _Cached]:
        folders: dict[str, _Cached] = {}
        for binding in self._session.bindings():
            if binding.source and (file := binding.source.cache_file):
                folders.setdefault(file.folder, []).append((binding, file))
        return folders

    def _fitting_state(self, files: list[OwnFile]) -> _State:
        """The newest of the states that have most of these documents; empty if none has two."""
        keys = {file.key for file in files}
        if len(keys) < 2:
            return {}
        folder = files[0].folder
        best = self._fitted.get(folder, {})
        if not keys <= best.keys():
            states = (state for state in map(_read, files[0].states()) if len(keys & state.keys()) > 1)
            best = max(states, key=lambda state: (len(keys & state.keys()), _read_revision(state)), default={})
            self._fitted[folder] = best
        if not keys <= best.keys():
            log.warning("no program has cached all these documents together; they may not fit")
        return best

    def _write(self, current: list[tuple["Binding[Any]", OwnFile, Content]]) -> None:
        # A document may have been deleted meanwhile.
        state = {file.key: content for binding, file, content in current if binding.committed()}
        if not can_encrypt():
            state = {key: content for key, content in state.items() if not content.has_secrets}
        beside = current[0][1]
        before = self._written.get(beside.folder, {})
        if len(state) < 2 or state == before:
            return

        entry = Entry(_encode(state), _read_revision(state), _read_revision(state), self._session.members.cluster_id)
        try:
            beside.of_state(_id(state)).write(entry, has_secrets=False)
            self._written[beside.folder] = state
            # A state with other documents stays: the next start may need those, too.
            if before and before.keys() < state.keys():
                beside.of_state(_id(before)).remove()
        except CacheError as error:
            if not self._has_warned:
                log.warning("the documents are not cached together: %s", error)
            self._has_warned = True
        with contextlib.suppress(OSError):
            for path in sorted(beside.state_paths(), key=lambda path: path.stat().st_mtime)[:-_STATES_MAX]:
                path.unlink()


def remove_from_states(document: OwnFile) -> None:
    """Takes a document out of all states. The others still belong together. Raises `CacheError`."""
    for file in document.states():
        entry, stored = _read_stored(file)
        if entry is None or stored.pop(document.key, None) is None:
            continue
        # If the write fails, as on a full disk, the deleted value must still leave.
        with contextlib.suppress(CacheError):
            if len(stored) > 1:
                file.write(dataclasses.replace(entry, text=json.dumps(stored)), has_secrets=False)
                continue
        file.remove()


def _id(state: _State) -> str:
    return short_hash(",".join(sorted(state)))


def _read_revision(state: _State) -> int:
    return max(content.read_revision for content in state.values())


def _encode(state: _State) -> str:
    fields = ("text", "revision", "read_revision", "binary")
    return json.dumps({key: {name: getattr(content, name) for name in fields} for key, content in state.items()})


def _read_stored(file: OwnFile) -> tuple[Entry | None, dict[str, Any]]:
    """The file's entry and its documents as JSON; none if it cannot be used."""
    try:
        entry = file.read()
        return entry, json.loads(entry.text) if entry else {}
    except CacheError, ValueError:
        return None, {}


def _read(file: OwnFile) -> _State:
    """Empty if it cannot be used."""
    try:
        return {
            # Other clients may have kept line feeds between values.
            key: Content(
                one["text"].replace("\n", ""), one["revision"], one["read_revision"], binary=tuple(one["binary"])
            )
            for key, one in _read_stored(file)[1].items()
        }
    except KeyError:
        return {}
