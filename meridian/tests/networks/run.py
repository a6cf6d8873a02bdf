"""Members behind a company's proxy, with backups in three clouds: run.py PROGRAM [--slow] [SCENARIO...]

Everything runs in network namespaces without a way out, so the names of real services lead to emulators and mocks.
This needs root or user namespaces, Tinyproxy and moto. `--slow` installs Azurite and fake-gcs-server.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import buckets
import emulators
import identities
import proxy
from company import Company

WITHOUT_NETWORK = [identities.only_the_chosen_credentials_are_used]
QUICK = [proxy.all_requests_use_the_proxy, proxy.errors_name_the_setting, *WITHOUT_NETWORK]
SLOW = [proxy.a_silent_provider_is_reported, buckets.azure, buckets.google]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("scenarios", nargs="*")
    parser.add_argument("--slow", action="store_true")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    scenarios = {scenario.__name__: scenario for scenario in QUICK + (SLOW if options.slow else [])}

    if options.inside:
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            program = options.program.resolve()
            os.chdir(folder)
            scenario = scenarios[options.inside]
            place = identities.Host if scenario in WITHOUT_NETWORK else Company
            scenario(place(program, stack))
        return

    if options.slow:
        emulators.install()
    user = ["--map-root-user"] if os.geteuid() else []
    isolated = ["unshare", *user, "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
    variables = {name: value for name, value in os.environ.items() if not name.upper().endswith("_PROXY")}
    for name in options.scenarios or scenarios:
        began = time.monotonic()
        command = [*isolated, sys.executable, "-B", *sys.argv, "--inside", name]
        subprocess.run(command, env=variables, check=True, timeout=900)
        print(f"ok {name} ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
