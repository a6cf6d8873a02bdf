"""Every way of delivery gives the table to its real reader unchanged, or Meridian names the variable."""

import json
import re
import urllib.error
import urllib.request
from collections.abc import Callable
from functools import partial
from urllib.parse import urlencode

from adapter import ensure, eventually, expect
from delivery import readers
from delivery.commands import Answer, environment_of, meridian
from delivery.table import TARGETS, VALUES, Target, check, put_document, put_flags
from scenario import Run, scenario

# These have no syntax for some values. All others must deliver each one.
_LIMITED = ("dotenv", "docker")


def _http(url: str, headers: dict[str, str], body: object = None) -> Answer:
    content = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, content, headers | {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return Answer(True, response.read().decode(), response.headers.get("Meridian-Warning", ""))
    except urllib.error.HTTPError as error:
        return Answer(False, "", error.read().decode())


def _headers(target: Target) -> dict[str, str]:
    return {"Meridian-Region": target.region, "Meridian-Labels": target.label_list}


def _choices(run: Run, option: str) -> list[str]:
    """The values of an option of `config get`, from the error for a wrong one."""
    told = meridian(run, {}, "config", "get", run.limits, f"--{option}=wrong").told
    found = re.search(r"\w+(, \w+)+ (or|and) \w+", told)
    assert found, told
    return re.split(r", | or | and ", found.group())


def _export(run: Run, document: str, target: Target, options: dict[str, str]) -> Answer:
    named = options | {"env": target.environment, "region": target.region}
    arguments = [f"--{name}={value}" for name, value in named.items()]
    return meridian(run, {}, "config", "get", document, *arguments, *target.label_options)


def _agent_file(run: Run, document: str, target: Target, options: dict[str, str]) -> Answer:
    file = run.scratch / "written"
    file.unlink(missing_ok=True)
    lines = [f'labels.{name} = "{value}"' for name, value in target.labels.items()] + ["[[file]]"]
    lines += [f'{name} = "{value}"' for name, value in (options | {"document": document, "to": str(file)}).items()]
    (run.scratch / "files.toml").write_text("\n".join(lines))
    answer = meridian(run, target.variables, "agent", "--config=files.toml", "--once")
    return Answer(answer.is_success, file.read_bytes().decode() if answer.is_success else "", answer.told)


def _endpoint(url: str, document: str, target: Target, options: dict[str, str]) -> Answer:
    named = {"environment": target.environment, "region": target.region, "labels": target.label_list}
    query = urlencode({name: value for name, value in named.items() if value} | {"format": options["format"]})
    return _http(f"{url}/v1/config/{document}?{query}", {})


def _remove_refused(run: Run, document: str, options: dict[str, str]) -> str:
    """Removes the values that a format refuses, one by one, and returns their names."""
    refused: list[str] = []
    while not (answer := _export(run, document, TARGETS[0], options)).is_success:
        named = [name for name in VALUES if name in answer.told and name not in refused]
        ensure(len(named) == 1, f"the refusal names no variable: {answer.told}")
        refused += named
        run.clusters.open().store.run("config", "unset", document, f"/{named[0]}")
    return " ".join(refused)


@scenario(130, title="the table through an SDK", seconds=5)
def through_sdk(run: Run) -> None:
    store, document = run.open_store(), f"{run.application}/table"
    put_document(store, document)
    put_flags(store, run.application)
    for name, value in VALUES.items():
        store.put_secret(f"{run.application}/{name}", value)

    for target in TARGETS:
        adapter = run.adapter(environment=target.environment, region=target.region)
        adapter.open(document, "any", environment=None, labels=target.labels)
        check("a document", adapter.value(), target.expected)

        cases = [{"name": name, "type": "string", "default": "?", "context": {}} for name in target.expected]
        place = {"environment": target.environment, "labels": target.labels}
        results = adapter.do("flags", application=run.application, cases=cases, **place)["results"]
        check(
            "flags", {name: one["value"] for name, one in zip(target.expected, results, strict=True)}, target.expected
        )

    secrets = {name: adapter.do("secret", name=f"{run.application}/{name}@prod")["value"] for name in VALUES}
    check("secrets", secrets, VALUES)


@scenario(131, title="the table through files", seconds=30, needs_sdk=False)
def through_files(run: Run) -> None:
    store, cluster = run.open_store(), run.clusters.open()
    endpoints = {"a member": cluster.endpoints, "the agent's endpoint": run.agent(cluster).url}
    kinds = {name: {"format": name} for name in _choices(run, "format") if name not in ("env", "text")}
    kinds |= {name: {"format": "env", "reader": name} for name in _choices(run, "reader")}
    expect(set(readers.READERS), set(kinds), "the formats that have a reader")

    for kind, options in kinds.items():
        document, file = f"{run.application}/{kind}", run.scratch / f"read.{kind}"
        put_document(store, document)
        refused = _remove_refused(run, document, options) if kind in _LIMITED else ""
        ways: dict[str, Callable[[str, Target, dict[str, str]], Answer]]
        ways = {"config get": partial(_export, run), "the agent's file": partial(_agent_file, run)}
        if options.get("reader", "dotenv") == "dotenv":
            ways |= {name: partial(_endpoint, url) for name, url in endpoints.items()}

        for target in TARGETS:
            answers = {way: deliver(document, target, options) for way, deliver in ways.items()}
            ensure(all(answer.is_success for answer in answers.values()), f"{kind}: {answers}")
            contents = {answer.content.rstrip("\n") for answer in answers.values()}
            ensure(len(contents) == 1, f"{kind}: the ways give different files: {contents}")

            file.write_bytes(answers["config get"].content.encode())
            for reader, read in readers.READERS[kind].items():
                found = read(file)
                for way, answer in answers.items():
                    told = re.findall(f"{reader} would change [^;]*", answer.told) if kind in _LIMITED else []
                    check(f"{kind} from {way} in {reader}", found, target.expected, " ".join([refused, *told]))


@scenario(132, title="the table through run, OFREP and Vault", seconds=8, needs_sdk=False)
def through_protocols(run: Run) -> None:
    store, cluster, shop = run.open_store(), run.clusters.open(), run.application
    put_document(store, f"{shop}/table")
    put_flags(store, shop)
    agent = run.agent(cluster, http={"secrets": True})

    for url in (cluster.endpoints, agent.url):
        for target in TARGETS:
            variables = target.variables | {"MERIDIAN_ENDPOINTS": url}
            for source in (shop, f"{shop}/table"):
                check(
                    f"run {source}", environment_of(run, variables, source, *target.label_options)[0], target.expected
                )
            path = f"/flags/{shop}/{target.environment}/ofrep/v1/evaluate/flags"
            flags = json.loads(_http(url + path, _headers(target), {"context": {}}).content)["flags"]
            check("OFREP", {flag["key"]: flag["value"] for flag in flags}, target.expected)

    # Secrets differ only by environment, which is the namespace of Vault.
    for name, value in VALUES.items():
        store.put_secret(f"{shop}/vault/{name}@prod", value)
    client = "hvac.Client(given, token='none', namespace='prod').secrets.kv.v2"
    read = f"{client}.read_secret_version('{shop}/vault', raise_on_deleted_version=True)['data']['data']"
    check("Vault", readers.python("hvac", read, cluster.endpoints), VALUES)

    expected = {f"VAULT_{name}": value for name, value in VALUES.items()}.items()
    variables = {"MERIDIAN_ENDPOINTS": agent.url, "MERIDIAN_ENVIRONMENT": "prod"}
    eventually(5.0, "run has the secrets", lambda: expected <= environment_of(run, variables, shop)[0].items())

    # The format `text` has one value.
    for name, value in VALUES.items():
        store.put(f"{shop}/{name}", value)
        for url in (cluster.endpoints, agent.url):
            expect(_endpoint(url, f"{shop}/{name}", TARGETS[0], {"format": "text"}).content, value, name)


@scenario(133, title="the table through Spring Boot", seconds=40, is_slow=True, needs_sdk=False)
def through_spring(run: Run) -> None:
    put_document(run.open_store(), f"{run.application}/application")
    start, url = readers.spring(run.scratch), f"{run.clusters.open().endpoints}/spring"
    for target in TARGETS:
        check("Spring", start(url, run.application, target.environment, _headers(target)), target.expected)
