"""Reads the steps of a page of the manual.

a block after text that ends with `NAME`:     a file
a block of `sh`                               commands that must succeed
a block of `console`                          commands with their output, in which `...` stands for any text
"""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class File:
    name: str
    content: str


@dataclass(frozen=True)
class Script:
    commands: str


@dataclass(frozen=True)
class Check:
    command: str
    output: str

    def matches(self, printed: str) -> bool:
        """Compares without regard to the width of columns."""
        parts = (re.escape(" ".join(part.split())) for part in self.output.split("..."))
        return re.fullmatch(".*".join(parts), " ".join(printed.split())) is not None


Step = File | Script | Check


def sections(page: str) -> dict[str, str]:
    """The text below each heading that has blocks. The introduction has the empty heading."""
    parts = ["", *re.split(r"^## (.*)\n", page, flags=re.M)]
    return {heading: text for heading, text in zip(parts[::2], parts[1::2], strict=True) if "```" in text}


def steps(section: str) -> list[Step]:
    """Every block must be a step, so that a recipe has nothing untested."""
    found: list[Step] = []
    for name, language, body in re.findall(r"(?:`([^`\s]+)`:\n\n)?^```(\w*)\n(.*?)^```$", section, re.M | re.S):
        if language == "sh":
            found.append(Script(body))
        elif language == "console":
            found += [Check(*part.split("\n", 1)) for part in re.split(r"^\$ ", body, flags=re.M)[1:]]
        elif name:
            found.append(File(name, body))
        else:
            raise ValueError(f"the text before this block names no file:\n{body}")
    return found
