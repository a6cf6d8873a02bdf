"""The list of scenarios, and what each of them works with."""

import contextlib
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from adapter import Adapter, Language, NotApplicable
from agent import Agent
from cluster import Cluster, Member, Ports, Store
from processes import Process
from relay import Relay


@dataclass(frozen=True)
class Scenario:
    """A scenario. Those with several numbers need the same preparation."""

    numbers: tuple[int, ...]
    title: str
    run: Callable[["Run"], None]
    seconds: float
    """About how long it takes. Long ones start first."""
    is_costly: bool
    """Whether it needs much processor time."""
    is_slow: bool = False
    """Whether it only runs with ``--slow``, or if it is named."""
    runs_alone: bool = False
    """Whether it runs after the others, because it must meet a time limit of the SDKs that no patience extends."""
    needs_sdk: bool = True
    """Otherwise it runs once, with the first language."""


SCENARIOS: list[Scenario] = []


def scenario(
    *numbers: int,
    title: str,
    seconds: float = 2.0,
    is_costly: bool = False,
    is_slow: bool = False,
    runs_alone: bool = False,
    needs_sdk: bool = True,
) -> Callable[[Callable[["Run"], None]], Callable[["Run"], None]]:
    """Adds a function to the list."""

    def add(run: Callable[["Run"], None]) -> Callable[["Run"], None]:
        SCENARIOS.append(Scenario(numbers, title, run, seconds, is_costly, is_slow, runs_alone, needs_sdk))
        return run

    return add


class Clusters:
    """Members that scenarios share. They start when the first scenario needs them."""

    def __init__(self, program: Path, scratch: Path, first_port: int, old_program: Path | None = None) -> None:
        self.program = program
        self.old_program = old_program
        self.scratch = scratch
        self.ports = Ports(first_port)
        self._lock = threading.Lock()
        self._open: Cluster | None = None
        self._secured: Cluster | None = None
        self._all: list[Cluster] = []

    def open(self) -> Cluster:
        """One member without authentication."""
        with self._lock:
            if self._open is None:
                self._open = self.create("open")
            return self._open

    def secured(self) -> Cluster:
        """One member with authentication."""
        with self._lock:
            if self._secured is None:
                self._secured = self.create("secured")
                secure(self._secured.store)
            return self._secured

    def create(
        self,
        name: str,
        size: int = 1,
        flags: tuple[str, ...] = (),
        program: Path | None = None,
        has_relays: bool | None = None,
        certificates: Path | None = None,
    ) -> Cluster:
        """New members for one scenario. With a folder for their certificates, they use TLS."""
        cluster = Cluster(program or self.program, self.scratch / name, size, self.ports, flags, has_relays)
        self._all.append(cluster)
        if certificates:
            cluster.use_tls(certificates)
        cluster.start()
        cluster.store.prepare()
        return cluster

    def close(self) -> None:
        for cluster in self._all:
            cluster.close()

    def kill(self) -> None:
        """Ends all members without waiting for anything."""
        for member in [member for cluster in self._all for member in cluster.members]:
            if not member.has_ended():
                os.kill(member.pid(), signal.SIGKILL)


def secure(store: Store) -> None:
    """Enables authentication. From then on, the store uses a token of the administrator."""
    store.run("access", "user", "create", "root", given="a long password")
    store.run("access", "bind", "add", "root", "root")
    token = store.run("access", "token", "issue", "scenarios", "--role", "root", "--whole-tenant", "--ttl", "1d")
    store.run("auth", "enable")
    store.token = token.split()[0]


@dataclass
class Run:
    """One scenario with one language."""

    language: Language
    clusters: Clusters
    scratch: Path
    is_thorough: bool = False
    """Whether the scenario uses its full number of faults or cases."""
    notes: list[str] = field(default_factory=list)
    """Figures for the line with the result."""
    _cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)
    _own: list[Cluster] = field(default_factory=list)

    @property
    def application(self) -> str:
        """The name of the scenario's application. A second attempt has another one."""
        return f"{self.language.name}-{self.scratch.name}"

    @property
    def limits(self) -> str:
        return f"{self.application}/limits"

    def open_store(self, value: Any = None) -> Store:
        """The shared member without authentication, with the application of this scenario and a document ``limits``."""
        return self._prepared(self.clusters.open().store, value)

    def secured_store(self, value: Any = None) -> Store:
        """The same with authentication."""
        return self._prepared(self.clusters.secured().store, value)

    def tenant_store(self) -> Store:
        """A tenant with the name of the application at the shared member, for compactions and quotas."""
        cluster = self.clusters.open()
        cluster.store.run("tenant", "create", self.application)
        store = Store(cluster.members, self.application)
        store.prepare()
        return self._prepared(store, None)

    def own_cluster(
        self,
        size: int = 1,
        value: Any = None,
        flags: tuple[str, ...] = (),
        program: Path | None = None,
        has_relays: bool | None = None,
        certificates: Path | None = None,
    ) -> Cluster:
        """New members, for scenarios that stop them."""
        name = f"{self.application}-{len(self._own)}"
        cluster = self.clusters.create(name, size, flags, program, has_relays, certificates)
        self._own.append(cluster)
        self.finally_call(cluster.close)
        self._prepared(cluster.store, value)
        return cluster

    def old_cluster(self) -> Cluster:
        """A member of an earlier release."""
        if self.clusters.old_program is None:
            raise NotApplicable("needs --old-program")
        return self.own_cluster(program=self.clusters.old_program)

    def _prepared(self, store: Store, value: Any) -> Store:
        store.create(self.application)
        store.put(self.limits, value or {"max_items": 1})
        return store

    def relay(self, member: Member | None = None) -> Relay:
        """A relay in front of a member, by default the shared one: outages for this scenario only."""
        relay = Relay(self.clusters.ports.take(), (member or self.clusters.open().members[0]).port)
        self.finally_call(relay.close)
        return relay

    def adapter(self, endpoints: str | None = None, **variables: str | Path) -> Adapter:
        """A new adapter. Variables have the names of the settings, such as ``token_file``."""
        named = {f"MERIDIAN_{name.upper()}": str(value) for name, value in variables.items()}
        named.setdefault("MERIDIAN_INSTANCE", self.application)
        named["MERIDIAN_ENDPOINTS"] = endpoints or self.clusters.open().endpoints
        return self.start(named)

    def start(self, variables: dict[str, str]) -> Adapter:
        """A new adapter with exactly these variables."""
        adapter = Adapter(self.language, variables, self.scratch / "adapter.log")
        self.finally_call(adapter.kill)
        return adapter

    def nobody(self) -> str:
        """An address at which no member answers. Its port is reserved, so that no other program does either."""
        reserved = socket.socket()
        self.finally_call(reserved.close)
        reserved.bind(("127.0.0.1", 0))
        return f"http://127.0.0.1:{reserved.getsockname()[1]}"

    def agent(
        self,
        cluster: Cluster,
        *arguments: str,
        through: Relay | list[Relay] | None = None,
        settings: dict[str, Any] | None = None,
        http: dict[str, Any] | None = None,
    ) -> Agent:
        """An agent that serves all documents. ``settings`` and ``http`` are further keys of its file."""
        relays = [through] if isinstance(through, Relay) else through
        command = [
            str(cluster.program),
            "agent",
            "--endpoints",
            ",".join(relay.url for relay in relays) if relays else cluster.endpoints,
            *arguments,
        ]
        agent = Agent(command, self.scratch, self.clusters.ports.take(), settings or {}, http or {})
        self.finally_call(agent.kill)
        agent.start()
        return agent

    def process(self, name: str, command: list[str], folder: Path, variables: dict[str, str]) -> Process:
        """Another program, which ends with the scenario."""
        process = Process(command, folder, variables, self.scratch / f"{name}.log")
        self.finally_call(process.kill)
        return process

    def finally_call(self, end: Callable[[], object]) -> None:
        """Calls a function at the end of the scenario, before those that were added earlier."""
        self._cleanup.callback(end)

    def folder(self, name: str) -> Path:
        """A folder for the cache, which does not exist yet."""
        return self.scratch / name / "cache"

    @contextlib.contextmanager
    def cleaned(self) -> Iterator[None]:
        """Ends everything that the scenario has started."""
        with self._cleanup:
            yield
