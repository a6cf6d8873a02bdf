"""Recipes that set up Meridian itself."""

import json
import re
import shutil

from playwright.sync_api import sync_playwright

from outside import receiver
from reader import HERE, Reader, until


def token(reader: Reader) -> None:
    reader.start_member()
    reader.follow("token", "Set it up")
    reader.run("""
        meridian app create bank
        meridian env create staging
        meridian config set bank/settings /limit 1 --env prod
        meridian config set shop/settings /limit 1 --env staging
        printf other | meridian secret put bank/db --env prod
        meridian flag create shop dark""")
    reader.follow("token", "Issue the token", "Use it")
    reader.run("meridian flag evaluate shop dark --env prod")
    for read in ("config get bank/settings -e prod", "config get shop/settings -e staging", "secret get bank/db@prod"):
        assert "permission denied" in reader.output(f"meridian {read}"), read
    first = reader.read("shop.token")
    reader.follow("token", "Replace it")
    assert reader.read("shop.token") != first
    assert reader.output("meridian secret get shop/db@prod") == "s3cret"


def slack(reader: Reader) -> None:
    reader.variables["SLACK_URL"] = f"{reader.url(443)}/services/T0/B0/private"
    with receiver(reader.port(443), b"ok") as bodies:

        def has_message(*parts: str) -> bool:
            messages = (json.dumps(json.loads(body)).lower() for body in bodies)
            return any(all(part in message for part in parts) for message in messages)

        reader.follow("slack", "Add the webhook", "Choose the messages", "Make a change")
        details = ("ann", "more items for the sale", "max_items", "50", "80", f"{reader.url(2379)}/ui/")
        until("the message about the proposal", lambda: has_message("proposed", *details))
        reader.run("meridian change apply sale")
        until("the message about the change", lambda: has_message("applied", "sale"))
    assert "B0/private" not in reader.read("meridian.log")


def compose(reader: Reader) -> None:
    (reader.program.parent / "docker").symlink_to(HERE / "docker.py")
    reader.variables["PYTHONDONTWRITEBYTECODE"] = "1"
    reader.follow("compose", "Create the files")
    # The services share one network here, so each listens on an address of its own.
    addresses = {f"m{number}": f"127.0.0.{number}" for number in (1, 2, 3)}
    (reader.folder / "hosts").write_text("".join(f"{address} {name}\n" for name, address in addresses.items()))
    for file in (reader.folder / "meridian-setup").rglob("*.toml"):
        file.write_text(reader.local(file.read_text()).replace("0.0.0.0", addresses.get(file.parent.name, "")))
    reader.follow("compose", "Start the cluster")
    assert any((reader.folder / "backups").iterdir())
    reader.expect("docker compose run --rm cli member list -o json | jq '.. | .learner? | values'", "false " * 3)
    reader.follow("compose", "Stop a member")
    reader.expect(f"curl -s {reader.url(2379)} || echo exit code $?", "exit code 7")
    reader.expect("docker compose run --rm cli kv put greeting again && echo written", "...written")


def single_sign_on(reader: Reader) -> None:
    reader.follow("single-sign-on", "Start Keycloak", "Connect Meridian")
    with sync_playwright() as playwright:
        page = playwright.chromium.launch(executable_path=shutil.which("chromium")).new_page()
        page.set_default_timeout(180_000)
        page.goto(f"{reader.url(2379)}/ui/")
        page.get_by_role("button", name="Continue with Keycloak").click()
        page.wait_for_url(f"{reader.url(8180)}/**")
        page.fill("#username", "ann")
        page.fill("#password", "only-a-trial")
        page.click("#kc-login")
        page.get_by_text(re.compile("ann@example.com|Ann Lee")).first.wait_for(state="attached")
        reader.follow("single-sign-on", "Sign in")
        link = re.compile(r"http\S+/login\?code=\S+")
        until("the link of the login", lambda: link.search(reader.read("terminal.log")))
        page.goto(link.findall(reader.read("terminal.log"))[0])
        page.get_by_role("button", name="Confirm").click()
        reader.follow("single-sign-on", "Check the permissions")
    reader.run("meridian config set shop/limits /max_items 80")
    assert "ann@example.com" in reader.output("meridian config history shop/limits -o json")
    assert "permission denied" in reader.output("meridian app create bank")
