"""The requests that the console repeats after an event (client/console/src/screens/home and shell).

Both programs get the requests of the present console.
"""

from collections.abc import Collection
from typing import Any
from urllib.parse import quote

from cluster import Refused
from connection import Connection

CONFIG, CHANGES, SECRETS = TOPICS = ("TOPIC_CONFIG", "TOPIC_CHANGES", "TOPIC_SECRETS")
_OF_EVERYBODY = {
    "/v1/environments": {CONFIG},
    "/v1/applications": {CONFIG},
    "/v1/halt": {CHANGES, "TOPIC_CLUSTER"},
    "/v1/waiting?plans=20": {CONFIG, CHANGES},
    "/v1/alerts?state=firing": {CONFIG, CHANGES},
    "/v1/rollouts": {CONFIG, CHANGES},
}
_OF_ADMINISTRATORS = {"/v1/incidents": {CONFIG, CHANGES}, "/v1/exceptions?limit=1000": {CONFIG, CHANGES}}
_KILL_SWITCH_APPLICATIONS = 8


def first_page(user: Connection, topics: Collection[str] = TOPICS, is_administrator: bool = False) -> None:
    for path, causes in (_OF_EVERYBODY | (_OF_ADMINISTRATORS if is_administrator else {})).items():
        if causes.intersection(topics):
            user.get(path)
    if CONFIG in topics or SECRETS in topics:
        timeline(user, "protected=true", 10)
    if CONFIG in topics:
        _kill_switches(user)


def timeline(user: Connection, query: str, enough: int) -> None:
    """Pages can be empty, so the console requests at most `enough` of them."""
    missing, before = enough, ""
    for _ in range(enough):
        page = user.get(f"/v1/timeline?{query}{before}&limit={missing}")
        missing, before = missing - len(page["changes"]), f"&before={page['next']}"
        if missing <= 0 or not page["next"]:
            return


def _kill_switches(user: Connection) -> None:
    page = user.get("/v1/documents?document=flags")
    documents: list[Any] = page["documents"]
    while page["next"]:
        page = user.get(f"/v1/documents?document=flags&after={quote(page['next'])}")
        documents += page["documents"]

    documents.sort(key=lambda document: -max(layer["stamp"]["unix_ms"] for layer in document["layers"]))
    for document in documents[:_KILL_SWITCH_APPLICATIONS]:
        user.get(f"/v1/config/{document['application']}/flags?environment=prod")
        try:
            user.get(f"/v1/applications/{document['application']}/flag-states?environment=prod")
        except Refused as refusal:
            # Earlier versions lack this path.
            if "NO_SUCH_PATH" not in str(refusal):
                raise
