"""The container image, as an archive with the layout of the Open Container Initiative.

    skopeo copy oci-archive:meridian-0.5.0-linux-amd64.oci.tar docker://registry.example.com/meridian:0.5.0
    podman load --input meridian-0.5.0-linux-amd64.oci.tar

It has the program, the libraries that it needs and the certificate authorities, both from this host, and no shell.
"""

import gzip
import hashlib
import json
import re
import subprocess
from pathlib import Path
from typing import Any, Protocol

from tree import Tree, tar

NAME = "localhost/meridian"
USER = 65532
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
SETTINGS = {
    "User": f"{USER}:{USER}",
    "Env": ["PATH=/usr/local/bin", "MERIDIAN_MODE=production", "MERIDIAN_DATA_DIR=/var/lib/meridian"],
    "Entrypoint": ["/usr/local/bin/meridian"],
    "Cmd": ["server"],
    "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}, "2381/tcp": {}},
    "Volumes": {"/var/lib/meridian": {}},
}


class Release(Protocol):
    """What the image says about its origin."""

    @property
    def version(self) -> str: ...
    @property
    def commit(self) -> str: ...
    @property
    def unix_time(self) -> int: ...
    @property
    def architecture(self) -> str: ...


def libraries(program: Path) -> dict[Path, Path]:
    """The loader and the shared libraries of the program: the path of each in the image, and on this host."""
    listed = subprocess.run(["ldd", program], check=True, capture_output=True, text=True).stdout
    loaders = re.findall(r"^\s*(/\S+) \(0x", listed, re.MULTILINE)
    named = dict(re.findall(r"(\S+) => (/\S+) \(0x", listed))

    # This host may find a library through its `ld.so.conf`. The image has none, so all belong beside the C library.
    folder = Path(named["libc.so.6"]).parent
    return {Path(path): Path(path) for path in loaders} | {folder / name: Path(path) for name, path in named.items()}


def file_system(program: Path, license_file: Path) -> Tree:
    """All files of the image."""
    files = Tree()
    files.add("usr/local/bin/meridian", program.read_bytes(), 0o755)
    files.add("usr/share/doc/meridian/LICENSE", license_file.read_bytes())
    for path, library in libraries(program).items():
        files.add(str(path).lstrip("/"), library.read_bytes(), 0o755)
    files.add(AUTHORITIES.lstrip("/"), Path(AUTHORITIES).read_bytes())
    files.add("etc/passwd", f"root:x:0:0::/:/sbin/nologin\nmeridian:x:{USER}:{USER}::/:/sbin/nologin\n".encode())
    files.add("etc/group", f"root:x:0:\nmeridian:x:{USER}:\n".encode())
    files.add("etc/nsswitch.conf", b"hosts: files dns\n")
    files.add("tmp", None, 0o1777)
    # A new volume takes the owner of this folder, so the member can write to it. A user whose id the platform assigns
    # is in its group.
    files.add("var/lib/meridian", None, 0o770, USER)
    return files


def build(program: Path, license_file: Path, file: Path, release: Release) -> Path:
    """Writes the image and returns its path."""
    layout = Tree()

    def add(kind: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        layout.add(f"blobs/sha256/{digest}", content)
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    def add_json(kind: str, value: dict[str, Any]) -> dict[str, Any]:
        return add(f"{kind}+json", json.dumps(value, sort_keys=True).encode())

    layer = tar(file_system(program, license_file), release.unix_time)
    labels = {
        "org.opencontainers.image.title": "Meridian",
        "org.opencontainers.image.version": release.version,
        "org.opencontainers.image.revision": release.commit,
        "org.opencontainers.image.licenses": "Apache-2.0",
    }
    config = {
        "architecture": release.architecture,
        "os": "linux",
        "config": SETTINGS | {"Labels": labels},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": add_json("config.v1", config),
        "layers": [add("layer.v1.tar+gzip", gzip.compress(layer, compresslevel=6, mtime=0))],
    }
    described = add_json("manifest.v1", manifest)
    # Podman, Docker and containerd prefer the full name. Without it, a loaded image is named after its tag.
    described["annotations"] = {
        "io.containerd.image.name": f"{NAME}:{release.version}",
        "org.opencontainers.image.ref.name": release.version,
    }
    layout.add("index.json", json.dumps({"schemaVersion": 2, "manifests": [described]}).encode())
    layout.add("oci-layout", b'{"imageLayoutVersion": "1.0.0"}')
    file.write_bytes(tar(layout, release.unix_time))
    return file
