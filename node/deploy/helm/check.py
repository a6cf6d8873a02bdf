#!/usr/bin/env python3
"""Checks the chart without a Kubernetes cluster; scenarios.py runs it.

Renders it with several values, and validates the objects for the oldest and the newest known version of Kubernetes.

Needs `helm`, and the packages kubernetes-validate and pyyaml.
"""

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

import kubernetes_validate
import manifest
import yaml
from release import expect, expect_in, parent_chart

FOLDER = Path(__file__).resolve().parent
REQUIRED = {"tls.secretName": "certificates", "encryption.secretName": "key"}
ISSUER = {"tls.secretName": "", "tls.certManager.issuerRef.name": "internal"}
ONLY_KMS = {"encryption.secretName": "", "settings.encryption-kms-socket": "/run/kms/socket"}
EVERYTHING = {f"{name}.enabled": "true" for name in ("agent", "serviceMonitor", "rules", "networkPolicy")} | {
    "agent.tokenSecretName": "agent",
    "agent.config": '[http]\nserve = ["checkout/*"]\n',
    "sidecar.enabled": "true",
    "sidecar.config": '[http]\nserve = ["checkout/*"]\n',
    "test.tokenSecretName": "admin",
    "backup.credentialsSecretName": "backup",
    "cluster.initialAdmin": "spiffe://example/admin",
    "priorityClassName": "high",
    "settings.heartbeat-interval": "100",
    "podPatch.hostNetwork": "true",
    "podLabels.team": "platform",
    "podAnnotations.owner": "platform",
    "serviceAccount.annotations.owner": "platform",
    "service.type": "LoadBalancer",
    "ingress.host": "meridian.example",
    "dashboard.enabled": "true",
    "image.digest": "sha256:" + "0" * 64,
    "extraEnv[0].name": "TZ",
    "extraEnv[0].value": "UTC",
    "extraContainers[0].name": "kms",
    "extraInitContainers[0].name": "prepare",
    "restore.from": "s3://backups",
    "restore.secretName": "restore",
    "recover.member": "meridian-1",
    "recover.id": "1",
}
CASES: dict[str, dict[str, str]] = {
    "certificates in a secret": {},
    "certificates of cert-manager": ISSUER,
    "everything": ISSUER | EVERYTHING,
    "identities of pods": EVERYTHING | {"backup.credentialsSecretName": "", "backup.roleArn": "arn:aws:iam::1:role/backups", "agent.tokenSecretName": ""},
    "only a key service, and an assigned user": EVERYTHING | ONLY_KMS | {"userId": "assigned"},
    "one member": {"replicas": "1"},
    "five members": {"replicas": "5"},
}
# Kinds of operators, for which the package has no schemas.
FOREIGN = {"Certificate", "ServiceMonitor", "PrometheusRule"}
# As `kubeVersion` in Chart.yaml.
OLDEST = "1.25"
OLDEST_WITH_SIDECARS = "1.29"


def render(values: dict[str, str], *arguments: str) -> list[dict[str, Any]]:
    """The objects of a release with the name `meridian`."""
    options = [text for name, value in (REQUIRED | values).items() for text in ("--set", f"{name}={value}")]
    command = ["helm", "template", "meridian", str(FOLDER / "meridian"), *options, *arguments]
    rendered = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    return [found for found in yaml.safe_load_all(rendered) if found]


def validate(objects: list[dict[str, Any]], oldest: str = OLDEST) -> None:
    """Compares objects with the schemas of the oldest and the newest version."""
    for version in (oldest, kubernetes_validate.latest_version()):
        for found in objects:
            if found["kind"] not in FOREIGN:
                kubernetes_validate.validate(found, version, strict=True)


def members(objects: list[dict[str, Any]]) -> dict[str, Any]:
    """The specification of the StatefulSet."""
    return dict(next(found["spec"] for found in objects if found["kind"] == "StatefulSet"))


def fixed_fields(objects: list[dict[str, Any]]) -> dict[str, Any]:
    """The fields of members that Kubernetes never changes: with another value, no upgrade is possible."""
    return {name: members(objects)[name] for name in ("serviceName", "podManagementPolicy", "selector", "volumeClaimTemplates")}


def check_values() -> None:
    """Checks values that a file contains, where all numbers are floats, and the error for an agent that would serve nothing."""
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write("settings: {quota-backend-bytes: 8589934592, pre-vote: true}\nconfig: {audit: {sinks: [{file: {keep: 3}}]}}")
        file.flush()
        objects = render({}, "--values", file.name)
    found = {one["name"]: one.get("value") for one in members(objects)["template"]["spec"]["containers"][0]["env"]}
    settings = tomllib.loads(config_map(objects, "meridian-settings")["node.toml"])
    # Without retentions: nothing tells `helm template` that the cluster is new.
    if json.dumps(settings) != '{"audit": {"sinks": [{"file": {"keep": 3}}]}}':
        sys.exit(f"the settings file has other values: {settings}")
    if (found["MERIDIAN_QUOTA_BACKEND_BYTES"], found["MERIDIAN_PRE_VOTE"]) != ("8589934592", "true"):
        sys.exit(f"the settings of a file have other values: {found}")
    for kind in ("agent", "sidecar"):
        try:
            render({f"{kind}.enabled": "true"})
        except subprocess.CalledProcessError as error:
            if f"{kind}.config" in error.stderr:
                continue
        sys.exit(f"{kind}: an agent that serves nothing is not an error, and would not start")


def config_map(objects: list[dict[str, Any]], name: str) -> dict[str, str]:
    """The entries of a ConfigMap."""
    maps = {found["metadata"]["name"]: found["data"] for found in objects if found["kind"] == "ConfigMap"}
    return dict(maps[name])


def sidecar_pod(objects: list[dict[str, Any]]) -> dict[str, Any]:
    """What the patch adds to the pods of a workload."""
    return dict(yaml.safe_load(config_map(objects, "meridian-sidecar")["patch"])["spec"]["template"]["spec"])


def check_sidecar() -> None:
    """Validates the pod of a program with the patch, for both kinds of tokens."""
    for secret in ("", "shop"):
        added = sidecar_pod(render(EVERYTHING | {"sidecar.tokenSecretName": secret}))
        spec = added | {"containers": [{"name": "shop", "image": "shop"}]}
        validate(
            [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"}, "spec": spec}], OLDEST_WITH_SIDECARS
        )
        mounted = {one["name"] for one in added["initContainers"][0]["volumeMounts"]}
        if mounted != {one["name"] for one in added["volumes"]}:
            sys.exit(f"the sidecar mounts other volumes than its patch adds: {mounted}")


def check_network_policy() -> None:
    """Checks that a list of clients does not exclude the pods of the release."""
    objects = render(EVERYTHING | {"networkPolicy.clients[0].podSelector.matchLabels.app": "shop"})
    by_kind = {found["kind"]: found for found in objects}
    pods = {found["metadata"]["name"]: found for found in objects if found["kind"] == "Pod"}
    for pod, port in ((by_kind["DaemonSet"]["spec"]["template"], "client"), (pods["meridian-status"], "client"), (pods["meridian-upgrade-check"], "metrics")):
        rules = [rule for rule in by_kind["NetworkPolicy"]["spec"]["ingress"] if {"port": port} in rule.get("ports", [])]
        admitted = [peer["podSelector"]["matchLabels"] for rule in rules for peer in rule.get("from", [])]
        labels = pod["metadata"]["labels"]
        if not any(selector.items() <= labels.items() for selector in admitted):
            sys.exit(f"the network policy excludes the pods with {labels}")


def check_restarts() -> None:
    """Checks that the pods of members restart for new settings, but not for another number of members."""
    templates = [members(render(ISSUER | EVERYTHING | values))["template"] for values in ({}, {"replicas": "12"}, {"config.log.level": "warn"})]
    if templates[0] != templates[1]:
        sys.exit("the template of the pods depends on `replicas`")
    if templates[0] == templates[2]:
        sys.exit("the template of the pods does not depend on `config`")


def variable(values: dict[str, str], name: str) -> list[str]:
    """All values of a variable in the container of a member."""
    container = members(render(values))["template"]["spec"]["containers"][0]
    return [one["value"] for one in container["env"] if one["name"] == name]


def refusal(values: dict[str, str]) -> str:
    """The error for these values; empty if there is none."""
    try:
        render(values)
    except subprocess.CalledProcessError as error:
        return str(error.stderr)
    return ""


def check_derived_settings() -> None:
    """Checks that the chart recognises a setting in each of its three places."""
    own = "https://own.example"
    for values, expected in (
        ({}, ["https://meridian.example"]),
        ({"ingress.host": "*.example"}, []),
        ({"config.console.public-url": own}, []),
        ({"settings.public-url": own}, [own]),
        ({"extraEnv[0].name": "MERIDIAN_PUBLIC_URL", "extraEnv[0].value": own}, [own]),
    ):
        expect(variable({"ingress.host": "meridian.example"} | values, "MERIDIAN_PUBLIC_URL"), expected, f"the public URL with {values}")

    no_key = {"encryption.secretName": ""}
    expect(variable(no_key | {"config.encryption.kms-socket": "/socket"}, "MERIDIAN_ENCRYPTION_KEY_FILE"), [], "key files")
    expect_in("encryption-kms-socket", refusal(no_key))


def check_users() -> None:
    """Checks the ids of all pods, including hooks and the patch for sidecars."""
    for user, expected in (("assigned", set()), ("1000680000", {"1000680000"})):
        text = json.dumps(render(EVERYTHING | {"userId": user}))
        expect(set(re.findall(r'(?:runAsUser|runAsGroup|fsGroup)"?: ([\w.+]+)', text)), expected, f"the ids with userId={user}")


def check_condition() -> None:
    """Checks that `enabled=false` turns a dependency off, and is not ignored without a parent."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["helm", "template", str(parent_chart(Path(folder))), "--set", "meridian.enabled=false"]
        expect(subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip(), "", "the objects")
    expect_in("condition", refusal({"enabled": "false"}))


def check_manifest() -> None:
    """Checks that the manifest is current and valid."""
    if manifest.FILE.read_text() != manifest.generate():
        sys.exit(f"{manifest.FILE} differs from the chart: run node/deploy/helm/manifest.py")
    validate(list(yaml.safe_load_all(manifest.FILE.read_text())))


def main() -> None:
    """Runs all checks."""
    subprocess.run(
        ["helm", "lint", "--strict", "--quiet", str(FOLDER / "meridian")]
        + [text for name, value in REQUIRED.items() for text in ("--set", f"{name}={value}")],
        check=True,
    )
    released = json.loads((FOLDER / "fixed-fields.json").read_text())
    for case, values in CASES.items():
        objects = render(values)
        validate(objects)
        if fixed_fields(objects) != released:
            sys.exit(
                f"{case}: a field of the StatefulSet differs from fixed-fields.json, so releases could not be upgraded"
            )
        print(f"valid: the chart with {case}, {len(objects)} objects")
    check_values()
    check_sidecar()
    check_network_policy()
    check_restarts()
    check_derived_settings()
    check_users()
    check_condition()
    check_manifest()


if __name__ == "__main__":
    main()
