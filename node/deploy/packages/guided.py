#!/usr/bin/env python3
"""Builds target/dist/meridian with profile-guided optimisation: node/deploy/packages/guided.py.

An instrumented program serves some rows of the benchmark on the loopback interface. The compiler then optimises the code that they
use most, and the linker puts the functions that ran next to each other, so that a member maps fewer pages of its program.
"""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
FOLDER = REPOSITORY / "target/guided"
PROFILE = FOLDER / "meridian.profdata"
FUNCTION_ORDER = FOLDER / "functions.txt"

# Code that no row reaches is optimised for size. The functions are placed in the order of the rows. The first one lasts long enough
# for the background tasks, so it has what every member needs.
ROWS = (
    *("put-memory", "put-64", "put-1", "get-64", "watch", "txn-64", "leases", "lists", "large-values", "objects-replay"),
    *("old-revisions", "fan-out", "programs-grpc", "programs", "overload"),
    *("config-plan", "config-spring", "flags-ofrep", "flags-first", "events", "tokens", "point-in-time"),
)


def compile_program(flags: list[str], target: Path = REPOSITORY / "target") -> Path:
    """Compiles the program with debug information, and with more flags for rustc."""
    command = ["cargo", "build", "--profile", "dist", "--locked", "-p", "meridian", "--target-dir", str(target)]
    for setting in ('debug="line-tables-only"', "package.meridian.strip=false"):
        command += ["--config", f"profile.dist.{setting}"]

    environment = dict(os.environ)
    if flags:
        # Unlike RUSTFLAGS, this variable can contain paths with spaces.
        environment["CARGO_ENCODED_RUSTFLAGS"] = "\x1f".join([*environment.get("RUSTFLAGS", "").split(), *flags])
    subprocess.run(command, cwd=REPOSITORY, env=environment, check=True)
    return target / "dist/meridian"


def find_profile_tool() -> Path:
    """Returns the `llvm-profdata` of the compiler. That of another LLVM may not read its profiles."""
    libraries = subprocess.check_output(["rustc", "--print", "target-libdir"], cwd=REPOSITORY, text=True)
    tool = Path(libraries.strip()).parent / "bin/llvm-profdata"
    if not tool.is_file():
        sys.exit(f"{tool} is missing: run `rustup component add llvm-tools` in {REPOSITORY}")
    return tool


def run_row(program: Path, row: str, tool: Path, scratch: Path) -> Path:
    """Runs a row of the benchmark, and returns the profile of its members."""
    raw, profile = scratch / row, scratch / f"{row}.profdata"
    command = ["target/release/compare", "--only", "meridian", "--meridian", str(program), "--profiles", str(raw)]
    subprocess.run([*command, "--rows", row, "--runs", "1", "--seconds", "2"], cwd=REPOSITORY, check=True)

    subprocess.run([tool, "merge", "--output", profile, raw], check=True)
    shutil.rmtree(raw)
    return profile


def executed_functions(profile: Path, tool: Path) -> list[str]:
    """Returns the symbols of the functions that ran."""
    names = subprocess.check_output([tool, "show", "--covered", profile], text=True).splitlines()
    # The name of a local function begins with that of its file.
    return [name.rpartition(";")[2] for name in names]


def train(program: Path, tool: Path) -> None:
    """Writes the profile and the order of the functions."""
    command = ["cargo", "build", "--release", "--locked", "-p", "meridian-benches", "--target-dir", "target"]
    subprocess.run(command, cwd=REPOSITORY, check=True)

    with tempfile.TemporaryDirectory(dir=FOLDER) as scratch:
        profiles = [run_row(program, row, tool, Path(scratch)) for row in ROWS]
        functions = dict.fromkeys(name for profile in profiles for name in executed_functions(profile, tool))
        FUNCTION_ORDER.write_text("".join(f"{name}\n" for name in functions))
        subprocess.run([tool, "merge", "--output", PROFILE, *profiles], check=True)


def build() -> Path:
    """Returns the optimised program. The profile is reused until the sources change."""
    tool = find_profile_tool()

    # The profile identifies functions by their symbols, which depend on Cargo's profile, but not on these flags. So the flags
    # turn off what the training does not need. Build scripts and commands write their profiles to the given folder.
    unneeded = ["-Clto=off", "-Clinker-plugin-lto=no", "-Cembed-bitcode=no", "-Cdebuginfo=0"]
    instrumented = compile_program([f"-Cprofile-generate={FOLDER / 'unused'}", *unneeded], FOLDER)
    if not PROFILE.is_file() or PROFILE.stat().st_mtime < instrumented.stat().st_mtime:
        train(instrumented, tool)

    flags = [f"-Cprofile-use={PROFILE}"]
    # Only there does Rust link with LLD. It would warn about each function that was inlined.
    if (platform.system(), platform.machine()) == ("Linux", "x86_64"):
        options = (f"--symbol-ordering-file={FUNCTION_ORDER}", "--no-warn-symbol-ordering")
        flags += [f"-Clink-arg=-Wl,{option}" for option in options]
    return compile_program(flags)


if __name__ == "__main__":
    print(build())
