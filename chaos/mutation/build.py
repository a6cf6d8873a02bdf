"""Compiles all mutants into one build, each behind a switch. A build for each would take minutes."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from sample import Mutant
from suite import Test, tests_of

SWITCH = Path(__file__).with_name("switch.rs").read_text().partition("\n")[2]
# `--tests` alone would leave out the long scenarios.
TARGETS = (["--bins", "--examples", "--tests"], ["--test=*"])
# The models compile edited copies of some sources, and these edits do not fit functions with mutants.
WORKSPACE = ["--workspace", "--exclude=meridian-models"]


def build(mutants: list[Mutant], packages: list[str]) -> tuple[list[Mutant], list[Test]]:
    """Rewrites the sources in the current folder. Returns the mutants that compile, and the tests of the packages."""
    roots = {crate_root(mutant.file) for mutant in mutants}
    originals = {
        file: file.read_text() + (SWITCH if file in roots else "")
        for file in roots | {mutant.file for mutant in mutants}
    }

    while True:
        owners = {
            place: mutant
            for file, source in originals.items()
            for place, mutant in insert(file, source, mutants).items()
        }
        errors, programs = compile_tests(packages)
        if not errors:
            return mutants, [test for program, folder in programs.items() for test in tests_of(program, folder)]

        invalid = {owners[place] for error in errors for place in places(error) if place in owners}
        if not invalid:
            raise SystemExit("the code does not compile, and no mutant is the cause:\n" + errors[0]["rendered"])
        print(f"leaving out mutants that do not compile: {len(invalid)}", flush=True)
        mutants = [mutant for mutant in mutants if mutant not in invalid]


def crate_root(file: Path) -> Path:
    return next(folder for folder in file.parents if folder.name == "src") / "lib.rs"


def insert(file: Path, original: str, mutants: list[Mutant]) -> dict[tuple[Path, int], Mutant]:
    """Writes the file with its mutants at the beginning of their functions. Returns the mutant of each added line."""
    lines: list[tuple[str, Mutant | None]] = []
    for number, line in enumerate(original.splitlines(keepends=True), 1):
        lines.append((line, None))
        for mutant in mutants:
            if (mutant.opening_line, mutant.file) == (number, file):
                switch = "{ static ENABLED: std::sync::OnceLock<bool> = std::sync::OnceLock::new(); &ENABLED }"
                branch = f'if *({switch}).get_or_init(|| crate::mutant_is_enabled("{mutant.id}")) {{ return {mutant.body}; }}\n'
                lines += [(added, mutant) for added in branch.splitlines(keepends=True)]

    # Cargo would compile a file again that has only got a new time.
    source = "".join(line for line, _ in lines)
    if source != file.read_text():
        file.write_text(source)
    return {(file, number): owner for number, (_, owner) in enumerate(lines, 1) if owner}


def compile_tests(packages: list[str]) -> tuple[list[dict[str, Any]], dict[Path, Path]]:
    """Returns the errors of the compiler, and each test program with the folder of its package."""
    selection = [f"--package={name}" for name in packages] or WORKSPACE
    programs = {}
    for targets in TARGETS:
        command = ["cargo", "build", *selection, "--locked", "--keep-going", "--message-format=json", *targets]
        cargo = subprocess.run(command, capture_output=True, text=True, check=False)
        messages = [json.loads(line) for line in cargo.stdout.splitlines()]
        if errors := [each["message"] for each in messages if each.get("message", {}).get("level") == "error"]:
            return errors, {}
        if cargo.returncode:
            raise SystemExit(cargo.stderr)

        for artifact in messages:
            if artifact.get("executable") and artifact["profile"]["test"]:
                programs[Path(artifact["executable"])] = Path(artifact["manifest_path"]).parent
    return [], programs


def places(error: dict[str, Any]) -> Iterator[tuple[Path, int]]:
    """The lines that an error refers to. In a macro, that includes its calls."""
    for span in error["spans"]:
        current = span
        while current:
            yield Path(current["file_name"]), current["line_start"]
            current = current["expansion"] and current["expansion"]["span"]
    for note in error["children"]:
        yield from places(note)
