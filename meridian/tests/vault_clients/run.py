"""Uses a member of Meridian with published clients of Vault, and compares its answers with those of Vault.

    python3 meridian/tests/vault_clients/run.py target/release/meridian

It needs openssl, npm, Go, Maven and micromamba, with which it installs the clients. The exit code is 1 if a client does not get what it
expects.
"""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

from clients import CLIENTS, Setting
from member import Member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="the program meridian")
    parser.add_argument("--folder", type=Path, help="install the clients here and keep them")
    parser.add_argument("--only", action="append", choices=list(CLIENTS), help="run only this client; can be repeated")
    given = parser.parse_args()
    failed = []
    with tempfile.TemporaryDirectory(prefix="meridian-vault-") as scratch, Member(given.program.resolve(), Path(scratch)) as member:
        setting = Setting((given.folder or Path(scratch)).resolve(), Path(scratch), member.prepare(), member.command)
        for name in given.only or CLIENTS:
            try:
                CLIENTS[name](setting)
                print(f"{name}: all requests have the expected answers", flush=True)
            except (AssertionError, OSError, subprocess.SubprocessError) as error:
                print(f"{name}: FAILED {error}", flush=True)
                failed.append(name)
    if failed:
        sys.exit(1)


if __name__ == "__main__":
    main()
