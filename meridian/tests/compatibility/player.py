"""Executes the steps of the session.

The facts of a step are:

    exit code CODE
    error code CODE
    stdout PATH is TYPE
    stderr PATH is TYPE
"""

import json
import re
import shlex
import subprocess
import time
import urllib.request
from collections.abc import Callable
from datetime import date, timedelta

import fields
from record import Facts
from sandbox import PATIENCE_SECONDS, Background, Outcome, Sandbox, reserve_ports
from script import Step


class StepFailed(Exception):
    """Later steps can still run."""


class SessionFailed(Exception):
    """Later steps would only wait for their time limits."""


class Player:
    def __init__(self, sandbox: Sandbox, verbose: bool) -> None:
        next_month = date.today() + timedelta(days=31)
        self.facts: dict[str, Facts] = {}
        self.failures: list[str] = []
        self._sandbox = sandbox
        self._verbose = verbose
        self._variables = {"folder": str(sandbox.folder), "next_month": str(next_month)}
        self._background: dict[str, Background] = {}
        self._endpoint = self._expand("$url_nobody")
        self._login: dict[str, str] = {}

    def play(self, step: Step) -> None:
        """Executes a step. Most failures are only noted, so that one run shows all differences."""
        try:
            self._execute(step)
        except (StepFailed, OSError) as failure:
            self.failures.append(f"step {step.name}\n    {failure}")
            self.facts.setdefault(step.name, set())
        except (SessionFailed, subprocess.TimeoutExpired) as failure:
            raise SessionFailed(f"step {step.name}\n    {failure}\n{self._logs()}") from failure

    def _logs(self) -> str:
        """The last messages of the background processes."""
        return "".join(
            f"-- {name}\n" + "".join(it.stderr.read_text(errors="replace").splitlines(True)[-8:])
            for name, it in self._background.items()
        )

    def _execute(self, step: Step) -> None:
        match [step.verb, *shlex.split(step.rest)]:
            case ["meridian", *words]:
                self._observe(step, self._run(step, words))
            case ["start", name, "meridian", *words]:
                self._background[name] = self._sandbox.start(name, self._arguments(step, words))
            case ["stop" | "wait" as verb, name] if name in self._background:
                if verb == "stop":
                    self._background[name].process.terminate()
                self._observe(step, self._background.pop(name).wait())
            case ["await", name] if name in self._background:
                output = self._background[name].stdout
                self._poll(lambda: None if b"\n" in output.read_bytes() else "no output")
            case ["use", url]:
                self._endpoint = self._expand(url)
            case ["as", "nobody"]:
                self._login = {}
            case ["as", user, password]:
                self._login = {"MERIDIAN_USER": user, "MERIDIAN_PASSWORD": password}
            case ["as", token]:
                self._login = {"MERIDIAN_TOKEN": self._expand(token)}
            case ["post", path]:
                self._post(path, self._expand(step.body))
            case ["file", path]:
                file = self._sandbox.folder / path
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(self._expand(step.body))
                file.chmod(0o600)
            case _:
                raise StepFailed("invalid step, or its process was not started")

    def _arguments(self, step: Step, words: list[str]) -> list[str]:
        words = [self._expand(word) for word in words]
        if words[0] in ("server", "dev"):
            return words

        if not step.notes("plain"):
            end = words.index("--") if "--" in words else len(words)
            words[end:end] = ["-o", "json"]

        # The default time limit of a request is too short for a busy machine.
        return ["--endpoints", self._endpoint, "--timeout", "2m", *words]

    def _run(self, step: Step, words: list[str]) -> Outcome:
        arguments = self._arguments(step, words)
        stdin = "\n".join(self._expand(line) for line in step.notes("input"))
        variables = dict(self._expand(it).split("=", 1) for it in step.notes("variable"))
        repeats = step.notes("retry") or step.notes("until")
        outcomes = []

        def attempt() -> str | None:
            outcomes.append(self._sandbox.run(arguments, stdin, self._login | variables))
            return _problem(step, outcomes[-1]) if repeats else None

        self._poll(attempt)
        return outcomes[-1]

    def _poll(self, attempt: Callable[[], str | None]) -> None:
        """Repeats an attempt until it returns no problem."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        pause_seconds = 0.1
        while problem := attempt():
            if time.monotonic() > deadline:
                raise SessionFailed(f"after {PATIENCE_SECONDS} s: {problem}")
            time.sleep(pause_seconds)
            pause_seconds = min(pause_seconds * 1.5, 2)

    def _observe(self, step: Step, outcome: Outcome) -> None:
        if self._verbose:
            print(f"$ {step.name}\n{outcome.stdout}{outcome.stderr}", flush=True)
        self.facts[step.name] = facts(step, outcome)

        for path in step.notes("output"):
            (self._sandbox.folder / path).write_text(outcome.stdout)
        if problem := _problem(step, outcome):
            raise StepFailed(problem)

        for name, path in (note.split() for note in step.notes("save")):
            values = fields.select(fields.documents(outcome.stdout), path)
            if not values:
                raise StepFailed(f"the output has no {path}")
            self._variables[name] = "\n".join(str(value) for value in values)

    def _post(self, path: str, body: str) -> None:
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(self._endpoint + path, body.encode(), headers)
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        without_proxy.open(request, timeout=PATIENCE_SECONDS).close()

    def _expand(self, text: str) -> str:
        return re.sub(r"\$([a-z]\w*)", lambda found: self._variable(found[1]), text)

    def _variable(self, name: str) -> str:
        kind, _, owner = name.partition("_")
        if name not in self._variables and kind in ("port", "url", "peer"):
            port = reserve_ports(2)
            self._variables[f"port_{owner}"] = str(port)
            self._variables[f"url_{owner}"] = f"http://127.0.0.1:{port}"
            self._variables[f"peer_{owner}"] = f"http://127.0.0.1:{port + 1}"

        if name not in self._variables:
            raise StepFailed(f"not run, because no earlier step has saved ${name}")
        return self._variables[name]


def facts(step: Step, outcome: Outcome) -> Facts:
    error = fields.error(outcome.stderr) if outcome.exit_code else []
    found = set() if step.exit_code is None else {f"exit code {outcome.exit_code}"}
    found |= {f"error code {code}" for code in fields.select(error, ".error.code")}

    for stream, output in (("stdout", fields.documents(outcome.stdout)), ("stderr", error)):
        for path, kinds in fields.types(output, step.notes("map"), step.notes("varies")).items():
            found |= {f"{stream} {path} is {kind}" for kind in kinds}
    return found


def _problem(step: Step, outcome: Outcome) -> str | None:
    """Why the outcome is not the one that the session expects."""
    output = (outcome.stderr or outcome.stdout).strip()[-600:]
    if step.exit_code not in (None, outcome.exit_code):
        return f"exit code {outcome.exit_code} instead of {step.exit_code}\n    {output}"

    for condition in step.notes("until"):
        path, _, wanted = condition.partition(" ")
        values = fields.select(fields.documents(outcome.stdout), path)
        if not (json.loads(wanted) in values if wanted else any(values)):
            return f"`until {condition}` was not reached\n    {output}"
    return None
