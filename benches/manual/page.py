"""Writes a table into a page, below its comment `<!-- measured: NAME, version VERSION -->`."""

import re
from pathlib import Path


def replace_table(page: Path, name: str, version: str, lines: list[list[str]]) -> None:
    """The first of the lines is the header."""
    header, *body = (f"| {' | '.join(cells)} |\n" for cells in lines)
    table = header + "|---" * len(lines[0]) + "|\n" + "".join(body)
    print(table, flush=True)

    old = re.compile(rf"^<!-- measured: {re.escape(name)}(, .*)? -->\n(\|.*\n)*", re.MULTILINE)
    text, count = old.subn(lambda _: f"<!-- measured: {name}, version {version} -->\n{table}", page.read_text())
    if count != 1:
        raise LookupError(f"{page} needs exactly one line `<!-- measured: {name} -->`")
    page.write_text(text)
