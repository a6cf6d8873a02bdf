"""The companies, and the requests that build them.

Each application has 4 documents of 40 values, each with a schema and 4 layers, and has 4 flags and 6 secrets. It refers to
`platform/endpoints`, and has one user. There are 5 environments, and `prod` needs an approval.
"""

import uuid
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import dataclass

from server import PASSWORD, Server


@dataclass(frozen=True)
class Company:
    applications: int = 50
    past_changes: int = 1_000
    previews: int = 0
    """Empty children of `staging`, which are created last."""
    flags: int = 4
    """Those of the first application."""
    consoles: int = 20
    programs: int = 1_000


COMPANIES = {
    "usual": Company(),
    "tenfold": Company(applications=500, past_changes=10_000),
    "previews": Company(previews=45),
    "flags": Company(past_changes=100, previews=45, flags=2_000),
    "hundredfold": Company(applications=5_000, past_changes=100_000),
    "tiny": Company(applications=3, past_changes=12, previews=1, consoles=2, programs=5),
}
# Only these users have a password, because each hash takes long.
PEOPLE = {
    "root": "root",
    "ann": "meridian:on-call",
    "bob": "meridian:approver",
    "team": "meridian:editor/app-001",
}
_PARENTS = {"dev": "", "staging": "", "prod": "", "prod-eu": "prod", "prod-us": "prod"}
_STAGES = ("dev", "staging", "prod")
_DOCUMENTS = ("limits", "database", "cache", "http")
_WAITING_CHANGES = 10
_APPLICATIONS_PER_CHANGE = 25
# Earlier versions accept about 1,000 flags in a layer.
_FLAGS_PER_PROFILE = 500


def application(number: int) -> str:
    return f"app-{number:03}"


def new_text() -> str:
    return f"t{uuid.uuid4().hex[:8]}"


def new_secret(name: str) -> object:
    return {"name": name, "value": b64encode(uuid.uuid4().hex.encode()).decode()}


def new_value(document: str, path: str, environment: str = "") -> dict[str, object]:
    """A change of one value in a document such as `shop/limits`."""
    layer = _layer(document, f"environment/{environment}" if environment else "defaults")
    edit = {"set_path": {"layer": layer, "path": path, "value": new_text()}}
    return {"id": uuid.uuid4().hex, "reason": "tuning", "edits": [edit]}


def flags(numbers: range, rules_count: int = 2) -> object:
    rules = [
        {"name": "staff", "if": {"attribute": "team", "equals": "qa"}, "serve": "on"},
        {"name": "rollout", "split": [["on", 10], ["off", 90]]},
    ][-rules_count:]
    flag = {"description": "Shows a feature", "owner": "team", "variants": {"on": True, "off": False}}
    return {"flags": {f"f{number}": {**flag, "default": "off", "off": "off", "rules": rules} for number in numbers}}


def build(server: Server, company: Company) -> None:
    def apply(*edits: object) -> None:
        server.sign_in()
        server.root.post("/v1/changes", {"edits": edits})

    _add_users(server, company)
    apply(*_shared_objects())
    for first in range(0, company.applications, _APPLICATIONS_PER_CHANGE):
        numbers = range(company.applications)[first : first + _APPLICATIONS_PER_CHANGE]
        apply(*(edit for number in numbers for edit in _application(number, company.flags if number == 0 else 4)))

    # `prod` is protected afterwards, so that each of these needs only one request.
    for number in range(company.past_changes):
        turn, owner = divmod(number, company.applications)
        document = f"{application(owner)}/{_DOCUMENTS[turn % len(_DOCUMENTS)]}"
        server.sign_in()
        server.editor.post("/v1/changes", new_value(document, "/value_0", _STAGES[number % len(_STAGES)]))
    apply(_environment("prod", approvals=1))

    for number in range(_WAITING_CHANGES):
        document = f"{application(number % company.applications)}/cache"
        server.editor.post("/v1/waiting", new_value(document, f"/value_{number}", "prod"))
    for number in range(company.previews):
        apply(_environment(f"preview-{number}", parent="staging"))


def _add_users(server: Server, company: Company) -> None:
    teams = {f"user-{number:03}": f"meridian:editor/{application(number)}" for number in range(company.applications)}
    for name, role in (PEOPLE | teams).items():
        credential = {"password": PASSWORD} if name in PEOPLE else {"options": {"no_password": True}}
        server.root.post("/v3/auth/user/add", {"name": name, **credential})
        subject = {"kind": "SUBJECT_KIND_USER", "name": name}
        server.root.post("/v1/access/bind", {"subject": subject, "assignment": {"role": role}})
    server.root.post("/v3/auth/enable", {})


def _shared_objects() -> Iterator[object]:
    for name, parent in _PARENTS.items():
        yield _environment(name, parent=parent) if parent else _environment(name)
    yield {"set_application": {"name": "platform", "state": {}}}
    yield _content("platform/endpoints", "defaults", {"gateway": "gateway.example", "unused": "old.example"})

    properties = {f"value_{number}": {"type": "string", "maxLength": 200} for number in range(40)}
    for name in _DOCUMENTS:
        yield {"put_schema": {"name": name, "document": {"type": "object", "properties": properties}}}


def _application(number: int, flags_count: int) -> Iterator[object]:
    name = application(number)
    parts = [range(flags_count)[first:][:_FLAGS_PER_PROFILE] for first in range(0, flags_count, _FLAGS_PER_PROFILE)]
    profiles = [f"part-{part}" for part in range(1, len(parts))]
    yield {"set_application": {"name": name, "state": {"profiles": profiles}}}
    for place, part in zip(["defaults", *(f"profile/{profile}" for profile in profiles)], parts, strict=True):
        yield _content(f"{name}/flags", place, flags(part))

    for secret in range(6):
        yield {"set_secret": new_secret(f"{name}/secret-{secret}")}

    references = {"http": "${ref:platform/endpoints#/gateway}", "database": f"${{secret:{name}/secret-0}}"}
    for kind in _DOCUMENTS:
        document = f"{name}/{kind}"
        values = {f"value_{value}": f"{name} {value}" for value in range(39)}
        yield _content(document, "defaults", {**values, "value_39": references.get(kind, "none")})
        for stage in _STAGES:
            own = {f"value_{value}": f"{name} {stage}" for value in range(5)}
            yield _content(document, f"environment/{stage}", own)
        yield {"bind_schema": {"layer": _layer(document, "defaults"), "schema": kind}}


def _layer(document: str, place: str) -> object:
    owner, name = document.split("/")
    return {"application": owner, "document": name, "place": place}


def _content(document: str, place: str, content: object) -> object:
    return {"set_content": {"layer": _layer(document, place), "document": content}}


def _environment(name: str, **state: object) -> object:
    return {"set_environment": {"name": name, "state": state}}
