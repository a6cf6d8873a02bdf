#!/usr/bin/env python3
"""Installs and operates the chart with the real API server and controllers of Kubernetes, while a client writes.

Needs Linux with `unshare` and `ip`, and `helm`, `kubectl`, `kube-apiserver` and `kube-controller-manager`. Everything runs in namespaces
of its own: it reaches no network, and ends with this program.
"""

import argparse
import base64
import json
import os
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import urllib.request
from collections.abc import Callable
from functools import partial, update_wrapper
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import yaml
from control_plane import Api, Json, control_plane, until
from key_service import key_service
from kubelet import Kubelet
from release import ADMINISTRATOR, CHART, Release, expect, expect_in, parent_chart
from sandbox import Node, local_port

# The last commit whose chart declared the members itself.
EARLIER_COMMIT = "26ec1243"
RELEASED_COMMITS = ("7d9a1c9", "62b21235", "26ec1243", "fd9253b3", "d11b05a8")
VERSION = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
SLACK_PORT = 24291
PROXY_LOGIN = "members:hidden"
ISOLATED = "CHART_SCENARIOS_ISOLATED"


def first_day(release: Release) -> None:
    """Four commands lead to a verified backup. Then a member is added, and `helm test` and both kinds of agents work."""
    release.install_with_init()
    until("nothing is missing", lambda: {line[-1] for line in release.gauges("meridian-0", "meridian_production_missing")} == {"0"})
    release.meridian("app", "create", "shop")
    release.meridian("config", "set", "shop/limits", "/max_items", "50")
    token = release.json("access", "token", "issue", "agent", "--role", "meridian:reader", "--config", "--ttl", "1d")["secret"]
    release.kubectl("create", "secret", "generic", "token", f"--from-literal=token={token}")
    config = 'cache = "/var/cache/meridian/documents"\n[http]\nlisten = ["0.0.0.0:2378"]\nserve = ["shop/*"]\nprefetch = ["shop/limits"]\n'
    agent = {"enabled": True, "config": config, "tokenSecretName": "token"}
    with release.writing("growing from 3 to 4"):
        release.upgrade({"replicas": 4, "agent": agent, "sidecar": agent, "test": {"tokenSecretName": "token"}})
        release.settle()
    release.cluster_id(voters=4)
    expect([release.kubelet.starts[name] for name in release.kubelet.ready()], [1] * 4, "starts of each member")
    release.helm("test", "meridian")
    read_through_agents(release)


def read_through_agents(release: Release) -> None:
    """Starts a pod of the DaemonSet, and one with the patch for a sidecar."""
    daemon = json.loads(release.kubectl("get", "daemonset", "meridian-agent", "--output", "json"))["spec"]["template"]["spec"]
    patch = yaml.safe_load(release.kubelet.node.get("configmaps/meridian-sidecar")["data"]["patch"])["spec"]["template"]["spec"]
    sidecar = patch["initContainers"][0]
    # The image has only one program; this command of it runs until it is stopped.
    program = {key: sidecar[key] for key in ("image", "env", "securityContext", "volumeMounts")}
    program |= {"name": "shop", "args": ["config", "watch", "shop/limits"]}
    release.create("Pod", "agent", daemon)
    release.create("Pod", "shop", patch | {"containers": [program]})
    until("both are ready", lambda: release.pod("agent").is_ready and release.pod("shop").is_ready)
    for name in ("agent", "shop"):
        pod = release.pod(name)
        with urllib.request.urlopen(f"http://{pod.sandbox.address}:{local_port(2378)}/v1/config/shop/limits", timeout=30) as answer:
            expect(json.load(answer), {"max_items": 50}, f"the document in the pod {name}")


def scale(release: Release) -> None:
    """One, three, five members and back. Nobody restarts, and no voter loses its pod."""
    release.install({"replicas": 1})
    release.write()
    cluster = release.cluster_id(voters=1)
    for replicas in (3, 5):
        with release.writing(f"growing to {replicas}"):
            release.upgrade({"replicas": replicas})
            release.settle()
        expect(release.cluster_id(voters=replicas), cluster, "the cluster")
    with release.refused("would not run any more: meridian-3, meridian-4"):
        release.helm("rollback", "meridian", "2")
    # Helm does not record that the rollback has ended.
    release.kubectl("delete", "secret", "--selector", "name=meridian,status=pending-rollback")
    with release.refused("would not run any more: meridian-4"):
        release.upgrade({"replicas": 4})
    with release.writing("shrinking to 3"):
        release.meridian("member", "remove", "meridian-4")
        release.meridian("member", "remove", "meridian-3")
        release.upgrade({"replicas": 3})
        release.settle()
    with release.refused("kubectl delete pvc data-meridian-3"):
        release.upgrade({"replicas": 4})
    release.kubectl("delete", "pvc", "data-meridian-3")
    with release.writing("growing again"):
        release.upgrade({"replicas": 4})
        release.settle()
    expect(release.cluster_id(voters=4), cluster, "the cluster")
    expect([release.kubelet.starts[f"meridian-{index}"] for index in range(3)], [1] * 3, "starts of the first members")


def lose_volumes(release: Release, *names: str) -> None:
    """Kills members, and deletes their claims and pods."""
    release.kubelet.broken.update(names)
    until("the members are down", lambda: not set(names) & set(release.kubelet.ready()))
    release.kubectl("delete", "pvc", *(f"data-{name}" for name in names), "--wait=false")
    release.kubectl("delete", "pod", *names)
    release.kubelet.broken.clear()


def volumes(release: Release) -> None:
    """A lost volume is replaced without a command. Two lost volumes found no empty cluster, and two commands recover from that."""
    release.install({})
    cluster = release.cluster_id(voters=3)
    with release.writing("replacing a volume"):
        lose_volumes(release, "meridian-0")
        release.settle()
    expect(release.cluster_id(voters=3), cluster, "the cluster")
    # A member that answers as ready has all acknowledged writes, so the survivor has them.
    release.pod("meridian-1").execute("quorum", "check", "--metrics-url=http://{name}.meridian-peers:2381", "--members=meridian-0,meridian-1,meridian-2")
    logs = {name: release.pod(name).log for name in ("meridian-0", "meridian-2")}
    for log in logs.values():
        log.rename(log.with_suffix(".earlier"))
    lose_volumes(release, *logs)
    until("both wait", lambda: all(log.exists() and "waiting to join a cluster" in log.read_text() for log in logs.values()))
    with release.refused("meridian-0 is not ready"):
        release.upgrade({"settings": {"log-format": "json"}})
    expect(release.kubelet.ready(), [], "ready members without a majority")
    release.upgrade({"recover": {"member": "meridian-1", "id": "first"}}, "--no-hooks")
    release.kubectl("delete", "pod", "meridian-1")
    release.settle()
    expect(release.cluster_id(voters=3) == cluster, False, "whether the recovered cluster has the old id")
    release.check_writes()
    release.write()


def upgrade(release: Release) -> None:
    """Upgrades and rollbacks keep the quorum, whenever a member fails."""
    release.install({})
    with release.writing("upgrading with a member down"):
        release.kubelet.broken.add("meridian-1")
        until("meridian-1 is down", lambda: "meridian-1" not in release.kubelet.ready())
        with release.refused("meridian-1 is not ready"):
            release.upgrade({"settings": {"log-format": "json"}})
        # The same state as if the member had failed just after the check.
        release.upgrade({"settings": {"log-format": "json"}, "upgradeCheck": {"enabled": False}})
        until("meridian-2 is to end", lambda: release.member_pods()["meridian-2"][1])
        time.sleep(5)
        expect(release.kubelet.starts["meridian-2"], 1, "starts of the member that the quorum needs")
        release.kubelet.broken.clear()
        release.settle()
    with release.writing("rolling back a version that does not start"):
        starts = release.kubelet.starts["meridian-2"]
        release.upgrade({"config": {"misspelt": True}, "upgradeCheck": {"enabled": True}})
        until("meridian-2 fails", lambda: release.kubelet.starts["meridian-2"] > starts + 1)
        release.helm("rollback", "meridian")
        release.settle()
    with release.refused("--cascade=orphan"):
        release.upgrade({"storage": {"size": "40Gi"}})
    with release.refused("new, empty cluster"):
        release.upgrade({"fullnameOverride": "other"})
    pods = release.member_pods()
    release.kubectl("delete", "statefulset", "meridian", "--cascade=orphan")
    release.upgrade({"storage": {"size": "40Gi"}})
    release.settle()
    expect(release.member_pods(), pods, "the pods after a change of the size")
    expect_in('retention = "72h"', release.settings_file())
    expect_in("by-space = true", release.settings_file())


class Slack(BaseHTTPRequestHandler):
    """A proxy with Slack behind it: accepts a message that comes with the password of the proxy."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        is_known = self.headers["Proxy-Authorization"] == f"Basic {base64.b64encode(PROXY_LOGIN.encode()).decode()}"
        self.send_response(200 if is_known else 407)
        self.end_headers()
        self.wfile.write(b"ok")


def settings(release: Release) -> None:
    """Values alone set up an identity provider, Slack behind a proxy, an audit sink and a role for backups."""
    release.install({})
    release.kubectl("create", "secret", "generic", "slack", "--from-literal=url=http://slack.example/hook")
    release.kubectl("create", "secret", "generic", "proxy", f"--from-literal=url=http://{PROXY_LOGIN}@127.0.0.1:{SLACK_PORT}")
    values: Json = {
        "config": {
            "console": {"providers": [{"name": "Okta", "tenant": "default", "issuer": "https://localhost:24290", "client-id": "meridian"}]},
            "endpoints": [{"name": "team", "kind": "slack", "secret-file": "/etc/meridian/slack/url"}],
            "audit": {"sinks": [{"name": "siem", "file": {"path": "/var/log/meridian/audit.jsonl", "rotate-bytes": 268435456, "keep": 0}}]},
        },
        "settings": {"outbound-no-proxy": ".svc,.cluster.local", "outbound-ca-file": "/etc/meridian/tls/ca.crt"},
        "extraEnv": [{"name": "MERIDIAN_OUTBOUND_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}}],
        "extraVolumes": [{"name": "slack", "secret": {"secretName": "slack", "defaultMode": 0o440}}, {"name": "audit", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "slack", "mountPath": "/etc/meridian/slack"}, {"name": "audit", "mountPath": "/var/log/meridian"}],
        "backup": {"roleArn": "arn:aws:iam::123456789012:role/backups", "stsEndpoint": "https://localhost:24290"},
    }
    with release.writing("upgrading"):
        release.upgrade(values)
        release.settle()
    expect([release.kubelet.starts[name] for name in release.kubelet.ready()], [2] * 3, "starts of each member")
    until("the sink has records", lambda: any(file.stat().st_size for file in release.folder.glob("pods/*/audit/audit.jsonl")))
    tls = ssl.create_default_context(cafile=release.folder / "ca.pem")
    with urllib.request.urlopen(f"https://meridian:{local_port(2379)}/ui/session", timeout=30, context=tls) as answer:
        expect_in("Okta", answer.read().decode())
    release.meridian("app", "create", "shop")
    channels = {"receivers": [{"name": "team", "type": "slack"}], "route": {"receiver": "team"}}
    (release.folder / "channels.json").write_text(json.dumps(channels))
    release.meridian("config", "set", "shop/notification-channels", "--file", "channels.json")
    with HTTPServer(("127.0.0.1", SLACK_PORT), Slack) as slack:
        threading.Thread(target=slack.handle_request, daemon=True).start()
        # It fails unless the message is delivered.
        release.meridian("alert", "test", "shop")


def subchart(release: Release) -> None:
    """As a dependency, with an assigned user and only a key service, members serve a secret after all have restarted."""
    chart = parent_chart(release.folder / "platform")
    # The image has no plugin, so the socket is on a claim instead of a volume of the pod.
    release.create("PersistentVolumeClaim", "kms", {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Mi"}}})
    claim = release.kubelet.node.get("persistentvolumeclaims/kms")["metadata"]["uid"]
    values = release.create_secrets() | {
        "enabled": True,
        "fullnameOverride": "meridian",
        "userId": "assigned",
        "encryption": {},
        "ingress": {"host": "meridian.example"},
        "settings": {"encryption-kms-socket": "/run/kms/socket"},
        "extraVolumes": [{"name": "kms", "persistentVolumeClaim": {"claimName": "kms"}}],
        "extraVolumeMounts": [{"name": "kms", "mountPath": "/run/kms"}],
    }

    with key_service(release.folder / "volumes" / claim / "socket"):
        release.helm("install", "platform", chart, values={"meridian": values})
        release.settle()
        release.cluster_id(voters=3)
        release.add_offline_slot()
        release.meridian("app", "create", "shop")
        release.meridian("secret", "put", "shop/key", text="hidden")

        with release.writing("upgrading"):
            release.helm("upgrade", "platform", chart, values={"meridian": values | {"podLabels": {"team": "platform"}}})
            release.settle()
        expect([release.kubelet.starts[name] for name in release.kubelet.ready()], [2] * 3, "starts of each member")
        expect(release.meridian("secret", "get", "shop/key").strip(), "hidden", "the secret")
        expect(list(release.folder.glob("volumes/*/data.key")), [], "key files")


def restore(release: Release) -> None:
    """A new release starts from the backups of a lost one, and serves its secrets."""
    release.install_with_init()
    release.meridian("app", "create", "shop")
    release.meridian("secret", "put", "shop/key", text="hidden")
    release.meridian("backup", "now")
    release.helm("uninstall", "meridian")
    release.kubectl("delete", "pvc", *(f"data-meridian-{index}" for index in range(3)))
    release.kubectl("create", "secret", "generic", "restore", "--from-file=meridian-setup/recovery.toml")
    values = {"backup": {"claimName": "backups"}, "restore": {"from": "/var/backups/meridian", "secretName": "restore"}}
    release.helm("install", "meridian", CHART, "--values", "meridian-setup/values.yaml", "--wait", values=values)
    cluster = release.cluster_id(voters=3)
    expect(release.meridian("secret", "get", "shop/key").strip(), "hidden", "the restored secret")
    release.kubectl("delete", "secret", "restore")
    with release.writing("replacing the volume of the member that restored"):
        lose_volumes(release, "meridian-0")
        release.settle()
    expect(release.cluster_id(voters=3), cluster, "the cluster")


def earlier(release: Release) -> None:
    """A release of the earlier chart is upgraded without new retentions, rolled back, upgraded again, and grows."""
    release.run("git", "-C", CHART.parents[3], "archive", "--output", release.folder / "earlier.tar", EARLIER_COMMIT, "node/deploy")
    release.run("tar", "--extract", "--file", "earlier.tar")
    release.install({"image": {"tag": "earlier"}}, release.folder / "node/deploy/helm/meridian")
    current = {"image": {"tag": ""}}
    with release.refused("meridian member remove"):
        release.upgrade(current | {"replicas": 2})
    with release.writing("upgrading from the earlier chart"):
        release.upgrade(current)
        release.settle()
    expect("retention" in release.settings_file(), False, "whether the upgrade has set a retention")
    expect("by-space" in release.settings_file(), False, "whether the upgrade has bounded the history by space")
    with release.writing("rolling back to the earlier chart"):
        release.helm("rollback", "meridian", "1")
        release.settle()
    with release.writing("upgrading again, and growing"):
        release.upgrade(current)
        release.settle()
        release.upgrade({"replicas": 4})
        release.settle()
    release.cluster_id(voters=4)


def manifest(commit: str, release: Release) -> None:
    """The plain manifest of a release installs the present program. Only the names of the image, the Secrets and the administrator change."""
    release.create_secrets()
    text = release.run("git", "-C", CHART, "show", f"{commit}:node/deploy/kubernetes/meridian.yaml")
    names = {
        r"image: \S+": f"image: meridian:{VERSION}",
        "meridian-tls": "tls",
        "meridian-encryption": "key",
        r"spiffe://\S+/sa/admin": ADMINISTRATOR,
    }
    for pattern, name in names.items():
        text = re.sub(pattern, name, text)

    release.kubectl("apply", "--filename", "-", text=text)
    release.settle()
    with release.writing("restarting all members"):
        release.kubectl("rollout", "restart", "statefulset", "meridian")
        release.settle()
    expect(len(release.json("member", "list")["members"]), 3, "members")


SCENARIOS: dict[str, Callable[[Release], None]] = {
    scenario.__name__.replace("_", "-"): scenario for scenario in (first_day, scale, volumes, upgrade, settings, subchart, restore, earlier)
}
SCENARIOS |= {f"manifest-{commit}": update_wrapper(partial(manifest, commit), manifest) for commit in RELEASED_COMMITS}


def run(name: str, api: Api, scratch: Path, program: Path, earlier_program: Path) -> bool:
    """Runs a scenario in a namespace of its own, and prints the logs of its pods if it fails."""
    print(f"{name}: {SCENARIOS[name].__doc__}", flush=True)
    started = time.monotonic()
    node = Node(api, name, scratch / name, scratch / "hosts", {VERSION: program, "earlier": earlier_program})
    node.folder.mkdir()
    api.send("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    kubelet = Kubelet(node)
    try:
        with kubelet.running():
            SCENARIOS[name](Release(program, kubelet))
    except (AssertionError, OSError, subprocess.SubprocessError) as error:
        for log in sorted(node.folder.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text()[-3000:]}")
        print(f"FAILED: {name}: {error}\n{getattr(error, 'stderr', '')}", flush=True)
        return False
    print(f"  passed in {time.monotonic() - started:.0f} s", flush=True)
    return True


def abort(failure: threading.ExceptHookArgs) -> None:
    """Ends the run after an error in a thread, for whose work a scenario would wait in vain."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main() -> None:
    """Starts itself again in new namespaces, and runs the scenarios there."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("scenario", nargs="*", help=f"{', '.join(SCENARIOS)}; default: all")
    parser.add_argument("--earlier-program", type=Path, help=f"the program of commit {EARLIER_COMMIT}; without it, only the chart is the earlier one")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="a new folder for data and logs, instead of a temporary one")
    options = parser.parse_args()
    if unknown := set(options.scenario) - set(SCENARIOS):
        parser.error(f"unknown scenarios: {', '.join(unknown)}")
    if ISOLATED not in os.environ:
        # Credentials and proxies of the caller must not apply.
        variables = {name: os.environ[name] for name in ("PATH", "HOME", "TMPDIR") if name in os.environ}
        isolate = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
        os.execvpe("unshare", [*isolate, sys.executable, "-B", *sys.argv], variables | {ISOLATED: "1"})
    threading.excepthook = abort
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    program = options.program.resolve()
    with tempfile.TemporaryDirectory() as temporary:
        scratch = (options.keep or Path(temporary)).resolve()
        scratch.mkdir(exist_ok=True)
        (scratch / "hosts").write_text("127.0.0.1 localhost\n")
        subprocess.run(["mount", "--bind", scratch / "hosts", "/etc/hosts"], check=True)
        with control_plane(program, scratch / "control-plane") as api:
            passed = [run(name, api, scratch, program, (options.earlier_program or program).resolve()) for name in options.scenario or SCENARIOS]
    sys.exit(0 if all(passed) else 1)


if __name__ == "__main__":
    main()
