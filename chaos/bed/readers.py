"""The programs and requests beside the learners. They have a token that may only read, and no cache."""

import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import network
from adapter import PATIENCE, Adapter, Failed, Language, ensure, expect, with_variables
from continents import FAR, GREETING, Continents
from hosts import Host, Response

_SDK = Path(__file__).resolve().parents[2] / "client/python"
_DOCUMENT = "/v1/config/shop/limits?environment=prod"
_NOTICE_SECONDS = 20


def _variables(site: Continents) -> dict[str, str]:
    return {
        "MERIDIAN_ENDPOINTS": site.endpoints,
        "MERIDIAN_CACERT": str(site.authority),
        "MERIDIAN_TOKEN_FILE": str(site.token_file),
        "MERIDIAN_REGION": FAR,
    }


def start_program(site: Continents, name: str, only: Host | None = None) -> Adapter:
    """A program with the SDK for Python that follows `shop/limits`. It knows all members, or only one."""
    language = Language("python", _SDK, (*network.at(FAR), sys.executable, "-B", "conformance/adapter.py"), {}, _SDK)
    variables = _variables(site) | {"MERIDIAN_INSTANCE": name} | ({"MERIDIAN_ENDPOINTS": only.url} if only else {})
    program = Adapter(language, variables, site.folder / f"{name}.log")
    try:
        program.do("open", id="a", application="shop", document="limits", environment="prod", type="any")
    except Failed:
        program.kill()
        raise
    return program


def ask(site: Continents, host: Host, path: str, body: object = None, seconds: float = 5 * PATIENCE) -> Response:
    method = "GET" if body is None else "POST"
    token = site.key_token if path.startswith("/v3/") else site.token_file.read_text().strip()
    return site.exchange(host, method, path, body, token, seconds)


def _is_marked(response: Response) -> bool:
    return response.headers["meridian-source"] == "memory" and "meridian-staleness-ms" in response.headers


def wait_until_cut_off(site: Continents) -> None:
    """Gives the learners time to start, and to notice the cut. If they do not, the checks report it."""
    end = time.monotonic() + _NOTICE_SECONDS * PATIENCE
    for host in site.learners:
        while time.monotonic() < end and not _is_marked(ask(site, host, f"{_DOCUMENT}&serializable=true")):
            time.sleep(0.2)


def _read_stale(site: Continents, host: Host, path: str, body: object, expected: str) -> None:
    response = ask(site, host, path, body)
    ensure(response.status == 200, f"status {response.status}: {response.text}")
    ensure(expected in "".join(response.text.split()), f"{response.text} lacks {expected}")
    ensure(_is_marked(response), "the answer is not marked as stale")


def _read_linearizably(site: Continents, host: Host, path: str, body: object) -> None:
    response = ask(site, host, path, body, seconds=3)
    ensure(response.status in (0, 503, 504), f"must be unavailable, but has status {response.status}: {response.text}")


def _start_sdk(site: Continents, version: int) -> None:
    program = start_program(site, "starter")
    try:
        expect((program.value(), program.status()["state"]), ({"version": version}, "stale"), "value and state")
    finally:
        program.kill()


def _start_command(site: Continents, version: int) -> None:
    command = [*network.at(FAR), str(site.program), "run", "shop/limits", "--env=prod", "--", "printenv", "VERSION"]
    variables = with_variables(_variables(site))
    done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120, check=False)
    ensure(done.returncode == 0, done.stderr.strip())
    expect(done.stdout.strip(), str(version), "the variable")
    ensure("cut off" in done.stderr or "stale" in done.stderr, f"no warning about stale values: {done.stderr!r}")


def checks_while_cut_off(site: Continents, version: int) -> dict[str, Callable[[], None]]:
    """What must hold in the region, by name. `version` is the last one before the cut."""
    local = {
        "document": (f"{_DOCUMENT}&serializable=true", None, f'"version":{version}}}'),
        "key": ("/v3/kv/range", GREETING | {"serializable": True}, '"value":"aGVsbG8="'),
        "OFREP": ("/flags/shop/prod/ofrep/v1/evaluate/flags/pay", {"context": {"targetingKey": "ann"}}, '"value":'),
        "Spring": ("/spring/shop/prod", None, f'version":{version}'),
        "Vault": ("/v1/secret/data/shop/db", None, '"password":"s3cret"'),
    }
    linearizable = {"document": (_DOCUMENT, None), "key": ("/v3/kv/range", GREETING)}

    checks: dict[str, Callable[[], None]] = {
        "start of a program with an SDK": partial(_start_sdk, site, version),
        "start of `meridian run`": partial(_start_command, site, version),
    }
    for host in site.learners:
        for name, (path, body, expected) in local.items():
            checks[f"local read at {host.name} ({name})"] = partial(_read_stale, site, host, path, body, expected)
        for name, request in linearizable.items():
            checks[f"linearizable read at {host.name} ({name})"] = partial(_read_linearizably, site, host, *request)
    return checks


def faults_while_cut_off(site: Continents, version: int) -> list[str]:
    """Runs these checks side by side. Each fault begins with the name of its check."""
    checks = checks_while_cut_off(site, version)
    with ThreadPoolExecutor(len(checks)) as pool:
        results = {name: pool.submit(check) for name, check in checks.items()}
    return [f"{name}: {result.exception()}" for name, result in results.items() if result.exception()]
