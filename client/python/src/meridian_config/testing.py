"""A client for unit tests, which needs no cluster.

    client = FakeClient({"checkout/limits": {"max_items": 2}}, secrets={"checkout/db@prod": "s3cret"})
    client.set_document("checkout/limits", {"max_items": 3})

Documents are converted and checked as those of a cluster, and plain callbacks have returned when ``set_document`` or a write of a key
returns. Documents are the same in all environments, and flags in all applications.
"""

import base64
import dataclasses
import json
from collections.abc import Callable, Hashable, Mapping, Set
from typing import Any
from urllib.parse import unquote

from .address import SECRETS, Content, Kind
from .awaiting import in_thread
from .binding import Binding
from .client import Client
from .errors import MeridianError, NotFound
from .keys.claim_watch import changes_of
from .keys.entry import Text, to_bytes
from .keys.key_stream import KeyStream
from .keys.memory import MemoryKeys
from .keys.watch import Watch
from .request import Answer, Request
from .session import Session
from .settings import Settings
from .status import State
from .worker import Worker


class FakeClient(Client):
    """A `Client` with documents, secrets, flags, keys and errors that a test sets. ``kv`` writes keys."""

    _session: "_FakeSession"

    def __init__(
        self,
        documents: Mapping[str, Any] | None = None,
        *,
        secrets: Mapping[str, Text] | None = None,
        flags: Mapping[str, Any] | None = None,
        keys: Mapping[str, Text] | None = None,
    ) -> None:
        super().__init__("http://127.0.0.1:1", instance="", token="")
        self._flags = dict(flags or {})
        self._versions: dict[str, int] = {}
        self._set_flags()
        for name, value in (documents or {}).items():
            self.set_document(name, value)
        for name, secret in (secrets or {}).items():
            self.set_secret(name, secret)
        for key, text in (keys or {}).items():
            self.kv.put(key, text)

    def _create_session(self, settings: Settings) -> Session:
        # Values of a test must not reach the cache of a real program.
        return _FakeSession(dataclasses.replace(settings, cache=""))

    def set_document(self, name: str, value: Any) -> None:
        """Replaces a document, such as ``checkout/limits``."""
        self._session.set(name, value)

    def set_secret(self, name: str, value: Text) -> None:
        """Replaces a secret."""
        version = self._versions[name] = self._versions.get(name, 0) + 1
        content = base64.b64encode(to_bytes(value)).decode()
        self._session.set(f"{SECRETS}/{name}", {"name": name, "version": version, "value": content})

    def set_flag(self, name: str, value: Any) -> None:
        """Sets the value of a flag for everybody."""
        self._flags[name] = value
        self._set_flags()

    def _set_flags(self) -> None:
        flags = {name: {"variants": {"test": value}, "defaultVariant": "test"} for name, value in self._flags.items()}
        self._session.set(_FLAGS, {"flagd": {"flags": flags}})

    def fail_with(self, error: MeridianError | None) -> None:
        """From now on, requests fail with this error, and live values are stale. None ends the failure."""
        self._session.fail_with(error)


_FLAGS = "$flags"


class _AtOnce(Worker):
    """Runs functions in the thread of the test, and never those that are for later."""

    def submit(self, key: Hashable, run: Callable[[], object], delay: float = 0.0) -> None:
        if delay <= 0:
            run()


class _FakeSession(Session):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self._contents: dict[str, Content] = {}
        self._revision = 0
        self._opened: list[Binding[Any]] = []
        self._keys = MemoryKeys()
        self._is_delivering = False
        # The number of events that watches have got.
        self._delivered = 0
        self._failure: MeridianError | None = None

    def _begin_process(self) -> None:
        super()._begin_process()
        self.callbacks = self.background = self.evaluations = self.renewals = self.disk = _AtOnce("meridian-test", 1)

    def set(self, name: str, value: Any) -> None:
        self._revision += 1
        self._contents[name] = Content(json.dumps(value), self._revision, self._revision)
        self._offer([binding for binding in self._opened if _name(binding) == name])

    def fail_with(self, error: MeridianError | None) -> None:
        self._failure = error
        for watch in list(self.watches):
            if isinstance(watch, Watch):
                watch.map.set_state(State.CONNECTED if error is None else State.STALE, error)
        if error is None:
            self._offer(self._opened)
            self.registrar.changed([(claim.keys.key, None) for claim in self.registrar.claims()])
        else:
            for binding in self._opened:
                binding.lost(error)

    def _offer(self, bindings: list[Binding[Any]]) -> None:
        changed = []
        for binding in bindings:
            if (content := self._contents.get(_name(binding))) is None:
                binding.missing(self._revision, self._missing(_name(binding)))
            elif binding.offer(content):
                changed.append(binding)
            if self._failure is None:
                binding.connected()
        self.show(changed)

    def follow(self, binding: Binding[Any], *, is_alone: bool = False) -> None:
        self.ensure_open()
        self._opened.append(binding)
        if self._failure is None:
            self._offer([binding])
        else:
            binding.lost(self._failure)
            binding.has_answer = True

    def forget(self, binding: Binding[Any]) -> None:
        self._opened = [one for one in self._opened if one is not binding]

    def watch(self, watch: KeyStream) -> None:
        self.watches.add(watch)
        _pass_on(self._keys.events, watch)
        if isinstance(watch, Watch):
            watch.map.deliver()

    def watch_claims(self, keys: Set[bytes]) -> None:
        """`_answer_keys` passes the events on."""

    def close(self, *, has_crashed: bool = False) -> None:
        super().close(has_crashed=has_crashed)
        opened, self._opened = self._opened, []
        for binding in opened:
            binding.close()

    def request(self, request: Request, timeout: float | None = None) -> Answer:
        if self._failure is not None:
            raise self._failure
        path = unquote(request.path.partition("?")[0])
        if request.is_expiring:
            return Answer(200, {}, json.dumps(self._keys.grant_expiring(request.body)).encode())
        if path.startswith(("/v3/", "/v1/keys/")):
            return Answer(200, {}, json.dumps(self._answer_keys(path.split("/", 2)[2], request.body)).encode())
        if path == "/v1/secrets/get":
            name = f"{SECRETS}/{request.body['name']}"
        elif path.startswith("/v1/config/"):
            name = path.removeprefix("/v1/config/")
        else:
            # The usage of flags, and events for experiments.
            return Answer(200, {}, b"{}")
        if (content := self._contents.get(name)) is None:
            raise self._missing(name)
        return Answer(200, {"meridian-revision": str(content.revision)}, content.text.encode())

    async def request_async(self, request: Request, timeout: float | None = None) -> Answer:
        # A write waits for its callbacks, which may need the event loop.
        return await in_thread(lambda: self.request(request, timeout))

    def _answer_keys(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        self._keys.expire()
        answer = self._keys.answer(path, body)
        # A callback can write keys. All watches must get these events after the present ones.
        if not self._is_delivering:
            self._is_delivering = True
            try:
                while events := self._keys.events[self._delivered :]:
                    self._delivered += len(events)
                    for watch in list(self.watches):
                        _pass_on(events, watch)
                    self.registrar.changed(changes_of([event for _, event in events]))
            finally:
                self._is_delivering = False
        return answer

    def _missing(self, name: str) -> NotFound:
        shown = name.removeprefix(f"{SECRETS}/")
        return NotFound(f"{shown!r} does not exist in this FakeClient", code="NOT_FOUND", status=404)


def _pass_on(events: list[tuple[bytes, dict[str, Any]]], watch: KeyStream) -> None:
    watch.apply({"created": True, "events": [event for key, event in events if key in watch.keys]})


def _name(binding: Binding[Any]) -> str:
    assert binding.source is not None
    address = binding.source.address
    return _FLAGS if address.kind is Kind.FLAGS else f"{address.application}/{address.document}"
