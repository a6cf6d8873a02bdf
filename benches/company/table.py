"""The results as a Markdown table."""

from cluster import Refused
from rows import ROWS

Cell = float | Refused
Results = dict[tuple[str, str], list[Cell]]
"""By row and company: the cell of the program, and that of the earlier program if there is one."""


def quantity(cell: Cell, row: str) -> str:
    if isinstance(cell, Refused):
        return "refused"
    if ROWS[row].unit == "seconds":
        return f"{cell * 1e3:,.1f} ms"
    return f"{cell / 1e6:,.1f} MB" if cell >= 1e6 else f"{cell / 1e3:.1f} KB"


def markdown(results: Results) -> str:
    (_, first), programs = next(iter(results.items()))
    columns = ["operation", "company", "now", "multiple"]
    if len(programs) > 1:
        columns += ["earlier", "multiple", "now / earlier"]

    lines, refusals = [columns, ["---"] * len(columns)], []
    for row, company in sorted(results, key=lambda key: list(ROWS).index(key[0])):
        cells, line = results[row, company], [ROWS[row].title, company]
        bases = results[ROWS[row].beside, company] if ROWS[row].beside else results[row, first]
        for program, cell, base in zip(("now", "earlier"), cells, bases, strict=False):
            line += [quantity(cell, row), "" if bases is cells else _ratio(cell, base)]
            if isinstance(cell, Refused):
                refusals.append(f"- Refused ({row}, {company}, {program}): {' '.join(str(cell).split())[:300]}")
        lines.append(line + [_ratio(cells[0], earlier) for earlier in cells[1:]])

    legend = f"Multiples refer to the company `{first}`. For a write beside others, they refer to the write alone."
    return "\n".join([*(f"| {' | '.join(line)} |" for line in lines), "", legend, "", *refusals]).rstrip()


def _ratio(cell: Cell, base: Cell) -> str:
    if isinstance(cell, Refused) or isinstance(base, Refused) or base == 0:
        return ""
    return f"{cell / base:,.0f}" if cell >= 100 * base else f"{cell / base:.3g}"
