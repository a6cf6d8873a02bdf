#!/usr/bin/env python3
"""Checks what build.py has written: node/deploy/packages/check.py [FOLDER], by default target/packages.

Compares the checksums, unpacks each package in a temporary folder, starts a member from it, and writes and reads a key. With the tarball
and the Debian package, it also follows the tutorial. It changes nothing else on this host, so the scripts of the Debian package do not run.
For root, the program of the image runs as its user and sees only its files.
"""

import argparse
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[3] / "chaos/python"))

import tutorial
from launcher import Member

REPOSITORY = Path(__file__).resolve().parents[3]


def only(folder: Path, pattern: str) -> Path:
    """The file of a kind. Several would belong to different releases."""
    found = list(folder.glob(pattern))
    if len(found) != 1:
        sys.exit(f"{folder} has {len(found)} files {pattern}, not one")
    return found[0]


def serve(program: list[str], data: str) -> None:
    """Starts a member, uses it, and stops it as systemd and Kubernetes do. The last word of `program` is its path."""
    with tempfile.TemporaryDirectory() as folder:
        member = Member(Path(program[-1]), Path(folder))
        member.data, member.environment = Path(data), {"PATH": os.environ["PATH"], "MERIDIAN_ENDPOINTS": member.url}
        member.start(*program[:-1])
        try:
            member.wait_until_ready()
            subprocess.check_output([*program, "kv", "put", "greeting", "hello", "--timeout=1m"], env=member.environment)
            if b"hello" not in (read := subprocess.check_output([*program, "kv", "get", "greeting"], env=member.environment)):
                sys.exit(f"the member does not have the key: {read!r}")
        finally:
            status = member.stop()
        if status != 0:
            raise member.process.failure(f"ends with {status} after SIGTERM")


def check_license(folder: Path) -> None:
    """Checks that an unpacked folder has the license of the repository."""
    file = folder / "LICENSE"
    if not file.is_file() or file.read_bytes() != (REPOSITORY / "LICENSE").read_bytes():
        sys.exit(f"{file} is missing, or differs from the LICENSE of the repository")


def check_program(program: Path) -> None:
    """Checks that a program has no symbols, and the version by which the packages are named."""
    sections = subprocess.check_output(["readelf", "--sections", "--wide", program], text=True)
    if re.search(r" \.(symtab|debug_info|debug_line) ", sections):
        sys.exit(f"{program} is not stripped")
    version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    printed = subprocess.check_output([program, "--version"], text=True).strip()
    if printed.partition("+")[0] != f"meridian {version}":
        sys.exit(f"a package of version {version} contains {printed}")


def check_installation(usr: Path, scratch: Path) -> None:
    """Checks files that belong below `/usr`."""
    for name in ("meridian", "meridian-agent"):
        unit = (usr / f"lib/systemd/system/{name}.service").read_text()
        if not re.search(r"^ExecStart=/usr/bin/meridian ", unit, re.MULTILINE):
            sys.exit(f"{name}.service does not start the program of the package")
    check_license(usr / "share/doc/meridian")
    check_program(usr / "bin/meridian")
    serve([str(usr / "bin/meridian")], str(scratch / "data"))
    tutorial.follow(usr / "bin", scratch / "tutorial")


def check_tarball(file: Path, scratch: Path) -> None:
    """Starts a member from the tarball."""
    subprocess.run(["tar", "--extract", "--file", file, "--directory", scratch], check=True)
    check_installation(only(scratch, "meridian-*"), scratch)


def check_debian(file: Path, scratch: Path) -> None:
    """Starts a member from the files of the Debian package, and checks the syntax of its scripts."""
    subprocess.run(["dpkg-deb", "--raw-extract", file, scratch / "root"], check=True)
    for script in ("postinst", "prerm", "postrm"):
        subprocess.run(["sh", "-n", scratch / "root/DEBIAN" / script], check=True)
    unit = (scratch / "root/usr/lib/systemd/system/meridian.service").read_text()
    if "=/bin/kill " in unit and "procps" not in (scratch / "root/DEBIAN/control").read_text():
        sys.exit("meridian.service runs /bin/kill, but the package does not depend on procps")
    check_installation(scratch / "root/usr", scratch)


def unpack_image(file: Path, root: Path) -> dict[str, Any]:
    """Writes the files of the image after comparing their digests, and returns its settings."""
    with tarfile.open(file) as layout:

        def read(name: str) -> bytes:
            return (layout.extractfile(name) or io.BytesIO()).read()

        def blob(described: dict[str, Any]) -> bytes:
            digest = described["digest"].removeprefix("sha256:")
            content = read(f"blobs/sha256/{digest}")
            if (hashlib.sha256(content).hexdigest(), len(content)) != (digest, described["size"]):
                sys.exit(f"the content of {digest} differs from its description")
            return content

        described = json.loads(read("index.json"))["manifests"][0]
        if "/meridian:" not in described["annotations"].get("io.containerd.image.name", ""):
            sys.exit("the image has no name")
        manifest = json.loads(blob(described))
        root.mkdir()
        for layer in manifest["layers"]:
            command = ["tar", "--extract", "--gzip", "--numeric-owner", "--directory", str(root)]
            subprocess.run(command, input=blob(layer), check=True)
        return dict(json.loads(blob(manifest["config"]))["config"])


def check_image(file: Path, scratch: Path) -> None:
    """Starts a member from the image, which must have no other program."""
    root = scratch / "root"
    settings = unpack_image(file, root)
    (program,) = settings["Entrypoint"]
    programs = [f"/{found.relative_to(root)}" for found in root.rglob("*bin/*")]
    if programs != [program]:
        sys.exit(f"the image has the programs {programs}")
    check_license(root / "usr/share/doc/meridian")
    check_program(Path(f"{root}{program}"))
    if os.geteuid() == 0:
        (volume,) = settings["Volumes"]
        serve(["chroot", f"--userspec={settings['User']}", str(root), program], volume)
        # As on OpenShift: an assigned id, in the group 0.
        serve(["chroot", "--userspec=1000680000:0", str(root), program], f"{volume}/assigned")
    else:
        serve([f"{root}{program}"], str(scratch / "data"))


def check_chart(file: Path, scratch: Path) -> None:
    """Renders the chart and checks its alert rules and its license, which are links in the repository."""
    subprocess.run(["tar", "--extract", "--file", file, "--directory", scratch], check=True)
    check_license(scratch / "meridian")
    values = "tls.secretName=tls,encryption.secretName=key,rules.enabled=true"
    command = ["helm", "template", "meridian", str(file), "--set", values]
    if "alert:" not in subprocess.run(command, cwd=scratch, check=True, capture_output=True, text=True).stdout:
        sys.exit("the chart has no alert rules")


def main() -> None:
    """Runs all checks."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, nargs="?", default=REPOSITORY / "target/packages")
    folder = parser.parse_args().folder.resolve()
    subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=folder, check=True)
    checks = {"*.tar.gz": check_tarball, "*.deb": check_debian, "*.oci.tar": check_image}
    if shutil.which("helm"):
        checks["*.tgz"] = check_chart
    else:
        print("no helm: the chart is not checked")
    for pattern, check in checks.items():
        file = only(folder, pattern)
        with tempfile.TemporaryDirectory() as scratch:
            check(file, Path(scratch))
        print(f"works: {file.name}")


if __name__ == "__main__":
    main()
