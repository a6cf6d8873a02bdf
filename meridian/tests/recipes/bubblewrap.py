"""A read-only root with only the program and its libraries, in place of a container or the sandbox of systemd."""

from pathlib import Path

PROGRAM = "/usr/local/bin/meridian"


def command(program: Path, options: list[str], arguments: list[str]) -> list[str]:
    """The command for Bubblewrap. `options` adds mounts and variables."""
    libraries = [word for path in ("/lib", "/lib64", "/usr/lib") for word in ("--ro-bind-try", path, path)]
    system = ["--dev", "/dev", "--ro-bind", "/proc", "/proc", "--tmpfs", "/tmp", "--ro-bind", str(program), PROGRAM]
    isolation = ["--clearenv", "--cap-drop", "ALL"]
    return ["bwrap", *isolation, *libraries, *system, *options, "--remount-ro", "/", *arguments]
