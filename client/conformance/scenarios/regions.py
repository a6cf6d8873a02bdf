"""Programs beside a learner, whose voter is in another region."""

import subprocess
import time
from typing import Any

from adapter import Adapter, ensure, ensure_fast, eventually, expect, with_variables
from keyspace import Keys
from relay import Relay, endpoints
from scenario import Run, scenario, secure
from scenarios.access import allow, token_file
from scenarios.connections import secured_member
from scenarios.flag_definitions import PRO, Flags, define, store_keys
from scenarios.live_secrets import open_secret
from scenarios.watches import received, wait_for_revision, watch

_RULES = "--max-rules-age=24h"


class Regions:
    """A voter in eu and a learner in us, with authentication."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.cluster = run.own_cluster(flags=("--region=eu", _RULES), has_relays=True)
        self.learner = self.cluster.add_learner("--region=us", _RULES)
        self.store = self.cluster.store
        self.keys = Keys(self.store, run.application)

        secure(self.store)
        self.token = token_file(run, self.store)
        allow(run, self.store, "read,watch,evaluate")
        allow(run, self.store, "reveal", "secret/environment/prod")
        self.store.run("access", "grant", "add", run.application, "read,list,watch,write", "--prefix", self.keys.prefix)

        define(run, self.store)
        self.number = 0
        self.change()

    def routes(self) -> tuple[list[Relay], Relay]:
        """Three new addresses of the voter, and one of the learner."""
        return [self._run.relay(self.cluster.members[0]) for _ in range(3)], self._run.relay(self.learner)

    def change(self) -> None:
        self.number += 1
        self.store.put(self._run.limits, {"max_items": self.number})
        self.store.put_secret(f"{self._run.application}/db", str(self.number))
        self._revision = self.keys.write({"number": str(self.number)})[0].revision

    def start(self, addresses: str, state: str, **variables: Any) -> Adapter:
        """A program with a document, a secret, flags and a live map, all in this state."""
        adapter = self._run.adapter(addresses, token_file=self.token, **variables)
        adapter.do("clock")

        began = time.monotonic()
        expect(adapter.open(self._run.limits).get("state"), state, "state of the document")
        expect(open_secret(self._run, adapter).get("state"), state, "state of the secret")
        flags = Flags(self._run, adapter)
        eventually(3.0, "the flags arrive", lambda: flags.evaluate("basket", False, PRO)["value"])
        ensure_fast(time.monotonic() - began, 3.0, "the start")

        watch(adapter, self.keys)
        self.expect_state(adapter, state)
        return adapter

    def restart_with_newer_cache(self, current: str, cut_off: str) -> Adapter:
        """A program that has cached the data of a current member, and then only reaches an older copy."""
        run, folder = self._run, self._run.folder("newer")

        def files() -> dict[str, bytes]:
            return {file.name: file.read_bytes() for file in folder.glob("*.last")}

        earlier = self.start(current, "connected", cache=folder)
        eventually(5.0, "the document, secret, flags and keys are cached", lambda: len(files()) >= 4)
        earlier.end()
        before = files()

        # Flags come first. Otherwise the document would protect them, because they share its stream.
        adapter = run.adapter(cut_off, token_file=self.token, cache=folder)
        flags = Flags(run, adapter)
        eventually(5.0, "the cached flags are used", lambda: flags.evaluate("basket", False, PRO)["value"])
        expect(adapter.open(run.limits).get("state"), "from-cache", "state of a newer document")
        expect(open_secret(run, adapter).get("state"), "from-cache", "state of a newer secret")
        watch(adapter, self.keys)

        # The streams offer the older data meanwhile.
        time.sleep(1.5)
        self.expect_latest(adapter)
        ensure(files() == before, "the newer cache stays")
        return adapter

    def expect_state(self, adapter: Adapter, state: str) -> None:
        for id in ("a", "s"):
            adapter.wait_for_state(state, 15.0, id)
        eventually(15.0, f"the keys are {state}", lambda: adapter.do("keys", id="w")["state"] == state)
        flags, provider = Flags(self._run, adapter), "stale" if state == "stale" else "ready"
        eventually(15.0, f"flags are {provider}", lambda: flags.evaluate("constant", False)["provider"] == provider)

    def expect_latest(self, adapter: Adapter) -> None:
        """The program gets the last change, and has neither lost one nor gone back."""
        eventually(15.0, "the document arrives", lambda: adapter.value()["max_items"] == self.number)
        eventually(15.0, "the secret arrives", lambda: adapter.value("s") == str(self.number))
        wait_for_revision(adapter, self._revision, 15.0)

        documents = [one["value"]["max_items"] for one in adapter.find("changed", id="a")]
        expect(documents, sorted(set(documents)), "the order of the documents")
        first = int(adapter.find("keys", id="w")[0]["events"][0]["value"])
        numbers = [str(number) for number in range(first + 1, self.number + 1)]
        expect([event.value for event in received(adapter)], numbers, "the events of the key")
        ensure("restore" not in adapter.logged(), "a member that is behind is taken for a restored cluster")


@scenario(103, title="own region first, and again", seconds=20, is_costly=True)
def own_region(run: Run) -> None:
    regions = Regions(run)
    far, near = regions.routes()
    adapter = regions.start(endpoints([*far, near]), "connected", region="us")

    def is_at_home() -> bool:
        """Whether the next change arrives without passing through the other region."""
        for relay in far:
            relay.answers = bytearray()
        regions.change()
        regions.expect_latest(adapter)
        time.sleep(0.5)
        # In JSON, keys are Base64.
        signs = (run.application.encode(), b"max_items", b'"events"')
        return not any(sign in (relay.answers or b"") for relay in far for sign in signs)

    eventually(5.0, "the program uses its own region", is_at_home)
    adapter.do("kv_put", key=regions.keys.name("number"), value=str(regions.number + 1))
    regions.number += 1

    near.block()
    ensure(not is_at_home(), "changes arrive through the other region")
    near.unblock()
    eventually(20.0, "the program returns to its own region", is_at_home)


@scenario(104, title="region that is cut off", seconds=35, is_costly=True)
def cut_off_region(run: Run) -> None:
    regions = Regions(run)
    store_keys(run, regions.store, "ann")
    far, near = regions.routes()
    addresses = endpoints([*far, near])
    running = regions.start(addresses, "connected", region="us")
    detour, _ = regions.routes()
    connected = regions.start(endpoints([*detour, near]), "connected", region="us")

    regions.cluster.cut_off(regions.learner)
    for relay in far:
        relay.block()
    regions.expect_state(running, "stale")

    # With a region, without one, behind a load balancer, and behind an agent.
    started = [
        regions.start(addresses, "stale", region="us"),
        regions.start(addresses, "stale"),
        regions.start(near.url, "stale", region="us"),
    ]
    for adapter in (running, *started):
        regions.expect_latest(adapter)
        expect(adapter.do("secret", name=f"{run.application}/db@prod")["value"], "1", "a secret that is read once")
    expect(Flags(run, started[0]).evaluate("vip", False, PRO)["value"], True, "a flag with stored keys")
    agent = run.agent(regions.cluster, "--token-file", str(regions.token), through=[*far, near])
    behind_agent = run.adapter(agent.url)
    expect(behind_agent.open(run.limits).get("state"), "stale", "state behind an agent")
    command = [str(regions.cluster.program), "run", run.limits, "-e", "prod", "--", "printenv", "MAX_ITEMS"]
    variables = with_variables({"MERIDIAN_ENDPOINTS": addresses, "MERIDIAN_TOKEN_FILE": str(regions.token)})
    expect(subprocess.check_output(command, env=variables, stderr=subprocess.PIPE, timeout=60), b"1\n", "`run`")
    if run.language.name != "rust":
        for id in ("a", "s"):
            ensure("code" in started[2].ask("refresh", id=id), f"`refresh` of {id!r} fails")
    strict = started[0].send("kv_get", key=regions.keys.name("number"))

    # A current member is better than a near one, and its changes stay when it is lost, too.
    regions.change()
    regions.expect_latest(connected)
    regions.expect_state(connected, "connected")
    restarted = regions.restart_with_newer_cache(endpoints(detour), near.url)
    for relay in detour:
        relay.stop()
    regions.expect_state(connected, "stale")
    ensure("code" in started[0].answer(strict), "a linearizable read fails")
    regions.expect_latest(connected)

    regions.cluster.reconnect()
    for adapter in (running, connected, restarted, *started):
        regions.expect_latest(adapter)
        regions.expect_state(adapter, "connected")
    if run.language.name != "rust":
        for id in ("a", "s"):
            started[2].do("refresh", id=id)
    behind_agent.wait_for("changed", 15.0, value={"max_items": 2, "countries": []})
    behind_agent.wait_for_state("connected", 5.0)


@scenario(105, title="distant members with TLS", seconds=14, is_costly=True)
def distant_members(run: Run) -> None:
    cluster, _, variables = secured_member(run, prepare=lambda store: store_keys(run, store, "ann"))
    relays = [run.relay(cluster.members[0]) for _ in range(2)]
    for relay in relays:
        # Longer than a program waits for a flag whose last result it has.
        relay.delay_seconds = 0.35
    addresses = endpoints(relays).replace("http:", "https:")
    adapter = run.start(variables | {"MERIDIAN_ENDPOINTS": addresses, "MERIDIAN_INSTANCE": "-"})
    expect(adapter.open(run.limits).get("state"), "connected", "state")
    flags = Flags(run, adapter)
    eventually(10.0, "the flag is evaluated", lambda: flags.evaluate("vip", False, PRO)["value"])

    def keeps_connections() -> bool:
        before = sum(relay.accepted for relay in relays)
        for _ in range(4):
            expect(flags.evaluate("vip", False, PRO)["value"], True, "the flag")
            time.sleep(0.5)
        return sum(relay.accepted for relay in relays) == before

    eventually(8.0, "evaluations need no new connections", keeps_connections)
