"""Scenarios of the proxy and of identity providers behind it."""

import socket
import uuid
from pathlib import Path

import buckets
import emulators
from company import GATEWAY, HOST, INTRANET, OUTBOUND, PROXY, Company, until, write_private
from internet import serve
from provider import ISSUER, TRUST, Provider, sign_in

SETTINGS = f"""
endpoints = [
  {{ name = "slack", kind = "slack", secret-file = "slack-url" }},
  {{ name = "plain", kind = "webhook", url = "http://slack.test:28081/hook", secret-file = "secret" }},
  {{ name = "intranet", kind = "webhook", url = "http://{INTRANET}/hook", secret-file = "secret" }},
]
audit.sinks = [{{ name = "audit", webhook = {{ url = "https://audit.test/in", secret-file = "secret" }} }}]
console.providers = [{{ name = "IdP", issuer = "{ISSUER}", client-id = "meridian", client-secret-file = "secret" }}]
access.jwt-key-hosts = ["idp.test"]
backup.credentials-file = "credentials"
log.otlp-endpoint = "http://traces.test:24317"
"""
CHANNELS = """
receivers:
  - { name: slack, type: slack, endpoint: slack }
  - { name: plain, type: webhook, endpoint: plain }
  - { name: intranet, type: webhook, endpoint: intranet }
route: { receiver: slack }
changes: [{ receiver: slack }, { receiver: plain }, { receiver: intranet }]
"""


def _provider(company: Company) -> Provider:
    provider = company.internet.services["idp.test"] = Provider()
    Path("trust.toml").write_text(TRUST)
    return provider


def _trust(company: Company) -> None:
    write_private("password", "a long password of root")
    company.run("auth enable --password-file password")
    company.variables |= {"MERIDIAN_USER": "root", "MERIDIAN_PASSWORD_FILE": "password"}
    company.run("access trust set --file trust.toml")
    company.run("access bind add jwt:idp|kim meridian:reader")


def _as_holder(token: str) -> dict[str, str]:
    return {"MERIDIAN_TOKEN": token, "MERIDIAN_USER": "", "MERIDIAN_PASSWORD_FILE": ""}


def all_requests_use_the_proxy(company: Company) -> None:
    provider, internet = _provider(company), company.internet
    location = emulators.start_s3(company)
    collector = socket.create_server(("127.0.0.1", 24317))
    serve("127.0.0.1", 28081, internet.answer)
    write_private("slack-url", "https://slack.test/services/hook")
    write_private("secret", "whsec_" + "a2V5" * 10)
    Path("member.toml").write_text(SETTINGS)
    company.start_members(2, "--config=member.toml")
    _trust(company)

    Path("channels.yaml").write_text(CHANNELS)
    company.run("env create prod")
    company.run("app create shop")
    company.run("config set shop/notification-channels --file channels.yaml")
    company.run("config set shop/limits /items 5 --env prod")
    receivers = ["slack.test", "slack.test:28081", "audit.test", INTRANET]
    until("the messages", lambda: all(b"limits" in internet.received(host) for host in receivers))
    collector.settimeout(60)
    assert collector.accept()[0].recv(14) == b"PRI * HTTP/2.0"

    assert sign_in()
    provider.has_expired_secret = True
    assert not sign_in()
    assert "`client-secret-file` has expired" in Path("m0.log").read_text()
    _tokens_of_real_providers_are_understood(company, provider)

    Path("other.toml").write_text(TRUST.replace("idp.test", "other-idp.test"))
    assert "--jwt-key-hosts" in company.refusal("access trust set --file other.toml")
    buckets.turn_on(company, location)
    buckets.restore_and_read(company, location)

    asked = "\n".join(line for line in Path("proxy.log").read_text().splitlines() if "Request" in line)
    assert "CONNECT idp.test:443" in asked
    for direct in [HOST, GATEWAY, "other-idp.test"]:
        assert direct not in asked, direct


def _tokens_of_real_providers_are_understood(company: Company, provider: Provider) -> None:
    groups = [str(uuid.uuid4()) for _ in range(400)]
    company.run(f"access bind add group:idp|{groups[-1]} root")
    for token in [provider.token(groups=None), provider.token(sub="lee", groups=groups)]:
        assert "5" in company.run("config get shop/limits --env prod", **_as_holder(token))

    company.run("config set shop/limits /items 6 --env prod --propose=more")
    for claims in [
        {"sub": "1", "preferred_username": "service-account-ci"},
        {"sub": "2", "email": "ci@shop.iam.gserviceaccount.com"},
        {"sub": "ci@developer.gserviceaccount.com"},
    ]:
        token = provider.token(groups=groups[-1:], **claims)
        assert "program" in company.refusal("change approve more --yes", **_as_holder(token))
    person = provider.token(sub="3", groups=groups[-1:], preferred_username="ann")
    company.run("change approve more --yes", **_as_holder(person))


def errors_name_the_setting(company: Company) -> None:
    _provider(company)
    write_private("credentials", emulators.S3_CREDENTIALS)
    commands = ["access trust set --file trust.toml", buckets.set_command(company, emulators.S3_LOCATION)]
    for name, value, expected in [
        ("PROXY", "", "Connection refused"),
        ("PROXY", PROXY.replace("23128", "23129"), f"through the proxy http://{GATEWAY}:23129"),
        ("PROXY", f"{GATEWAY}:23128", "user and password"),
        ("CA_FILE", "", "--outbound-ca-file"),
    ]:
        company.variables = OUTBOUND | {f"MERIDIAN_OUTBOUND_{name}": value}
        company.start_members(1, "--backup-credentials-file=credentials")
        for command in commands:
            error = company.refusal(command)
            assert expected in error, error
            assert "sesame" not in error + Path("m0.log").read_text()

    company.variables = {"HTTPS_PROXY": PROXY}
    company.start_members(1, "--outbound-ca-file=ca.pem")
    company.run(commands[0])
    assert "could not be tried" in company.attempt(commands[1]).stderr


def a_silent_provider_is_reported(company: Company) -> None:
    provider = _provider(company)
    company.start_members(1)
    _trust(company)
    holder = _as_holder(provider.token())

    provider.is_silent = True
    until("the report", lambda: "issuer idp" in company.failing_jobs().get("issuer-keys", ""), 180)
    until("the alert", lambda: "JobFails" in company.run("alert list"))
    assert "kim" in company.run("access whoami", **holder)

    provider.is_silent = False
    until("the end of the report", lambda: not company.failing_jobs())
    company.start_members(1)
    assert "kim" in company.run("access whoami", **holder)
