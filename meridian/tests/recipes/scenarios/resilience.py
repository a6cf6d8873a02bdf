"""The same changes of retries, breaker and timeout for each language, as the called service sees them."""

import re
from collections import Counter

from reader import Reader, until

# Python is checked in every recipe.
LINTERS = {
    "node": """npm install --silent typescript@6.0.3 @types/node@26
        npx tsc --noEmit --strict --checkJs --skipLibCheck --module nodenext --types node caller.mjs""",
    "go": 'go vet; test -z "$(gofmt -l main.go)"',
    "java": "javac -Xlint:all,-classfile -Werror -cp 'lib/*' -d classes Caller.java",
}


def follow(language: str, reader: Reader) -> None:
    def attempts() -> Counter[int]:
        return Counter(map(int, re.findall(r"GET /(\d+) ", reader.read("stock.log"))))

    def calls(result: str) -> list[int]:
        return list(map(int, re.findall(rf"(\d+) {result}", reader.read("calls.log"))))

    reader.start_member()
    reader.follow("resilience", "Set it up")
    reader.follow(f"resilience-{language}", "Start the caller")
    assert (attempts()[6], attempts()[7]) == (1, 2)
    reader.follow("resilience", "Change the number of attempts")
    assert not calls("open")
    reader.follow("resilience", "Open the breaker earlier")
    until("calls that spare the service", lambda: len(set(calls("open")) - set(attempts())) >= 5)
    assert all(item % 10 >= 7 for item in calls("failed"))
    reader.follow("resilience", "Shorten the timeout")
    until("retries of a slow item", lambda: any(item % 10 < 7 and count == 4 for item, count in attempts().items()))
    assert max(attempts().values()) == 4
    if language in LINTERS:
        reader.run(LINTERS[language])
