"""Would the tests notice a mistake? This rewrites the sources of its checkout, so start it with `.ci/mutants`, which uses a copy."""

import argparse
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor

from build import build
from sample import AREAS, Mutant, candidates, first_of_each_area
from search import Search

# Some mutants change no behaviour, so no test can notice them.
LEAST_CAUGHT_SHARE = 0.9


def report(sample: list[Mutant], search: Search) -> None:
    for mutant in search.survivors.values():
        print("survived" if mutant.id in search.reached else "not reached", mutant.id, mutant.name)
    for area in dict.fromkeys(mutant.area for mutant in sample):
        caught = [mutant.id not in search.survivors for mutant in sample if mutant.area == area]
        print(f"{area}: {sum(caught)} of {len(caught)} caught")


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/mutants", description="Counts the mutants that the tests notice.")
    parser.add_argument("--area", action="append", choices=AREAS, help="can be repeated (default: all)")
    parser.add_argument("--count", type=int, default=30, help="mutants in each area (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="selects the sample (default: %(default)s)")
    parser.add_argument("--tests", default="", metavar="REGEX", help="run only the tests with such a name")
    parser.add_argument("--package", action="append", default=[], help="build only its tests; can be repeated")
    options = parser.parse_args()
    if not os.environ.get("MUTATE_IN_PLACE"):
        parser.error("this would rewrite the sources of your checkout: run .ci/mutants instead")

    # Twice the number, because some do not compile or share a function.
    drawn = [mutant for area in options.area or AREAS for mutant in candidates(area, options.seed)[: 2 * options.count]]
    compiled, tests = build(drawn, options.package)
    sample = first_of_each_area(compiled, options.count)

    search = Search(sample)
    selected = [test for test in tests if re.search(options.tests, str(test))]
    with ThreadPoolExecutor(max_workers=4) as pool:
        list(pool.map(search.examine, sorted(selected, key=lambda test: test.tier)))

    report(sample, search)
    return int(len(sample) - len(search.survivors) < LEAST_CAUGHT_SHARE * len(sample))


if __name__ == "__main__":
    sys.exit(main())
