"""Builds a Java program that has code of docs/clients/java.md, with the libraries of the adapter's build."""

import os
import re
import subprocess
from pathlib import Path

PATIENCE = float(os.environ.get("CONFORMANCE_PATIENCE", "1"))
_HERE = Path(__file__).resolve().parent
_PAGE = _HERE.parents[2] / "docs/clients/java.md"
_SHORT_RUN = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def block(heading: str, language: str) -> str:
    """The first code block in a section of the page."""
    section = _PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return section.split(f"```{language}\n")[1].split("```")[0]


def build(source: str, adapter: Path, scratch: Path, *properties: str) -> list[str]:
    """Compiles a file in which ``// From the page: HEADING`` stands for that code, and returns the command that starts Java."""
    file = _HERE / source
    listed = scratch / "classpath"
    plugin = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"
    maven = [
        "mvn",
        "--quiet",
        "--batch-mode",
        f"--file={file.parent}",
        f"-Dmdep.outputFile={listed}",
        *properties,
        plugin,
    ]
    subprocess.run(maven, check=True)
    own = [
        str(jar) for jar in sorted(adapter.glob("*.jar")) if "conformance" not in jar.name and "jackson" not in jar.name
    ]
    classes = os.pathsep.join([str(scratch / "classes"), listed.read_text(), *own])
    text, count = re.subn(r"// From the page: (.*)", lambda found: block(found[1], "java"), file.read_text())
    assert count, f"{source} has no code of the page"
    (scratch / file.name).write_text(text)
    options = [f"-J{option}" for option in _SHORT_RUN] + ["-parameters", "-proc:none", "-cp", classes]
    subprocess.run(["javac", *options, "-d", str(scratch / "classes"), str(scratch / file.name)], check=True)
    return ["java", *_SHORT_RUN, "-cp", classes]
