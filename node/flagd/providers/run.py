"""Compares the published providers of OpenFeature with a member of Meridian.

    python3 node/flagd/providers/run.py target/release/meridian

It installs the providers, starts a member on the loopback interface, creates applications with random flags, and lets the server
evaluate them for random contexts. Then a program for each language evaluates the same flags with each provider and follows a change.
Languages that are not installed are skipped. The exit code is 1 if a provider has another result than the server.
"""

import argparse
import functools
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "chaos/python"))

import cases
from launcher import Member, reserve_ports, with_variables

HERE = pathlib.Path(__file__).resolve().parent
PYTHON = ["openfeature-sdk==0.10.0", "openfeature-provider-flagd==0.6.1", "openfeature-provider-ofrep==0.3.0"]
SERVER = [
    "@openfeature/server-sdk@1.23.0", "@openfeature/ofrep-provider@0.1.3", "@openfeature/ofrep-core@0.1.4",
    "@openfeature/flagd-provider@0.16.1", "@grpc/grpc-js@1.14",
]
WEB = [
    "@openfeature/web-sdk@1.10.0", "@openfeature/ofrep-web-provider@0.4.3", "@openfeature/flagd-web-provider@0.7.4",
    "eventsource@4",
]
# One for each type, and one without a default variant.
TYPED = {
    "colour": {"variants": {"red": "red", "blue": "blue"}, "default": "red"},
    "limit": {"variants": {"a": 10}, "default": "a"},
    "ratio": {"variants": {"a": 0.5}, "default": "a"},
    "page": {"variants": {"a": {"size": 1.5}}, "default": "a"},
    "open": {"variants": {"a": True}, "default": "a"},
    "free": {"variants": {"a": "a"}},
}
# Of each application. Clients get all flags of an application at once, and some need 10 ms to validate each.
FLAG_COUNT, CONTEXT_COUNT = 400, 10
# The client for Java needs about 0.1 s to validate a flag.
JAVA_FLAG_COUNT = 100
# Evaluations that send a request take about a millisecond.
REMOTE_EVALUATIONS = 2_000
INSTALL_SECONDS, PROGRAM_SECONDS = 1_200, 1_200
TIMEOUT = "--timeout=60s"


def run(command, folder=None):
    subprocess.run(command, cwd=folder, check=True, timeout=INSTALL_SECONDS, stdout=subprocess.DEVNULL,
                   stderr=subprocess.PIPE, text=True)


def python(folder):
    """Returns the command that evaluates the cases, like the functions for other languages."""
    run([sys.executable, "-m", "venv", folder])
    run([folder / "bin/pip", "install", "--disable-pip-version-check", *PYTHON])
    return [folder / "bin/python", HERE / "python.py"]


def node(packages, program):
    def install(folder):
        (folder / "package.json").write_text('{"private": true}')
        run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", *packages], folder)
        return ["node", HERE / program, folder]

    return install


def go(folder):
    for file in (HERE / "go").iterdir():
        shutil.copy(file, folder)
    run(["go", "mod", "tidy"], folder)
    run(["go", "build", "-o", "providers", "."], folder)
    return [folder / "providers"]


def java(folder):
    shutil.copy(HERE / "java/pom.xml", folder)
    run(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"], folder)
    return ["java", "-cp", folder / "lib/*", HERE / "java/Providers.java"]


# The programs that a language needs, and its installation.
LANGUAGES = {
    "python": ([], python),
    "node": (["node", "npm"], node(SERVER, "server.mjs")),
    "web": (["node", "npm"], node(WEB, "web.mjs")),
    "go": (["go"], go),
    "java": (["java", "mvn"], java),
}


def versions(language):
    """Identifies what is installed for a language."""
    folder = HERE / language
    files = sorted(folder.iterdir()) if folder.is_dir() else []
    packages = {"python": PYTHON, "node": SERVER, "web": WEB}.get(language)
    installed = [packages, *[file.read_text() for file in files if file.suffix != ".java"]]
    return hashlib.sha256(json.dumps(installed).encode()).hexdigest()[:12]


def install(language, folder):
    """Returns the command of a language, or why it is skipped."""
    programs, prepare = LANGUAGES[language]
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        return None, f"{missing[0]} is not installed"
    done = folder / f"installed-{versions(language)}.json"
    if done.exists():
        return json.loads(done.read_text().replace("HERE", str(HERE))), None
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    print(f"installing the providers for {language}", flush=True)
    try:
        command = [str(word) for word in prepare(folder)]
    except subprocess.CalledProcessError as error:
        return None, "the installation failed: " + " ".join(error.stderr.split())[-300:]
    except subprocess.TimeoutExpired:
        return None, f"the installation took more than {INSTALL_SECONDS} s"
    done.write_text(json.dumps(command).replace(str(HERE), "HERE"))
    return command, None


def create_application(member, name, definitions, contexts):
    """Returns the cases of the application: its flags and contexts with the results of the server."""
    flags = list(definitions["flags"])
    definitions["flags"].update(TYPED)
    file = member.folder / "flags.json"
    file.write_text(json.dumps(definitions))
    member.run(TIMEOUT, "app", "create", name)
    member.run(TIMEOUT, "config", "set", f"{name}/flags", "--file", file)
    results = [evaluate(member.port, name, context) for context in contexts]
    return {
        "application": name, "flags": flags, "contexts": contexts,
        "expected": [[values[flag] for flag in flags] for values in results],
    }


def evaluate(client, application, context):
    """The values of all flags according to the server."""
    request = urllib.request.Request(
        f"http://127.0.0.1:{client}/flags/{application}/prod/ofrep/v1/evaluate/flags",
        json.dumps({"context": context}).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as answer:
        return {flag["key"]: flag.get("value") for flag in json.load(answer)["flags"]}


def compare(language, command, environment):
    """Runs the program of a language. Returns whether all results are those of the server."""
    begun = time.monotonic()
    try:
        done = subprocess.run(command, env=environment, timeout=PROGRAM_SECONDS, capture_output=True, text=True,
                              stdin=subprocess.DEVNULL)
        lines, is_equal = done.stdout.splitlines(), done.returncode == 0
        if not is_equal and not any("FAILED" in line for line in lines):
            lines.append(f"FAILED with exit code {done.returncode}: {done.stderr[-1000:]}")
    except subprocess.TimeoutExpired:
        lines, is_equal = [f"FAILED: it took more than {PROGRAM_SECONDS} s"], False
    for line in lines:
        print(f"{language:8}{line}")
    print(f"{language:8}took {time.monotonic() - begun:.0f} s", flush=True)
    return is_equal


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=pathlib.Path, help="the program meridian")
    parser.add_argument("--languages", default=",".join(LANGUAGES), help="default: %(default)s")
    parser.add_argument("--evaluations", type=int, default=100_000, help="for each provider in process; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="of the random flags and contexts; default: %(default)s")
    parser.add_argument("--folder", type=pathlib.Path, help="install the providers here and keep them; default: a temporary folder")
    given = parser.parse_args()
    languages = given.languages.split(",")
    if unknown := [name for name in languages if name not in LANGUAGES]:
        parser.error(f"unknown language {unknown[0]}")
    program = given.program.resolve()

    with tempfile.TemporaryDirectory(prefix="meridian-providers-") as scratch:
        scratch = pathlib.Path(scratch)
        folder = (given.folder or scratch).resolve()
        commands = {name: install(name, folder / name) for name in languages}

        member, flags = Member(program, scratch), reserve_ports()
        member.flags = [f"--listen-flagd-urls=http://127.0.0.1:{flags}", "--flagd-application=checkout", "--flagd-environment=prod"]
        environment = with_variables({
            "MERIDIAN": str(program), "MERIDIAN_ENDPOINTS": member.url,
            "FLAGS_PORT": str(flags), "CLIENT_PORT": str(member.port), "CASES": str(scratch / "cases.json"),
            "no_proxy": "127.0.0.1", "NO_PROXY": "127.0.0.1",
        }, without=("FLAGD_", "OFREP_"))
        member.environment = environment
        os.environ["no_proxy"] = "127.0.0.1"
        with member:
            member.run(TIMEOUT, "env", "create", "prod")
            create = functools.partial(create_application, member)
            generator = cases.Generator(given.seed)
            count = max(1, given.evaluations // (FLAG_COUNT * CONTEXT_COUNT))
            applications = [
                create("checkout" if number == 0 else f"random-{number}", generator.definitions(FLAG_COUNT),
                       generator.contexts(CONTEXT_COUNT))
                for number in range(count)
            ]
            for_java = None
            if "java" in languages:
                context_count = max(1, given.evaluations // JAVA_FLAG_COUNT)
                for_java = create("java", *generator.for_java(JAVA_FLAG_COUNT, context_count))
            (scratch / "cases.json").write_text(json.dumps({
                "applications": applications,
                "java": for_java,
                "remote_stride": max(1, FLAG_COUNT * CONTEXT_COUNT // REMOTE_EVALUATIONS),
            }))
            failed = []
            for language, (command, reason) in commands.items():
                if command is None:
                    print(f"{language:8}skipped: {reason}", flush=True)
                elif not compare(language, command, environment):
                    failed.append(language)
    if failed:
        sys.exit(f"different results: {', '.join(failed)}")
    print("all results are those of the server")


if __name__ == "__main__":
    main()
