"""Runs jetcd's lock and the election of the page against a real member: recipes.py ADAPTER SCRATCH."""

import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from program import PATIENCE, build  # noqa: E402

java = build("recipes/Recipes.java", Path(sys.argv[1]), Path(sys.argv[2]))
subprocess.run([*java, "Recipes"], check=True, timeout=60 * PATIENCE)
