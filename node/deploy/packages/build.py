#!/usr/bin/env python3
"""Builds everything that people install: node/deploy/packages/build.py [--guided | --program FILE] [--output FOLDER].

Writes a tarball, a Debian package, a container image, the Helm chart, the debug information and their checksums. It needs Debian's `binutils` and
`dpkg`, and neither a container engine nor other packages. The same program and commit give the same files.
"""

import argparse
import hashlib
import platform
import shutil
import subprocess
import tempfile
import tomllib
from dataclasses import dataclass
from pathlib import Path

import debian
import guided
import image
from tree import Tree, write_tar

REPOSITORY = Path(__file__).resolve().parents[3]
SYSTEMD = REPOSITORY / "node/deploy/systemd"
CHART = REPOSITORY / "node/deploy/helm/meridian"
LICENSE = REPOSITORY / "LICENSE"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Release:
    """What all files of a release have in common."""

    version: str
    commit: str
    unix_time: int
    architecture: str

    @property
    def name(self) -> str:
        """The beginning of all names of files."""
        return f"meridian-{self.version}-linux-{self.architecture}"


def output_of(*command: str) -> str:
    """Runs a command in the repository."""
    return subprocess.run(command, cwd=REPOSITORY, check=True, capture_output=True, text=True).stdout.strip()


def describe() -> Release:
    """The release that the checkout contains."""
    workspace = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]
    commit, time = output_of("git", "log", "-1", "--format=%H %ct").split()
    machine = platform.machine()
    return Release(workspace["package"]["version"], commit, int(time), ARCHITECTURES.get(machine, machine))


def split_debug_information(program: Path, scratch: Path, release: Release) -> tuple[Path, Path]:
    """Returns the program without debug information, and the file with it, which debuggers find beside the program."""
    slim, debug = scratch / "meridian", scratch / f"{release.name}.debug"
    subprocess.run(["objcopy", "--only-keep-debug", "--compress-debug-sections", program, debug], check=True)
    subprocess.run(["objcopy", "--strip-all", f"--add-gnu-debuglink={debug}", program, slim], check=True)
    return slim, debug


def installed_files(program: Path) -> Tree:
    """The files of the tarball and of the Debian package below `/usr`."""
    files = Tree()
    files.add("bin/meridian", program.read_bytes(), 0o755)
    for unit in sorted(SYSTEMD.glob("*.service")):
        text = unit.read_text().replace("/usr/local/bin/", "/usr/bin/")
        files.add(f"lib/systemd/system/{unit.name}", text.encode())
    shells = {
        "bash": "bash-completion/completions/meridian",
        "zsh": "zsh/vendor-completions/_meridian",
        "fish": "fish/vendor_completions.d/meridian.fish",
    }
    for shell, path in shells.items():
        files.add(
            f"share/{path}", subprocess.run([program, "completion", shell], check=True, capture_output=True).stdout
        )
    settings = REPOSITORY / "node/member/src/settings.sample.toml"
    files.add("share/doc/meridian/examples/node.toml", settings.read_bytes())
    files.add("share/doc/meridian/LICENSE", LICENSE.read_bytes())
    return files


def chart_files() -> Tree:
    """The files of the chart. Links lead out of it, so their targets take their places."""
    files = Tree()
    for file in sorted(CHART.rglob("*")):
        if file.is_file():
            files.add(str(file.relative_to(CHART)), file.read_bytes())
    return files


def main() -> None:
    """Writes all files into the output folder."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--guided", action="store_true", help="compile with profile-guided optimisation")
    source.add_argument("--program", type=Path, help="package this program instead of compiling one")
    parser.add_argument("--output", type=Path, default=REPOSITORY / "target/packages", help="default: target/packages")
    options = parser.parse_args()
    release = describe()
    program = options.program or (guided.build() if options.guided else guided.compile_program([]))
    output = options.output
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder:
        slim, debug = split_debug_information(program, Path(folder), release)
        files = installed_files(slim)
        made = [output / debug.name, output / f"{release.name}.tar.gz"]
        shutil.copy(debug, made[0])
        write_tar(made[1], files.below(release.name), release.unix_time)
        made.append(debian.build(files, output, release.version, release.architecture, release.unix_time))
        made.append(image.build(slim, LICENSE, output / f"{release.name}.oci.tar", release))
        made.append(output / f"meridian-{release.version}.tgz")
        write_tar(made[-1], chart_files().below("meridian"), release.unix_time)
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}" for file in made]
    (output / "SHA256SUMS").write_text("\n".join(sums) + "\n")
    for file in made:
        print(f"{file.stat().st_size / 1e6:7.1f} MB  {file}")


if __name__ == "__main__":
    main()
