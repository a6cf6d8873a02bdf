"""Builds the drivers: a small service for each language that uses its usual client of etcd.

Drivers speak the protocol of the SDKs' adapters (client/conformance/README.md), and connect with the variables
`DRIVER_ENDPOINTS`, `DRIVER_CA`, `DRIVER_USER` and `DRIVER_PASSWORD`. They have two commands:

- `load`, with one `kv_get` or `kv_put` in `calls`.
- `tour` puts the value 1 into `key`, and answers with
  - `read`: the value that a get returns;
  - `swapped`: the results of two transactions that replace the value 1 by 2;
  - `watched`: the value of the first event after the put;
  - `renewed`: the TTL after a renewal of a lease of 60 seconds;
  - `leased`: whether a key with this lease exists, before and after the lease is revoked.
"""

import os
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "client/conformance"))

from adapter import Language

_HERE = Path(__file__).resolve().parent
_ROOT = _HERE.parents[2]
CLIENTS = {"rust": "etcd-client", "python": "etcd3", "node": "etcd3", "go": "clientv3", "java": "jetcd"}
# Builds stay here, so that only the first run downloads and compiles.
_BUILDS = _ROOT / "target/etcd-clients"


def _run(*command: str | Path) -> None:
    # The lints of the workspace do not apply to a driver.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("RUSTC_")}
    variables["PATH"] += f":/usr/local/go/bin:{_ROOT}/target/go/bin"
    subprocess.run(command, cwd=_HERE, env=variables | {"CGO_ENABLED": "0"}, check=True)


def _rust(built: Path, is_optimised: bool) -> list[str | Path]:
    options = [f"--manifest-path={_HERE}/rust/Cargo.toml", f"--target-dir={built}", *["--release"] * is_optimised]
    _run(os.environ.get("CARGO", "cargo"), "build", "--quiet", "--locked", *options)
    return [built / ("release" if is_optimised else "debug") / "etcd-driver"]


def _python(built: Path) -> list[str | Path]:
    if not (built / "bin/pip").exists():
        _run(sys.executable, "-m", "venv", built)
    # The generated code of etcd3 does not load with later versions of protobuf.
    _run(built / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "etcd3==0.12.0", "protobuf==3.20.3")
    return [built / "bin/python", "driver.py"]


def _node(built: Path) -> list[str | Path]:
    _run("npm", "install", f"--prefix={built}", "--ignore-scripts", "--silent", "--prefer-offline", "etcd3@1.1.2")
    return ["node", "driver.mjs", built]


def _go(built: Path) -> list[str | Path]:
    _run("go", "build", "-C", "go", "-o", built / "driver", ".")
    return [built / "driver"]


def _java(built: Path) -> list[str | Path]:
    plugin = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"
    _run("mvn", "--quiet", "--batch-mode", f"-Dmdep.outputFile={built}/classpath", plugin)

    classes = os.pathsep.join([str(built), (built / "classpath").read_text()])
    _run("javac", "-proc:none", "-cp", classes, "-d", built, "Driver.java")
    return ["java", "-cp", classes, "Driver"]


def build(language: str, is_optimised: bool = False) -> Language:
    """Installs the client of a language, and builds its driver."""
    built = _BUILDS / language
    built.mkdir(parents=True, exist_ok=True)
    if language == "rust":
        command = _rust(built, is_optimised)
    else:
        command = {"python": _python, "node": _node, "go": _go, "java": _java}[language](built)
    return Language(language, _HERE, tuple(map(str, command)), {}, built)
