"""OpenTofu with Vault's provider writes secrets to a protected environment."""

import json
import subprocess
import sys
from pathlib import Path

from reader import Reader

PACKAGES = ["opentofu=1.11.5", "terraform-provider-vault=5.9.0"]
Secrets = dict[str, dict[str, str]]


def install(reader: Reader) -> None:
    tools = Path(sys.prefix) / "opentofu"
    if not (tools / "bin/tofu").exists():
        create = ["micromamba", "create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix", str(tools)]
        subprocess.run([*create, *PACKAGES], check=True, timeout=1200)

    settings = reader.folder / "tofurc"
    settings.write_text(f'provider_installation {{\n  filesystem_mirror {{ path = "{tools}/plugins" }}\n}}\n')
    reader.run(f"export PATH=$PATH:{tools}/bin TF_CLI_CONFIG_FILE={settings} CHECKPOINT_DISABLE=1")


def declared(reader: Reader) -> Secrets:
    secrets: Secrets = json.loads(reader.read("terraform.tfvars.json"))["secrets"]
    return secrets


def stored(reader: Reader, names: set[str]) -> Secrets:
    """The objects that a program in `prod` gets."""
    found = {}
    for name in names:
        headers = '-H "X-Vault-Token: $VAULT_TOKEN" -H "X-Vault-Namespace: prod"'
        answer = json.loads(reader.output(f"curl -s {headers} $VAULT_ADDR/v1/secret/data/shop/{name}"))
        assert not answer.get("errors"), answer
        if answer.get("data", {}).get("data") is not None:
            found[name] = answer["data"]["data"]
    return found


def propose(reader: Reader, change: str, secrets: Secrets) -> None:
    (reader.folder / "terraform.tfvars.json").write_text(json.dumps({"secrets": secrets}))
    reader.run(f"tofu apply -auto-approve -var change={change}")


def approve(reader: Reader, change: str) -> None:
    reader.run(f"meridian --user bob --password-file bob.txt change approve {change} --yes")
    reader.run(f"meridian change apply {change}")


def follow(reader: Reader) -> None:
    many = {f"queue-{number}": {"ConnectionStrings:Default": f"q{number}"} for number in range(30)}
    names = {"db", "mail", "search", "shared", *many}
    install(reader)
    reader.start_member()
    reader.follow("terraform", "Set it up", "Propose the secrets")
    assert stored(reader, names) == {}
    for heading in ("Approve them", "Update and delete"):
        reader.follow("terraform", heading)
        assert stored(reader, names) == declared(reader)

    # A withdrawn update and a withdrawn override of a shared value are proposed again.
    reader.run("printf dev | meridian secret put shop/shared/password --propose=shared")
    approve(reader, "shared")
    before = stored(reader, names)
    updated = before | {"db": {"password": "third"}, "shared": {"password": "real"}}
    propose(reader, "run-3", updated)
    job = "env -u MERIDIAN_USER -u MERIDIAN_PASSWORD_FILE MERIDIAN_TOKEN=$VAULT_TOKEN meridian"
    reader.run(f"{job} change withdraw run-3")
    assert "approval" in reader.output(f"printf alone | {job} secret put shop/db/password --env prod 2>&1 || true")

    # A second run corrects the same change and adds to it, ten resources at a time. The objection stays.
    propose(reader, "run-4", updated | {"db": {"password": "typo"}})
    assert "Terraform" in reader.output("meridian --user bob --password-file bob.txt change decline run-4 -m typo 2>&1")
    propose(reader, "run-4", updated | many)
    assert stored(reader, names) == before
    assert "declined" in reader.output("meridian change apply run-4 2>&1 || true")
    approve(reader, "run-4")
    assert stored(reader, names) == updated | many

    # A rollback skips the corrected value, and the next run notices it, as it does a revert.
    reader.run("meridian secret rollback shop/db/password --env prod --propose=back")
    approve(reader, "back")
    assert stored(reader, {"db"}) == {"db": {"password": "second"}}
    propose(reader, "run-5", updated | many)
    approve(reader, "run-5")
    assert "Terraform" in reader.output("meridian change revert run-5 --propose=undo 2>&1")
    approve(reader, "undo")
    assert "new name" in " ".join(
        reader.output("tofu apply -no-color -auto-approve -var change=run-5 2>&1 || true").split()
    )
    propose(reader, "run-6", updated | many)
    approve(reader, "run-6")
    assert stored(reader, names) == updated | many

    propose(reader, "run-7", {})
    approve(reader, "run-7")
    assert stored(reader, names) == {"shared": {"password": "dev"}}
