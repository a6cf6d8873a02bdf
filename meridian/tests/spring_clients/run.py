"""Compares the properties of Spring Boot services that use a member of Meridian with those from Spring Cloud Config's own server.

    python3 meridian/tests/spring_clients/run.py target/release/meridian

It installs Spring from Maven Central, and imports the folder `repository`, which the other server reads, into a member. Then it starts
services with local files against both, and fetches every file of the repository from both. Numbers may have another notation:
Spring's server writes 1.1 for 1.10. The exit code is 1 if something is different that the import has not named.
"""

import argparse
import json
import pathlib
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from urllib.parse import quote

sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "chaos/python"))

from launcher import Member, Process, reserve_ports, with_variables

HERE = pathlib.Path(__file__).resolve().parent
INSTALL_SECONDS, PROGRAM_SECONDS, START_SECONDS = 900, 600, 180
# `gateway` has no files of its own.
APPLICATIONS = ["checkout", "inventory", "cart", "gateway"]
PROFILES = ["", "prod", "eu", "eu,prod", "prod,eu", "none"]
# Spring's server returns the condition of a document as a value.
IGNORED = {"spring.config.activate.on-profile", "spring.config.import"}


def install(folder):
    """Installs the libraries and compiles the programs. Returns the command that runs one of them."""
    folder.mkdir(parents=True, exist_ok=True)
    classes = folder / "classes"
    libraries = f"{folder / 'lib'}/*"
    copy = ["mvn", "-q", "-B", "-Dstyle.color=never", "-f", HERE / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={folder / 'lib'}"]
    compile_all = ["javac", "-cp", libraries, "-d", classes, *HERE.glob("*.java")]
    for command in (copy, compile_all):
        subprocess.run(command, check=True, timeout=INSTALL_SECONDS)
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{classes}:{libraries}"]


def start_reference(java, environment, repository, port, log):
    return Process([
        *java, "ConfigServer", "--spring.profiles.active=native", "--server.address=127.0.0.1", f"--server.port={port}",
        f"--spring.cloud.config.server.native.search-locations=file:{repository}",
    ], log, env=environment)


def properties(java, environment, url, services):
    """The properties of each service with the config server at this URL."""
    lines = "".join(f"{name} {profiles}\n" for name, profiles in services)
    # The import in the local file names the URL. Without the property, other parts of the client would use a default port.
    command = [
        *java, "EffectiveProperties", f"--spring.cloud.config.uri={url}", f"--spring.config.location=file:{HERE / 'local'}/",
        # The libraries of the server, which are installed in the same folder, disable the client.
        "--spring.cloud.config.enabled=true", "--logging.level.root=warn",
    ]
    done = subprocess.run(command, env=environment, input=lines.encode(), stdout=subprocess.PIPE, check=False, timeout=PROGRAM_SECONDS)
    if done.returncode != 0:
        sys.exit(f"a service did not start with {url}:\n{done.stdout.decode()[-4000:]}")
    found = [json.loads(line) for line in done.stdout.splitlines() if line.startswith(b"{")]
    return dict(zip(services, found, strict=True))


def files(url, service, names):
    """The files that a service fetches by URL; None for missing ones."""
    found = {}
    for name in names:
        try:
            with urllib.request.urlopen(f"{url}/{service[0]}/{service[1] or 'default'}/main/{quote(name)}", timeout=START_SECONDS) as answer:
                found[f"file {name}"] = answer.read().decode()
        except urllib.error.HTTPError:
            found[f"file {name}"] = None
    return found


def received(java, environment, url, given):
    """The properties and files of each service."""
    services = [(name, profiles) for name in given.applications for profiles in given.profiles]
    return {service: found | files(url, service, given.files) for service, found in properties(java, environment, url, services).items()}


def is_named(report, service, name):
    """Whether the import says that this service gets another value."""
    notes = report["not_converted"] + report.get("different", [])
    if name.startswith("file "):
        about_files = report["not_converted"] + [note for note in notes if note["reason"].startswith("fetched as a file")]
        return any(name == f"file {note['from']}" for note in about_files)

    named = [own for note in notes if note.get("profiles") in (None, service[1]) for own in note.get("properties", [])]
    return any(name == own or name.startswith((f"{own}.", f"{own}[")) for own in named)


def is_equal(one, other):
    if one == other:
        return True
    try:
        return float(one) == float(other)
    except (TypeError, ValueError):
        return False


def differences(found, expected):
    for service, wanted in expected.items():
        for name in sorted((wanted.keys() | found[service].keys()) - IGNORED):
            own, other = found[service].get(name), wanted.get(name)
            if not is_equal(own, other):
                yield service, name, f"{service[0]} with the profiles {service[1]!r}: {name} is {own!r}, expected {other!r}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=pathlib.Path, help="the program meridian")
    parser.add_argument("--folder", type=pathlib.Path, help="install Spring here and keep it")
    parser.add_argument("--repository", type=pathlib.Path, default=HERE / "repository", help="the files of the config server")
    parser.add_argument("--applications", nargs="+", default=APPLICATIONS)
    parser.add_argument("--profiles", nargs="+", default=PROFILES, help="the active profiles of each start, separated by commas")
    parser.add_argument("--files", nargs="*", help="files that the services fetch by URL; default: all")
    given = parser.parse_args()
    if given.files is None:
        paths = [path.relative_to(given.repository) for path in given.repository.rglob("*") if path.is_file()]
        given.files = [str(path) for path in paths if not path.parts[0].startswith(".git")]

    environment = with_variables({}, without=("SPRING_",))
    with tempfile.TemporaryDirectory(prefix="meridian-spring-") as scratch:
        scratch = pathlib.Path(scratch)
        try:
            java = install((given.folder or scratch / "spring").resolve())
        except (OSError, subprocess.SubprocessError) as error:
            raise SystemExit(f"Spring cannot be installed: {error}") from error

        port = reserve_ports()
        with (
            start_reference(java, environment, given.repository.resolve(), port, scratch / "reference.log") as reference,
            Member(given.program.resolve(), scratch) as member,
        ):
            command = [f"--timeout={START_SECONDS}s", "import", "spring", given.repository, "-o", "json"]
            report = json.loads(member.run(*command))
            member.run(*command, "--apply")
            reference.wait_for_port(port, START_SECONDS)
            expected = received(java, environment, f"http://127.0.0.1:{port}", given)
            found = received(java, environment, f"{member.url}/spring", given)

    different = list(differences(found, expected))
    unnamed = [line for service, name, line in different if not is_named(report, service, name)]
    for line in unnamed:
        print(line)
    total = sum(map(len, expected.values()))
    print(f"{total} values of {len(expected)} services, {len(different)} differences, {len(unnamed)} not named by the import")
    sys.exit(1 if unnamed else 0)


if __name__ == "__main__":
    main()
