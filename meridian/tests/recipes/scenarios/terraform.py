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
            assert answer["data"]["metadata"]["custom_metadata"] == {"owner": "terraform"}, answer
            found[name] = answer["data"]["data"]
    return found


def propose(reader: Reader, change: str, secrets: Secrets, options: str = "") -> None:
    (reader.folder / "terraform.tfvars.json").write_text(json.dumps({"secrets": secrets}))
    reader.run(f"tofu apply -auto-approve -var change={change} {options}")


def approve(reader: Reader, change: str) -> None:
    reader.run(f"meridian --user bob --password-file bob.txt change approve {change} --yes")
    reader.run(f"meridian change apply {change}")


def follow(reader: Reader) -> None:
    many = {f"queue-{number}": {"ConnectionStrings:Default": f"q{number}"} for number in range(30)}
    names = {"db", "mail", "search", *many}
    install(reader)
    reader.start_member()
    reader.follow("terraform", "Set it up", "Propose the secrets")
    assert stored(reader, names) == {}
    for heading in ("Approve them", "Update and delete"):
        reader.follow("terraform", heading)
        assert stored(reader, names) == declared(reader)

    # The way out after a withdrawal, and a second run that adds to the same change, ten resources at a time.
    before = declared(reader)
    updated = before | {"db": {"password": "third"}}
    propose(reader, "run-3", updated)
    reader.run("meridian change withdraw run-3")
    propose(reader, "run-4", updated, """-replace='vault_kv_secret_v2.shop["db"]'""")
    propose(reader, "run-4", updated | many)
    assert stored(reader, names) == before
    approve(reader, "run-4")
    assert stored(reader, names) == updated | many

    propose(reader, "run-5", {})
    approve(reader, "run-5")
    assert stored(reader, names) == {}
