"""The Debian package: the program with its systemd units, and system users for members and agents."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from tree import Tree

# `procps` has /bin/kill, with which systemd reloads a member.
CONTROL = """\
Package: meridian
Version: {version}
Architecture: {architecture}
Maintainer: Meridian maintainers <maintainers@meridian.invalid>
Installed-Size: {size}
Depends: libc6 (>= {glibc}), libgcc-s1, passwd, procps
Recommends: ca-certificates
Section: database
Priority: optional
Description: replicated store for configuration, secrets and feature flags
 A Raft cluster keeps versioned keys for many tenants. Services follow their
 configuration without restarting. The package contains the server, the
 command line and the agent.
"""

# Nothing starts by itself: a member needs its settings and certificates first.
POSTINST = """\
#!/bin/sh
set -e
if [ "$1" = configure ]; then
  for user in meridian meridian-agent; do
    getent passwd "$user" >/dev/null ||
      useradd --system --user-group --no-create-home --home-dir "/var/lib/$user" --shell /usr/sbin/nologin "$user"
  done
  install -d -m 0750 -o root -g meridian /etc/meridian
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
"""

PRERM = """\
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl disable --now meridian meridian-agent || true; fi
"""

# The data, the settings and their user stay, also after a purge.
POSTRM = """\
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
"""

COPYRIGHT = """\
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: Meridian

Files: *
Copyright: the authors of Meridian
License: Apache-2.0
 /usr/share/common-licenses/Apache-2.0 has the text of the license.
"""


def newest_glibc(program: bytes) -> str:
    """The version of the C library that the program needs."""
    found = {tuple(map(int, text.split(b"."))) for text in re.findall(rb"GLIBC_(\d+\.\d+)", program)}
    return ".".join(map(str, max(found)))


def build(usr: Tree, output: Path, version: str, architecture: str, unix_time: int) -> Path:
    """Writes the package and returns its path."""
    files = usr.below("usr")
    files.add("usr/share/doc/meridian/copyright", COPYRIGHT.encode())
    contents = [entry.content for entry in files.entries.values() if entry.content is not None]
    control = CONTROL.format(
        version=version,
        architecture=architecture,
        size=sum(map(len, contents)) // 1024,
        glibc=newest_glibc(max(contents, key=len)),
    )
    files.add("DEBIAN/control", control.encode())
    files.add("DEBIAN/postinst", POSTINST.encode(), 0o755)
    files.add("DEBIAN/prerm", PRERM.encode(), 0o755)
    files.add("DEBIAN/postrm", POSTRM.encode(), 0o755)
    package = output / f"meridian_{version}_{architecture}.deb"
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        files.write(Path(folder))
        environment = os.environ | {"SOURCE_DATE_EPOCH": str(unix_time)}
        command = ["dpkg-deb", "--build", "--root-owner-group", "-Zxz", folder, str(package)]
        subprocess.run(command, check=True, env=environment, stdout=subprocess.DEVNULL)
    return package
