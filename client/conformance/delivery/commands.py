"""Commands of `meridian` as the host of a program runs them: with variables instead of options."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from adapter import PATIENCE, ensure, with_variables
from delivery.readers import parse_environment
from scenario import Run


@dataclass(frozen=True)
class Answer:
    is_success: bool
    content: str
    told: str
    """The error, or the warnings."""


def meridian(run: Run, variables: dict[str, str], *arguments: str | Path) -> Answer:
    """Runs a command, by default at the shared member."""
    environment = with_variables({"MERIDIAN_ENDPOINTS": run.clusters.open().endpoints} | variables)
    command = [run.clusters.program, *arguments]
    done = subprocess.run(
        command, cwd=run.scratch, env=environment, input=b"", capture_output=True, timeout=60 * PATIENCE
    )
    return Answer(done.returncode == 0, done.stdout.decode(), done.stderr.decode())


def environment_of(run: Run, variables: dict[str, str], *arguments: str | Path) -> tuple[dict[str, str], str]:
    """The variables that `meridian run` gives a program, and its notes."""
    answer = meridian(run, variables, "run", *arguments, "--pristine", "--", "/usr/bin/env", "-0")
    ensure(answer.is_success, f"`run` fails: {answer.told}")
    return parse_environment(answer.content), answer.told
