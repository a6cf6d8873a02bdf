"""The variables that `meridian run APPLICATION` gives a program."""

import dataclasses
import json

from adapter import Adapter, ensure, eventually, expect
from delivery.commands import environment_of, meridian
from delivery.readers import READERS
from scenario import Run, scenario

_PROD = {"MERIDIAN_ENVIRONMENT": "prod"}
_NAMES = {
    "DB_PASSWORD": "it's$ecret9",
    "http_proxy": "a",
    "HTTP_PROXY": "b",
    "TF_VAR_region": "007",
    "discovery.type": "1.10",
    "Logging__LogLevel__Microsoft.AspNetCore": "Warning",
    "_JAVA_OPTIONS": "",
    "2FA_KEY": "true",
    "NO_MASK": "********",
}


@scenario(134, title="from an env file to a program", needs_sdk=False)
def env_file(run: Run) -> None:
    store, file = run.open_store(), run.scratch / ".env"
    file.write_text("".join(f"{name}={value}\n" for name, value in _NAMES.items()))

    new = f"{run.application}-new"
    store.run("secret", "import", "env", str(file), "--application", new, "--env=prod", "--apply")
    expect(environment_of(run, _PROD, new), (_NAMES, ""), "as secrets")
    ensure("--env" in environment_of(run, {}, new)[1], "the secrets of prod are missing without a note")
    ensure("prod" in meridian(run, {}, "secret", "get", f"{new}/http_proxy").told, "no hint names the environment")

    store.run("config", "set", f"{run.application}/settings", "--file", str(file))
    expect(environment_of(run, _PROD, run.application), (_NAMES | {"MAX_ITEMS": "1"}, ""), "as a document")

    store.put(run.limits, {"Log": {"Microsoft.AspNetCore": "Warning", "my-client": "Debug"}})
    found, told = environment_of(run, {}, run.limits, "--separator=__")
    ensure("LOG__MICROSOFT.ASPNETCORE" in found and "/Log/my-client" in told, f"for .NET: {found} {told}")
    ensure("Log__my-client" in environment_of(run, {}, run.limits, "--separator=__", "--exact-names")[0], "renamed")


@scenario(135, title="conflicts and overrides in run", needs_sdk=False)
def conflicts(run: Run) -> None:
    store, shop = run.open_store(), run.application
    store.put_secret(f"{shop}/db/password", "s3cret")
    store.put(f"{shop}/settings", {"db": {"password": f"${{secret:{shop}/db/password}}"}})
    store.put(f"{shop}/nginx.conf", "events {}")
    store.put_secret(f"{shop}/keystore", "a\0b")
    store.run("flag", "create", f"{shop}/dark")
    store.run("secret", "put", f"{shop}/customer", "--subject=ann", given="Ann")
    found, told = environment_of(run, _PROD, shop)
    expect(found, {"MAX_ITEMS": "1", "DB_PASSWORD": "s3cret"}, "values and secrets")
    ensure("nginx.conf" in told and "keystore" in told, "a document is left out without a note")
    _, told = environment_of(run, _PROD, shop, f"--exclude={shop}/DB_PASSWORD", f"--exclude={shop}/db/password")
    ensure(f"no secret: {shop}/DB_PASSWORD\n" in told, f"an exclusion without effect: {told}")

    (run.scratch / "local").write_text("DB_PASSWORD=mine\n")
    found, told = environment_of(run, {"MAX_ITEMS": "9"}, shop, "--override-file=local", "--override=MAX_ITEMS")
    expect(found, {"MAX_ITEMS": "9", "DB_PASSWORD": "mine"}, "overrides")
    ensure("overridden locally: DB_PASSWORD, MAX_ITEMS" in told and "mine" not in told, told)
    ensure("MAX_ITEMS" in meridian(run, {"MAX_ITEMS": "9"}, "run", shop, "--", "true").told, "replaced silently")

    store.put_secret(f"{shop}/MAX_ITEMS", "hidden")
    store.put(f"{shop}/more", {"max": {"items": 2}})
    for kept, excluded in (("more", "MAX_ITEMS"), ("MAX_ITEMS", "more")):
        answer = meridian(run, {}, "run", shop, f"--exclude={shop}/{excluded}", "--", "true")
        names_both = run.limits in answer.told and f"{shop}/{kept}" in answer.told
        ensure(not answer.is_success and names_both and "hidden" not in answer.told, f"two sources: {answer}")
    found, told = environment_of(run, {}, run.limits, f"{shop}/more")
    ensure(found == {"MAX_ITEMS": "2"} and "MAX_ITEMS" in told, f"named documents: {found} {told}")


@scenario(136, title="run with the least token, and its cache", seconds=8, needs_sdk=False)
def permissions(run: Run) -> None:
    store, shop = run.secured_store(), run.application
    relay = run.relay(run.clusters.secured().members[0])
    store.put_secret(f"{shop}/API_KEY@prod", "s3cret")

    def with_token(*options: str) -> dict[str, str]:
        token = store.run("access", "token", "issue", "--ttl=1h", *options).split()[0]
        return _PROD | {"MERIDIAN_ENDPOINTS": relay.url, "MERIDIAN_TOKEN": token}

    reader = with_token(f"{shop}-reader", "--role=meridian:reader", "--config", f"--path=environment/prod/{shop}")
    for variables in (reader, with_token(f"--app={shop}", "--env=staging")):
        answer = meridian(run, variables, "run", shop, "--", "true")
        ensure(not answer.is_success and "denied" in answer.told and "API_KEY" not in answer.told, str(answer))

    own = with_token(f"--app={shop}", "--env=prod") | {"MERIDIAN_CACHE": str(run.folder("run"))}
    expected = {"MAX_ITEMS": "1", "API_KEY": "s3cret"}
    expect(environment_of(run, own, shop), (expected, ""), "from a member")
    relay.close()
    found, told = environment_of(run, own, shop)
    ensure(found == expected and "cache" in told, f"from the cache: {found} {told}")
    files = [file for file in run.folder("run").rglob("*") if file.is_file()]
    ensure(all(b"s3cret" not in file.read_bytes() for file in files), "the cache is not encrypted")


@scenario(137, title="commands name what they ignore", needs_sdk=False)
def notes(run: Run) -> None:
    store = run.open_store()
    revision = store.put(run.limits, {"smtp": {"port": 25}})
    store.put_secret(f"{run.application}/key", "later")
    for command, expected in [
        (f"config set {run.limits} /a 1", "ignores MERIDIAN_ENVIRONMENT"),
        (f"secret rotate {run.application}/key", "ignores MERIDIAN_ENVIRONMENT"),
        (
            f"config rollback --application {run.application} --to {revision} --dry-run -o simple",
            f"{run.application}/key",
        ),
        (f"config get {run.limits}", "ignores MERIDIAN_ENVIRONMENT"),
        (f"run {run.limits} --env staging -- true", "MERIDIAN_ENVIRONMENT=prod is ignored"),
        (f"run {run.application} --env production -- true", "did you mean `prod`"),
        (f"run {run.application} npm start", "after two hyphens"),
        (f"config set {run.limits} /a 2 --propose fix", "--propose=fix"),
        (f"config set {run.limits} /smtp.port 26 --dry-run -o simple", "/smtp/port"),
        (f"app list --endpoints {run.clusters.open().endpoints}/ui/", "remove /ui"),
    ]:
        told = meridian(run, _PROD, *command.split()).told
        ensure(expected in told, f"`{command}` says: {told}")

    expect(environment_of(run, {}, run.limits)[0]["A"], "1", "the write went to the defaults")
    expect(meridian(run, _PROD, "config", "get", run.limits, "--env=prod").told, "", "with the option")


@scenario(142, title="an SDK behind run has its target")
def sdk_behind_run(run: Run) -> None:
    store = run.open_store()
    store.put(run.limits, {"max_items": 2}, "environment/prod")
    store.put(run.limits, {"bucket": "eu"}, "region/eu")

    endpoints = f"--endpoints={run.clusters.open().endpoints}"
    command = (str(run.clusters.program), "run", run.application, endpoints, "--env=prod", "--region=eu", "--")
    language = dataclasses.replace(run.language, command=command + run.language.command)
    variables = {"MERIDIAN_ENVIRONMENT": "staging"}
    passed = meridian(run, {"MERIDIAN_ENDPOINTS": ""}, *command[1:], "printenv", "MERIDIAN_ENDPOINTS").content
    expect(passed.strip(), run.clusters.open().endpoints, "the endpoints of the program")
    adapter = Adapter(language, variables, run.scratch / "adapter.log")
    run.finally_call(adapter.kill)
    adapter.open(run.limits, "any", environment=None)
    expect(adapter.value(), {"max_items": 2, "bucket": "eu"}, "the document of the SDK")


@scenario(143, title="importing the env file of a Node program", needs_sdk=False)
def node_file(run: Run) -> None:
    store, shop, file = run.open_store(), run.application, run.scratch / ".env"
    forms = ["a#b", "#fff", "a #b", '"a#b"', r"'c\\d'", r"`c\\d`", r'"\"a\""', r'"a\nb"', r'"a\tb"', '"a\nb"', r"a\b"]
    file.write_text("".join(f"V_{number:02}={form}\n" for number, form in enumerate(forms)))
    command = ["secret", "import", "env", ".env", f"--application={shop}", "--overwrite", "--apply", "--output=json"]
    plan = json.loads(meridian(run, {}, *command).content)["converted"]

    found, before = environment_of(run, {}, shop)[0], READERS["dotenv"]["Node's dotenv"](file)
    changed = {name for name, value in before.items() if found[name] != value}
    expect({entry["from"] for entry in plan if entry["note"]}, changed, "the secrets with a note")
    told = meridian(run, {}, "config", "set", f"{shop}/env", "--file=.env", "--dry-run").told
    expect({name for name in before if name in told}, changed, "the values with a note")

    file.write_text("V_00=host\nV_01=password\n")
    told = meridian(run, {}, *command).told
    listed = store.request("GET", f"/v1/secrets?application={shop}")["secrets"]
    expect(listed[0]["revision"], listed[1]["revision"], f"replaced secrets change together ({told})")


@scenario(144, title="the first run from an agent in an outage", seconds=8, needs_sdk=False)
def prefetched(run: Run) -> None:
    store, shop, relay = run.open_store(), run.application, run.relay()
    store.put_secret(f"{shop}/API_KEY@prod", "s3cret")
    settings = {"environment": "prod", "cache": str(run.folder("agent"))}
    agent = run.agent(run.clusters.open(), through=relay, settings=settings, http={"secrets": True, "prefetch": [shop]})
    command = ["agent", "--config=agent.toml"]
    eventually(10.0, "the agent is ready", lambda: meridian(run, {}, *command, "--ready").is_success)

    relay.block()
    variables = {"MERIDIAN_ENDPOINTS": agent.url}
    expect(environment_of(run, variables, shop)[0], {"MAX_ITEMS": "1", "API_KEY": "s3cret"}, "from memory")

    agent.kill()
    store.put(run.limits, {"max_items": 2})
    relay.unblock()
    ensure(meridian(run, {"MERIDIAN_ENDPOINTS": relay.url}, *command, "--once").is_success, "--once fails")
    relay.close()
    agent.start()
    expect(environment_of(run, variables, shop)[0], {"MAX_ITEMS": "2", "API_KEY": "s3cret"}, "from its cache")


@scenario(145, title="writes of flags name hidden and remote rules", needs_sdk=False)
def flag_notes(run: Run) -> None:
    store, flag = run.open_store(), f"{run.application}/new"
    store.run("flag", "create", flag)
    store.run("flag", "rule", flag, "minors", "--attribute=age<=17", "--serve=off", "--env=prod")
    told = meridian(run, {}, "flag", "rollout", flag, "50", "--region=eu").told
    ensure("replace all rules of prod" in told, told)

    shares = {"rollout": {"variations": [{"variation": number, "weight": 50_000} for number in (0, 1)]}}
    common = {"on": True, "salt": "a", "variations": [True, False], "offVariation": 1}
    serves = {"split": shares, "plain": {"variation": 0}}
    flags = {name: common | {"key": name, "fallthrough": serve} for name, serve in serves.items()}
    (run.scratch / "flags.json").write_text(json.dumps({"flags": flags}))
    told = meridian(run, {}, "flag", "import", run.application, "flags.json", "--from=launchdarkly").told
    ensure("1 of these flags (split)" in told, told)


@scenario(146, title="a name with dots does not pass a schema", needs_sdk=False)
def dotted_names(run: Run) -> None:
    store = run.open_store({"pool": {"max": 10}, "levels": {"org.example": "info"}})
    fields = {"pool": {"properties": {"max": {"maximum": 100}}}, "levels": {"additionalProperties": {"type": "string"}}}
    (run.scratch / "schema.json").write_text(json.dumps({"properties": fields}))
    store.run("schema", "put", run.application, "--file", str(run.scratch / "schema.json"))
    store.run("schema", "bind", run.application, run.limits)

    for value, expected in (("900", "10"), ("90", "90"), ("101", "90")):
        told = meridian(run, {}, "config", "set", run.limits, "/pool.max", value, "--env=prod").told
        expect(environment_of(run, _PROD, run.application)[0]["POOL_MAX"], expected, told)
