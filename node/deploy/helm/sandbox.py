"""The containers of one pod as local processes, without a container engine.

Each process gets a read-only root with the program, its libraries and the pod's volumes, and no shell. All pods share one network, so
addresses and ports in variables, arguments and ConfigMaps are replaced with those of the pod.
"""

import base64
import re
import shlex
import tempfile
from dataclasses import dataclass
from pathlib import Path

from control_plane import Api, Json

# As in the Dockerfile.
PROGRAM = "/usr/local/bin/meridian"
IMAGE_VARIABLES = {"MERIDIAN_MODE": "production", "MERIDIAN_DATA_DIR": "/var/lib/meridian"}
SYSTEM = ["/lib", "/lib64", "/usr/lib", "/dev", "/proc"]
# For pods without a user. OpenShift assigns such ids, with the group 0 and without a name in the image.
ASSIGNED_USER = 1000680000


def local_port(port: int) -> int:
    """The port that stands for one of 2378 to 2381."""
    return port + 21900


class Missing(Exception):
    """An object that the pod needs does not exist yet."""


@dataclass
class Node:
    """What all pods of a namespace share."""

    api: Api
    namespace: str
    folder: Path
    hosts: Path
    # The program of each tag of the image.
    images: dict[str, Path]

    def send(self, method: str, path: str, body: Json | None = None) -> Json | None:
        """Sends a request for an object of the namespace."""
        return self.api.send(method, f"/api/v1/namespaces/{self.namespace}/{path}", body)

    def get(self, path: str) -> Json:
        """An object that has to exist."""
        found = self.send("GET", path)
        if found is None:
            raise Missing(path)
        return found


class Sandbox:
    """The address and the volumes of a pod."""

    def __init__(self, node: Node, pod: Json, address: str) -> None:
        self._node = node
        self._pod = pod
        self._folder = node.folder / "pods" / pod["metadata"]["uid"]
        self._claims: dict[str, Path] = {}
        self.address = address

    def _local(self, text: str) -> str:
        text = re.sub(r"(0\.0\.0\.0|127\.0\.0\.1)(?=:23(78|79|80|81)\b)", self.address, text)
        return re.sub(r":(23(?:78|79|80|81))\b", lambda found: f":{local_port(int(found[1]))}", text)

    def _claim(self, name: str) -> Path:
        """A new claim of the same name is an empty volume."""
        if name not in self._claims:
            claim = self._node.get(f"persistentvolumeclaims/{name}")["metadata"]
            if "deletionTimestamp" in claim:
                raise Missing(name)
            self._claims[name] = self._node.folder / "volumes" / claim["uid"]
        return self._claims[name]

    def _files(self, kind: str, source: Json) -> dict[str, bytes]:
        """The content of a volume, or of one source of a projected volume."""
        if kind == "projected":
            parts = [self._files(*next(iter(part.items()))) for part in source["sources"]]
            return {name: content for part in parts for name, content in part.items()}
        if kind == "serviceAccountToken":
            path = f"serviceaccounts/{self._pod['spec']['serviceAccountName']}/token"
            issued = self._node.send("POST", path, {"spec": {"audiences": [source["audience"]]}})
            if issued is None:
                raise Missing(path)
            return {source["path"]: issued["status"]["token"].encode()}
        path = f"{kind.lower()}s/{source.get('secretName') or source['name']}"
        found = (self._node.send("GET", path) or {}) if source.get("optional") else self._node.get(path)
        files = {key: base64.b64decode(text) if kind == "secret" else self._local(text).encode() for key, text in found.get("data", {}).items()}
        return {item["path"]: files[item["key"]] for item in source["items"]} if "items" in source else files

    def _volume(self, name: str, parent: Path) -> Path:
        volume = next(one for one in self._pod["spec"]["volumes"] if one["name"] == name)
        kind, source = next(entry for entry in volume.items() if entry[0] != "name")
        if kind in ("persistentVolumeClaim", "emptyDir"):
            folder = self._folder / name if kind == "emptyDir" else self._claim(source["claimName"])
            folder.mkdir(parents=True, exist_ok=True)
            return folder
        folder = parent / name
        (folder / "..data").mkdir(parents=True)
        for file, content in self._files(kind, source).items():
            (folder / "..data" / file).write_bytes(content)
            (folder / "..data" / file).chmod(source["defaultMode"])
            (folder / file).symlink_to(f"..data/{file}")
        return folder

    def _value(self, source: Json) -> str:
        if reference := source.get("configMapKeyRef"):
            return str(self._node.get(f"configmaps/{reference['name']}")["data"][reference["key"]])
        if reference := source.get("secretKeyRef"):
            return base64.b64decode(self._node.get(f"secrets/{reference['name']}")["data"][reference["key"]]).decode()
        # Pods have no labels of a region or zone here.
        fields = {"metadata.name": self._pod["metadata"]["name"], "spec.nodeName": self._pod["spec"]["nodeName"]}
        return str(fields.get(source["fieldRef"]["fieldPath"], ""))

    def command(self, container: Json, arguments: list[str]) -> tuple[list[str], dict[str, str]]:
        """The command line and the variables that run `meridian` in a container. The process keeps its id, so signals reach it."""
        variables = dict(IMAGE_VARIABLES)
        for one in container.get("env", []):
            text = self._value(one["valueFrom"]) if "valueFrom" in one else one.get("value", "")
            variables[one["name"]] = self._local(re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text))
        self._folder.mkdir(parents=True, exist_ok=True)
        own = Path(tempfile.mkdtemp(dir=self._folder))
        root = own / "root"
        mounts = [(Path(path), path, "rbind") for path in SYSTEM if Path(path).exists()]
        mounts += [(self._node.images[container["image"].split(":")[-1]], PROGRAM, "bind"), (self._node.hosts, "/etc/hosts", "bind")]
        for mount in container.get("volumeMounts", []):
            # No program of the image talks to the API server.
            if mount["name"].startswith("kube-api-access-"):
                continue
            mounts.append((self._volume(mount["name"], own / "volumes"), mount["mountPath"], "bind,ro" if mount.get("readOnly") else "bind"))
        steps = [["mount", "-o", "bind,ro", str(root), str(root)]]
        for source, path, options in mounts:
            target = root / path.lstrip("/")
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
            steps.append(["mount", "-o", options, str(source), str(target)])

        security = self._pod["spec"].get("securityContext", {}) | container.get("securityContext", {})
        user = [f"--map-user={security.get('runAsUser', ASSIGNED_USER)}", f"--map-group={security.get('runAsGroup', 0)}"]
        steps.append(["exec", "unshare", *user, f"--root={root}", PROGRAM, *map(self._local, arguments)])
        return ["unshare", "--mount", "sh", "-c", " && ".join(map(shlex.join, steps))], variables | {"PATH": "/usr/bin:/bin"}
