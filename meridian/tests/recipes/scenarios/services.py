"""Recipes in which two instances of a small service follow live values."""

import uuid

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from outside import get, receiver
from reader import Reader, until


def cache(reader: Reader) -> None:
    def lifetime(port: int) -> int:
        item = uuid.uuid4()
        get(f"{reader.url(port)}/price/{item}")
        return int(reader.output(f"redis-cli -p {reader.port(6390)} ttl price:1:{item}"))

    reader.start_member()
    reader.follow("cache", "Set it up")
    assert 500 < lifetime(8001) <= 600
    reader.follow("cache", "Change the lifetime")
    until("a lifetime of an hour", lambda: all(3500 < lifetime(port) <= 3600 for port in (8001, 8002)))
    reader.follow("cache", "Empty the cache")


def traced_users(exports: list[bytes]) -> set[str]:
    resources = (each for body in exports for each in ExportTraceServiceRequest.FromString(body).resource_spans)
    spans = (span for resource in resources for scope in resource.scope_spans for span in scope.spans)
    return {attribute.value.string_value for span in spans for attribute in span.attributes}


def logs_and_traces(reader: Reader) -> None:
    reader.start_member()
    with receiver(reader.port(4318), b"") as exports:
        reader.follow("logs-and-traces", "Set it up", "Look at one instance")
        get(f"{reader.url(8002)}/basket/elsewhere")
        reader.follow("logs-and-traces", "Let it end")
        get(f"{reader.url(8001)}/basket/afterwards")
        assert "basket of 'afterwards'" not in reader.read("web-1.log")
        assert "DEBUG" not in reader.read("web-2.log")
        until("spans", lambda: exports)
        assert traced_users(exports) == {"bob"}


def business_rules(reader: Reader) -> None:
    reader.start_member()
    reader.follow("business-rules", "Set it up", "Change the values", "Try a threshold on one instance")
    canary, other = (f"{reader.url(port)}/pay/retail/50" for port in (8001, 8002))
    until("the new threshold on the canary", lambda: get(canary) == "block 30.00")
    assert get(other) == "review 30.00"
    reader.follow("business-rules", "See it rolled back")
    assert "more errors than the others" in reader.output("meridian rollout show stricter")
    assert reader.output("meridian config get shop/fraud-thresholds /score/blockAt --env prod") == "99"
