"""Draws a sample from the mutants that cargo-mutants proposes."""

import hashlib
import json
import subprocess
import tomllib
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

CHANGE = "domain/configuration/src/change"
AREAS = {
    "guard": [f"{CHANGE}/guard/*.rs"],
    "effects": [
        f"{CHANGE}/impact/{{mod,affected_*,*_effects,equal_environments,parent_secrets}}.rs",
        f"{CHANGE}/history/past_impact.rs",
        "domain/flags/src/effect.rs",
    ],
    "authorization": [
        "domain/access/src/{authorize,coverage,decide,environments,people,person,principal,compile/*}.rs",
        f"{CHANGE}/permissions/{{mod,approval}}.rs",
        "node/member/src/pipeline/permit.rs",
    ],
    "admission": ["raft/src/{founding,join,roster,membership/check}.rs", "node/server/src/{run,service}/join.rs"],
    "log": ["storage/src/wal/*.rs"],
    "machine": ["storage/src/machine/**/*.rs"],
    "stops": ["domain/configuration/src/stop/*.rs", f"{CHANGE}/switches/mod.rs"],
    "staging": [
        f"{CHANGE}/draft/{{swap,restored_rows}}.rs",
        "domain/subject/src/unfinished.rs",
        "node/src/tenant_transfer/swap/{mod,effect}.rs",
        "storage/src/machine/swap.rs",
    ],
    "streams": [
        "client/src/config/live/{shared_stream,set,cached_set,cached_values,cache_state}.rs",
        "node/delivery/src/service/audience/group.rs",
    ],
    "writing-back": [f"{CHANGE}/draft/masks.rs", "client/cli/src/files/{compare,comparison,merge,reconcile}.rs"],
    "automation": [
        "domain/src/pending/*.rs",
        "domain/rollout/src/{evidence,losses,state/roster}.rs",
        "domain/rotation/src/{readers,transition}.rs",
    ],
    "progress": ["raft/src/{progress/*,replica/fitness,replica/succession,replica/tracking}.rs"],
    # The store as a whole. The simulated disk and runtime are tools of the tests.
    "raft": ["raft/src/*.rs", "raft/src/{audit_parts,membership,network,progress,replica,snapshot}/*.rs"],
    "storage": [
        "storage/src/{audit,audit_log,backend,export,history,import,machine,mvcc,snapshot,store,wal,watch}/**/*.rs"
    ],
    "write-path": ["node/member/src/pipeline/*.rs", "domain/store/src/**/*.rs"],
    "etcd": ["node/data-plane/src/service/{etcd,gateway}/**/*.rs"],
}


@dataclass(frozen=True)
class Mutant:
    """One wrong version of a function."""

    # Independent of line numbers, so that other edits keep the sample.
    id: str
    area: str
    name: str
    file: Path
    # The number of the line that opens the body of the function.
    opening_line: int
    # With its braces.
    body: str


def candidates(area: str, seed: int) -> list[Mutant]:
    """All mutants of functions in the area, in the random order that the seed gives."""
    packages = {f"--package={package_of(files)}" for files in AREAS[area]}
    command = ["cargo", "mutants", "--list", "--json", *packages, *(f"--file={files}" for files in AREAS[area])]
    mutants = []
    repetitions: Counter[str] = Counter()
    for proposal in json.loads(subprocess.check_output(command)):
        # Neither the value of a constant nor the type behind `impl Trait` can be switched at run time.
        if not proposal["function"] or "impl" in proposal["function"]["return_type"]:
            continue

        file, _, _, description = proposal["name"].split(":", 3)
        repetitions[file + description] += 1
        digest = hashlib.sha256(f"{seed} {file}{description} {repetitions[file + description]}".encode()).hexdigest()
        mutants.append(Mutant(digest[:8], area, proposal["name"], Path(file), *mutated_body(proposal)))
    return sorted(mutants, key=lambda mutant: mutant.id)


def package_of(files: str) -> str:
    manifest = Path(files.partition("/src/")[0], "Cargo.toml")
    return str(tomllib.loads(manifest.read_text())["package"]["name"])


def mutated_body(proposal: dict[str, Any]) -> tuple[int, str]:
    """The line that opens the body of the function, and the body with the replacement."""
    source = Path(proposal["file"]).read_text()
    lines = source.splitlines(keepends=True)

    def offset(line: int, column: int) -> int:
        return sum(map(len, lines[: line - 1])) + column - 1

    function, replaced = proposal["function"]["span"], proposal["span"]
    # rustfmt ends every signature like this.
    opening = function["start"]["line"]
    while not lines[opening - 1].endswith("{\n") or lines[opening - 1].lstrip().startswith("//"):
        opening += 1

    before = source[offset(opening + 1, 1) : offset(**replaced["start"])]
    after = source[offset(**replaced["end"]) : offset(**function["end"])]
    return opening, "{\n" + before + proposal["replacement"] + after


def first_of_each_area(mutants: list[Mutant], count: int) -> list[Mutant]:
    """Takes one mutant of a function at most, because it would hide a second one that is enabled with it."""
    chosen: dict[tuple[Path, int], Mutant] = {}
    for mutant in mutants:
        if sum(other.area == mutant.area for other in chosen.values()) < count:
            chosen.setdefault((mutant.file, mutant.opening_line), mutant)
    return list(chosen.values())
