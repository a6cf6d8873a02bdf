#!/usr/bin/env python3
"""Writes node/deploy/kubernetes/meridian.yaml from the chart. Needs `helm` and the package pyyaml."""

import subprocess
from pathlib import Path
from typing import Any

import yaml

FOLDER = Path(__file__).resolve().parent
FILE = FOLDER.parent / "kubernetes/meridian.yaml"
VALUES = "tls.secretName=meridian-tls,encryption.secretName=meridian-encryption,cluster.initialAdmin=spiffe://cluster.local/ns/meridian/sa/admin"
HEADER = """\
# Generated from the Helm chart by node/deploy/helm/manifest.py; do not edit.
#
# Three members in one namespace, each with its own volume:
#   kubectl apply -f node/deploy/kubernetes/meridian.yaml
#
# They need the secrets meridian-tls and meridian-encryption (docs/kubernetes.md). The first administrator is whoever has a client
# certificate with the SPIFFE ID in MERIDIAN_INITIAL_ADMIN. For other settings, such as those of `meridian init`, render the chart:
#   helm template meridian node/deploy/helm/meridian --no-hooks --values meridian-setup/values.yaml
#
# This file sets no retention, so that applying it to an existing cluster deletes no history; `meridian status` says what to set.
# Nothing checks an update: run `meridian status --cluster` first. To add members, raise `replicas` and extend `join`.
"""


def without_release(value: Any) -> Any:
    """Keeps only the label with the name. The manifest has always selected pods by it alone, and a selector cannot change."""
    if isinstance(value, list):
        return [without_release(item) for item in value]
    if not isinstance(value, dict):
        return value
    if "app.kubernetes.io/name" in value:
        return {"app.kubernetes.io/name": value["app.kubernetes.io/name"]}
    return {key: without_release(item) for key, item in value.items()}


def generate() -> str:
    """The content of the file."""
    command = ["helm", "template", "meridian", str(FOLDER / "meridian"), "--no-hooks", "--set", VALUES]
    rendered = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    objects = [without_release(found) for found in yaml.safe_load_all(rendered) if found]
    return HEADER + str(yaml.safe_dump_all(objects, sort_keys=False, width=200))


if __name__ == "__main__":
    FILE.write_text(generate())
