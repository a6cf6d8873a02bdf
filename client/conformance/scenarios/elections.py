"""Leader elections, shared with etcd's election service."""

from base64 import b64decode, b64encode
from typing import Any

from adapter import ensure, expect
from scenario import Run, scenario
from scenarios.versions import Service, holds

# `Service.queue` has the keys below this name.
_NAME = "svc/lock"


def call_etcd(service: Service, method: str, **fields: Any) -> Any:
    return service.store.request(
        "POST", f"/v3/election/{method}", {"name": b64encode(_NAME.encode()).decode()} | fields
    )


@scenario(195, title="elections", seconds=6)
def elections(run: Run) -> None:
    service = Service.shared(run)
    first, second = service.start(), service.start()

    def expect_leader(value: str) -> None:
        """The SDK, its observer and etcd's service must agree."""
        expect(second.do("leader", key=_NAME)["entry"]["value"], value, "the leader")
        expect(b64decode(call_etcd(service, "leader")["kv"]["value"]).decode(), value, "the leader for etcd's clients")
        second.wait_for("leader", 5.0, id="o", value=value)

    expect(second.do("leader", key=_NAME)["entry"], None, "the leader without candidates")
    second.do("observe", id="o", key=_NAME)

    # A client of etcd leads, and the SDK waits for it.
    lease = service.store.request("POST", "/v3/lease/grant", {"TTL": 600})["ID"]
    won = call_etcd(service, "campaign", lease=lease, value=b64encode(b"etcd").decode())
    waiting = first.send("campaign", id="a", key=_NAME, value="first", ttl=60)
    service.wait_for_queue(2)
    expect_leader("etcd")
    ensure(not first.has_answered(waiting), "a candidate waits for the leader")
    service.store.request("POST", "/v3/election/resign", {"leader": won["leader"]})
    token = first.answer(waiting)["token"]
    expect_leader("first")

    # A new value changes neither the key nor the fencing token.
    first.do("proclaim", id="a", value="proclaimed")
    expect_leader("proclaimed")
    [key] = service.queue.content()
    stored = service.queue.stored(key.removeprefix(service.queue.prefix))
    expect((key, token), (f"{_NAME}/{int(stored['lease']):x}", int(stored["create_revision"])), "key and token")
    ensure(holds(first, "a") and not first.find("lock_lost"), "the leader stays after `proclaim`")

    waiting = second.send("campaign", id="b", key=_NAME, value="second", ttl=60)
    service.wait_for_queue(2)
    first.do("close", id="a")
    ensure(second.answer(waiting)["token"] > token, "the token grows")
    expect_leader("second")

    # A deposed leader learns of it, and cannot write its key again.
    [key] = service.queue.content()
    service.queue.write({key.removeprefix(service.queue.prefix): None})
    second.wait_for("lock_lost", 3.0, id="b")
    ensure("code" in second.ask("proclaim", id="b", value="deposed"), "`proclaim` of a deposed leader fails")
    expect((holds(second, "b"), service.queue.content()), (False, {}), "`held` and keys of a deposed leader")

    observed = [one["value"] for one in second.find("leader", id="o") if one["value"] is not None]
    expect(observed, ["etcd", "first", "proclaimed", "second"], "observed leaders")

    first.do("campaign", id="c", key=_NAME, value="last", ttl=60)
    first.end()
    expect(service.queue.content(), {}, "keys after `close` of the client")
    second.end()
