"""Compares imported files with what PyYAML (YAML 1.1) and python-dotenv read from them.

    python3 meridian/tests/file_readers/run.py target/debug/meridian

Each case is a small file whose last line is the one in question. After an import, a program must get the same values from Meridian as
it got from the file, or the import must have named that line. The exit code is 1 otherwise. It needs `pyyaml` and `python-dotenv`.
"""

import io
import pathlib
import re
import sys
import tempfile
from collections.abc import Iterator

import dotenv
import yaml

sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Member

# The default is too short for a busy machine.
TIMEOUT = "--timeout=2m"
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
        imported = member.attempt(TIMEOUT, "import", document, "--file", str(file))
        if re.search(r"line 2\b", imported.stderr):
            continue
        if extension == "yaml":
            expected, found = from_yaml(text), from_yaml(member.attempt(TIMEOUT, "config", "get", document).stdout)
        else:
            variables = member.attempt(TIMEOUT, "run", document, "--pristine", "--keep-case", "--", "/usr/bin/env", "-0").stdout
            found = repr(sorted(tuple(one.split("=", 1)) for one in variables.split("\0") if one))
            expected = repr(sorted(dotenv.dotenv_values(stream=io.StringIO(text)).items()))
        if found != expected:
            yield f"{line}\n    is {found}, expected {expected} {imported.stderr.strip()}"


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="meridian-readers-") as scratch:
        folder = pathlib.Path(scratch)
        with Member(pathlib.Path(sys.argv[1]), folder) as member:
            member.run(TIMEOUT, "app", "create", "shop")
            found = list(differences(member, folder))
    print(*found, f"{len(YAML_LINES) + len(ENV_LINES)} files, {len(found)} differences that the import has not named", sep="\n")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
