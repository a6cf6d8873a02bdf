"""The kinds of tables in `tables.toml`. Each runs a benchmark, and returns the header and the lines of its table."""

import re
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import cache
from pathlib import Path
from typing import Any

type Definition = dict[str, Any]
type Lines = list[list[str]]
type Medians = tuple[float, float | None]
"""Meridian's figure, and etcd's if it was measured."""

_ROOT = Path(__file__).resolve().parents[2]
_CPU, _MEMORY = "server CPU us/op", "member MB"


@dataclass(frozen=True)
class Programs:
    meridian: Path
    etcd: Path
    compare: Path
    chaos: Path


def _number(text: str) -> float | None:
    found = re.match(r"-?[\d,.]*\d", text.strip())
    return float(found[0].replace(",", "")) if found else None


@cache
def _run_row(programs: Programs, row: str, options: tuple[str, ...]) -> dict[str, Medians]:
    """The figures of a row of the load generator, by name."""
    with tempfile.NamedTemporaryFile("r") as report:
        command: list[str | Path] = [programs.compare, "--meridian", programs.meridian, "--etcd", programs.etcd]
        subprocess.run([*command, "--out", report.name, "--rows", row, *options], cwd=_ROOT, check=True)
        lines = [line.split("|")[1:-1] for line in report if line.startswith("| ")][1:]

    # Processor time and memory are columns of the first line, as `OURS : THEIRS = RATIO`.
    texts = {figure.strip(): (ours, theirs) for _, figure, ours, theirs, *_ in lines}
    for figure, column in zip((_CPU, _MEMORY), lines[0][-2:], strict=True):
        ours, _, theirs = column.partition(":")
        texts[figure] = ours, theirs
    numbers = {figure: (_number(ours), _number(theirs)) for figure, (ours, theirs) in texts.items()}
    return {figure: (ours, theirs) for figure, (ours, theirs) in numbers.items() if ours is not None}


def _medians(table: Definition, programs: Programs, row: str, figure: str) -> Medians:
    return _run_row(programs, row, tuple(table["options"].split()))[figure]


def _show(value: float | None) -> str:
    """More than two digits, or a whole number, would only show noise."""
    if value is None:
        return "-"
    return f"{value:,.0f}" if abs(value) >= 10 else f"{value:.1f}" if abs(value) >= 1 else f"{value:.2f}"


def _ratio(medians: Medians) -> str:
    """For a figure of which less is better."""
    ours, theirs = medians
    if not theirs:
        return "-"
    ratio = ours / theirs
    text = f"{ratio:.2f}" if ratio >= 0.01 else f"{ratio:.3f}"
    return f"**{text}**" if float(text) >= 1 else text


def loads(table: Definition, programs: Programs) -> Lines:
    """Throughput and processor time of each row, beside etcd's."""
    titles = {"op/s": "op/s", **({"p99 ms": "p99, ms"} if table.get("has_latency") else {}), _CPU: "CPU, µs/op"}
    columns = [column for title in titles.values() for column in (title, f"{title.partition(',')[0]}, etcd")]
    lines = [["load", "row", *columns, "ratio of CPU"]]
    for label, row in table["lines"]:
        figures = [_medians(table, programs, row, figure) for figure in titles]
        lines.append([label, f"`{row}`", *(_show(side) for both in figures for side in both), _ratio(figures[-1])])
    return lines


def compared(table: Definition, programs: Programs) -> Lines:
    """Single figures of rows, beside etcd's."""
    lines = [["figure", "row", "Meridian", "etcd", "ratio"]]
    for label, row, figure in table["lines"]:
        medians = _medians(table, programs, row, figure)
        lines.append([label, f"`{row}`", *map(_show, medians), _ratio(medians) if table.get("has_ratio", True) else ""])
    return lines if table.get("has_ratio", True) else [line[:-1] for line in lines]


def alone(table: Definition, programs: Programs) -> Lines:
    """Single figures of rows that etcd has no counterpart for."""
    lines = [["figure", "row", "result"]]
    for label, row, figure, unit in table["lines"]:
        lines.append([label, f"`{row}`", _show(_medians(table, programs, row, figure)[0]) + unit])
    return lines


def _output(table: Definition, programs: Programs) -> str:
    outputs = []
    for line in table["commands"]:
        command = [word.format(**asdict(programs)) for word in line.split()]
        outputs.append(subprocess.check_output(command, cwd=_ROOT, text=True))
        print(outputs[-1], flush=True)
    return "".join(outputs)


def extracted(table: Definition, programs: Programs) -> Lines:
    """Figures from the output of other benchmarks. A line has a label, and a regular expression with one group for each cell."""
    output = _output(table, programs)
    lines = [table["header"]]
    for label, expression in table["lines"]:
        found = re.search(expression, output, re.MULTILINE)
        if not found:
            raise LookupError(f"nothing in the output matches {expression}")
        lines.append([label, *found.groups()])
    return lines


def printed(table: Definition, programs: Programs) -> Lines:
    """The table that another benchmark prints."""
    lines = [line.strip("|").split("|") for line in _output(table, programs).splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line] for line in lines if line[0].strip() != "---"]


KINDS: dict[str, Callable[[Definition, Programs], Lines]] = {
    kind.__name__: kind for kind in (loads, compared, alone, extracted, printed)
}
