"""The real programs and libraries that read exported files."""

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from adapter import PATIENCE, ensure, with_variables

Reader = Callable[[Path], dict[str, Any]]

_HERE = Path(__file__).resolve().parent


def output(*command: str | Path, folder: Path | None = None, given: str = "", seconds: float = 60.0) -> str:
    """The standard output of a command that must succeed, with its line ends as they are."""
    done = subprocess.run(
        command,
        cwd=folder,
        input=given.encode(),
        env=with_variables({}),
        capture_output=True,
        timeout=seconds * PATIENCE,
    )
    ensure(done.returncode == 0, f"{command[0]} fails: {done.stderr.decode()} {done.stdout.decode()[-2000:]}")
    return done.stdout.decode()


def parse_environment(text: str) -> dict[str, str]:
    """Parses the output of ``env -0``."""
    return dict(entry.split("=", 1) for entry in text.split("\0") if entry)


def python(module: str, expression: str, argument: str | Path) -> dict[str, Any]:
    """Runs a library in its own process, so that other scenarios do not need it."""
    program = f"import json, sys, {module}; given = sys.argv[1]; print(json.dumps({expression}, default=repr))"
    return dict(json.loads(output(sys.executable, "-c", program, argument)))


def _library(module: str, expression: str) -> Reader:
    return lambda file: python(module, expression, file)


def _shell(name: str) -> Reader:
    return lambda file: parse_environment(output(name, "-ac", '. "$0"; env -0', file))


def _node_dotenv(file: Path) -> dict[str, Any]:
    if not (file.parent / "node_modules").exists():
        output("npm", "install", "--silent", "--ignore-scripts", "--prefix", file.parent, "dotenv@16.6.1")
    program = "JSON.stringify(require('dotenv').parse(fs.readFileSync(process.argv[1])))"
    return dict(json.loads(output("node", "-p", program, file, folder=file.parent)))


def _compose(syntax: dict[str, str]) -> Reader:
    def read(file: Path) -> dict[str, Any]:
        project = {"name": "test", "services": {"app": {"image": "none", "env_file": [{"path": str(file)} | syntax]}}}
        # `config` needs no daemon. It prints a Compose file, in which `$$` stands for `$`.
        command = ["docker-compose", "--file=-", "config", "--format=json"]
        text = output(*command, folder=file.parent, given=json.dumps(project))
        return dict(json.loads(text.replace("$$", "$"))["services"]["app"]["environment"])

    return read


def _java_properties(file: Path) -> dict[str, Any]:
    return parse_environment(output("java", "-XX:TieredStopAtLevel=1", _HERE / "PrintProperties.java", file))


def spring(folder: Path) -> Callable[..., dict[str, Any]]:
    """Installs Spring Boot. Returns a function that starts a service, and returns its properties."""
    sources, libraries = _HERE.parents[2] / "meridian/tests/spring_clients", folder / "lib"
    copy = ["dependency:copy-dependencies", f"-DoutputDirectory={libraries}"]
    output("mvn", "--quiet", "--batch-mode", "--file", sources / "pom.xml", *copy, seconds=900)
    output("javac", "-cp", f"{libraries}/*", "-d", folder, sources / "EffectiveProperties.java")

    def start(url: str, application: str, profile: str, headers: dict[str, str]) -> dict[str, Any]:
        settings = {"enabled": "true", "uri": url} | {f"headers.{name}": text for name, text in headers.items()}
        options = [f"--spring.cloud.config.{name}={value}" for name, value in settings.items()]
        options += [f"--spring.config.import=configserver:{url}", "--logging.level.root=error"]
        command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{folder}:{libraries}/*", "EffectiveProperties"]
        return dict(json.loads(output(*command, *options, given=f"{application} {profile}\n")))

    return start


# By format, or by the value of `--reader`. The names are those in the warnings of Meridian.
READERS: dict[str, dict[str, Reader]] = {
    "json": {"json": _library("json", "json.load(open(given, 'rb'))")},
    "yaml": {"PyYAML": _library("yaml", "yaml.safe_load(open(given, 'rb'))")},
    "toml": {"tomllib": _library("tomllib", "tomllib.load(open(given, 'rb'))")},
    "properties": {"Java": _java_properties},
    "dotenv": {
        "python-dotenv": _library("dotenv", "dotenv.dotenv_values(given)"),
        "Node's dotenv": _node_dotenv,
        "a shell": _shell("bash"),
        "Compose": _compose({}),
    },
    "shell": {"bash": _shell("bash"), "sh": _shell("sh")},
    "compose": {"Compose": _compose({})},
    # With this format, Compose uses the parser of `docker run --env-file`.
    "docker": {"Docker": _compose({"format": "raw"})},
}
