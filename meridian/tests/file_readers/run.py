"""Compares imported files with what PyYAML (YAML 1.1) and python-dotenv read from them.

    python3 meridian/tests/file_readers/run.py target/debug/meridian

Each case is a small file whose last line is the one in question. After an import, a program must get the same values from Meridian as
it got from the file, or the import must have named that line. The exit code is 1 otherwise. It needs `pyyaml` and `python-dotenv`.
"""

import io
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import dotenv
import yaml

SECONDS = 120
SCALARS = """
    no Yes OFF on y n true False ~ null Null 0 -0 +1 010 0644 089 0o17 0x1F 0b101 10_000 1,000 12:30 190:20:30.15 1.10 .5 5. 1e3 1e-08
    1.5e3 1.5e+3 1_0.5 .inf -.INF 12345678901234567890 1.2.3 2024-01-31 2024-01-31T10:00:00Z 2024-1-31 "no" '0644' "2024-01-31" [no,1] {}
"""
NAMES = ["404", "on", "true", "1.5", "null", "2024-01-31", '"404"']
YAML_LINES = [
    *(f"value: {scalar}" for scalar in SCALARS.split()),
    *(f"{name}: x" for name in NAMES),
    "value:", "value: !!str 12", "value: !!float 1", "value: !!binary aGk=", "value: !!set {a, b}", "value: {<<: {a: 1}, b: 2}",
    "value: 2024-01-31 10:00:00", 'value: "a\\tb\\u00e4"', "first: again",
    'value: [\n  "a",\n]', "value:\n  inner: {\na: [1,\n2]}", 'value: "a\nb"', "value: [-f, -]#note", "value: &name a\n*name: 1",
]
ENV_LINES = [
    "A=plain", "A=two words", "A=1.10", "A=007", "A=true", "A=TRUE", "A=", "A", "export A=1", "A = 1", "A=a#b", "A=a #b", "A=#fff",
    'A="a\\nb"', "A='a\\nb'", 'A="a\\$b"', 'A="it\'s"', "A='a\\'b'", "A=a\\nb", 'A="a" # note', "A=a=b", "A=`a b`", "'A'=1", "FIRST=again",
    "A=${FIRST}", 'A="x ${FIRST} ${FIRST}"', "A='${FIRST}'", "A=$FIRST", "A=$${FIRST}", "A=${FIRST:-other}", "A=${NONE:-other}", "A=${NONE}",
    "A=${A}",
]


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


class Member:
    """A member without data, and its command line."""

    def __init__(self, program: str, folder: pathlib.Path) -> None:
        url, peer = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("MERIDIAN_", "ETCD_"))}
        self.command = [program, "--endpoints", url, "--timeout", f"{SECONDS}s"]
        self.process = subprocess.Popen([
            program, "server", "--name", "m", "--data-dir", str(folder / "m"), "--listen-client-urls", url, "--advertise-client-urls", url,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"m={peer}",
        ], env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.command, *arguments], env=self.environment, capture_output=True, text=True, check=False, timeout=SECONDS)


def from_yaml(text: str) -> str:
    """The values as text, in which 1 and True differ, and 1 and 1.0 do not."""
    try:
        return re.sub(r"\.0}", "}", repr(yaml.safe_load(text)))
    except (yaml.YAMLError, ValueError):
        return "an error"


def differences(member: Member, folder: pathlib.Path) -> Iterator[str]:
    cases = [("yaml", "first: x", line) for line in YAML_LINES] + [("env", "FIRST=x", line) for line in ENV_LINES]
    for number, (extension, first, line) in enumerate(cases):
        text, document, file = f"{first}\n{line}\n", f"shop/d{number}", folder / f"file.{extension}"
        file.write_text(text)
        imported = member.run("import", document, "--file", str(file))
        if re.search(r"line 2\b", imported.stderr):
            continue
        if extension == "yaml":
            expected, found = from_yaml(text), from_yaml(member.run("config", "get", document).stdout)
        else:
            variables = member.run("run", document, "--pristine", "--keep-case", "--", "/usr/bin/env", "-0").stdout
            found = repr(sorted(tuple(one.split("=", 1)) for one in variables.split("\0") if one))
            expected = repr(sorted(dotenv.dotenv_values(stream=io.StringIO(text)).items()))
        if found != expected:
            yield f"{line}\n    is {found}, expected {expected} {imported.stderr.strip()}"


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="meridian-readers-") as scratch:
        folder = pathlib.Path(scratch)
        member = Member(sys.argv[1], folder)
        try:
            end = time.monotonic() + SECONDS
            while member.run("app", "create", "shop").returncode != 0:
                if time.monotonic() > end or member.process.poll() is not None:
                    sys.exit("the member does not start")
                time.sleep(0.2)
            found = list(differences(member, folder))
        finally:
            member.process.terminate()
            member.process.wait(SECONDS)
    print(*found, f"{len(YAML_LINES) + len(ENV_LINES)} files, {len(found)} differences that the import has not named", sep="\n")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
