"""Finds the mutants that a test notices.

Each test runs with all surviving mutants enabled, so that a survivor costs no run of its own. Only a failure needs more runs, which halve
the suspects. One mutant can hide another, so the share of caught mutants is a lower bound.
"""

from sample import Mutant
from suite import Test

USUAL_LIMIT_SECONDS = 120
LONGEST_TEST_SECONDS = 1200
# After so many failures that no single mutant explains, a test counts as unreliable.
MOST_UNEXPLAINED = 3


class Search:
    """Several threads may examine tests at the same time."""

    def __init__(self, mutants: list[Mutant]) -> None:
        self.survivors = {mutant.id: mutant for mutant in mutants}
        self.reached: set[str] = set()

    def examine(self, test: Test) -> None:
        """Removes the mutants that make the test fail from the survivors."""
        if not self.survivors:
            return
        outcome = test.run(set(self.survivors), LONGEST_TEST_SECONDS if test.target == "model" else USUAL_LIMIT_SECONDS)
        self.reached.update(outcome.reached)
        if outcome.passed or not outcome.reached:
            return

        control = test.run([], LONGEST_TEST_SECONDS)
        if not control.passed:
            print(f"not counted, because it fails without mutants: {test}", flush=True)
            return

        limit = 3 * control.seconds + 15
        unexplained: set[str] = set()
        while len(unexplained) < MOST_UNEXPLAINED:
            outcome = test.run(set(self.survivors) - unexplained, limit)
            self.reached.update(outcome.reached)
            if outcome.passed or not outcome.reached:
                return

            suspect = self.narrow(test, outcome.reached, limit)
            if suspect is None:
                continue
            if not is_cause(test, suspect, limit):
                unexplained.add(suspect)
            elif caught := self.survivors.pop(suspect, None):
                print(f"caught {caught.id} {caught.name}, by {test}", flush=True)

    def narrow(self, test: Test, suspects: list[str], limit: float) -> str | None:
        """The probable cause of a failure, or nothing if another test has caught one of the suspects meanwhile."""
        while all(suspect in self.survivors for suspect in suspects):
            if len(suspects) == 1:
                return suspects[0]
            middle = len(suspects) // 2
            outcome = test.run(suspects[middle:], limit)
            suspects = suspects[:middle] if outcome.passed or not outcome.reached else outcome.reached
        return None


def is_cause(test: Test, mutant: str, limit: float) -> bool:
    """A busy host can fail a test as well, so it must fail with the mutant, pass without it, and fail with it again."""
    return not test.run([mutant], limit).passed and test.run([], limit).passed and not test.run([mutant], limit).passed
