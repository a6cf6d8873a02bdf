"""Verifies all units, and runs the agent with only the writable directories of its unit. No systemd runs."""

import re
import shlex
import stat

import bubblewrap
from page import File, sections, steps
from reader import REPOSITORY, Reader

UNITS = REPOSITORY / "node/deploy/systemd"
DIRECTORIES = {"Runtime": "/run", "State": "/var/lib", "Cache": "/var/cache"}


def units(reader: Reader) -> None:
    section = sections((REPOSITORY / "docs/agent-endpoint.md").read_text())["Run it on a host"]
    files = [step for step in steps(section) if isinstance(step, File)]
    for file in files + [File(unit.name, unit.read_text()) for unit in UNITS.iterdir()]:
        (reader.folder / file.name).write_text(file.content.replace(bubblewrap.PROGRAM, str(reader.program)))
    # A misspelt setting is only a warning, so there must be no output.
    faults = reader.output("systemd-analyze verify --recursive-errors=no ./*.service ./*.path || echo failed")
    assert not faults, faults

    reader.start_member()
    reader.run("""
        meridian config set shop/limits /max_items 50
        meridian access token issue agent --role meridian:reader --config --ttl 1h > token""")
    unit = dict(re.findall(r"^(\w+)=(.*)$", (UNITS / "meridian-agent.service").read_text(), re.M))
    options = ["--ro-bind", str(reader.folder), "/credentials", "--setenv", "MERIDIAN_ENDPOINTS", reader.url(2379)]
    for kind, parent in DIRECTORIES.items():
        (reader.folder / kind).mkdir(mode=int(unit[f"{kind}DirectoryMode"], 8))
        options += ["--bind", str(reader.folder / kind), f"{parent}/{unit[f'{kind}Directory']}"]
    start = unit["ExecStart"].replace("${CREDENTIALS_DIRECTORY}", "/credentials").split()
    reader.run(f"umask {unit['UMask']}; {shlex.join(bubblewrap.command(reader.program, options, start))} &")
    reader.expect("curl -s --unix-socket Runtime/agent.sock localhost/v1/config/shop/limits | jq .max_items", "50")
    reader.expect("cat State/limits.yaml", "max_items: 50")
    for path, permission in [
        ("Runtime", stat.S_IXGRP),
        ("Runtime/agent.sock", stat.S_IWGRP),
        ("State", stat.S_IXGRP),
        ("State/limits.yaml", stat.S_IRGRP),
    ]:
        assert (reader.folder / path).stat().st_mode & permission, f"the group cannot use {path}"
