"""Finds the commands and options of a program.

The help is the first source. A recorded command or option that the help no longer shows may be
hidden or a deprecated alias, so the program is asked whether it accepts it. Each such question ends
with `--help`, so no command is executed.
"""

import re
from concurrent.futures import ThreadPoolExecutor

import help_text
from record import Facts, after
from sandbox import Outcome, Sandbox


def discover(sandbox: Sandbox) -> dict[str, Facts]:
    """The commands that the help shows."""
    commands: dict[str, Facts] = {}
    level: dict[str, list[str]] = {"meridian": []}
    with ThreadPoolExecutor(2) as pool:
        while level:
            texts = pool.map(lambda name: _ask(sandbox, name).stdout, level)
            below: dict[str, list[str]] = {}
            for (name, aliases), text in zip(level.items(), texts, strict=True):
                commands[name] = help_text.facts(text) | {f"alias {alias}" for alias in aliases}
                below |= {f"{name} {word}": it for word, it in help_text.subcommands(text).items()}
            level = below
    return commands


def with_hidden(
    sandbox: Sandbox, visible: dict[str, Facts], recorded: dict[str, Facts]
) -> dict[str, Facts]:
    """The visible commands, and whatever else of a record the program accepts."""
    commands = dict(visible)
    for name, wanted in recorded.items():
        if name in visible:
            facts = set(visible[name])
        elif text := _own_help(sandbox, name):
            facts = help_text.facts(text)
        else:
            continue

        for alias in after("alias ", wanted - facts):
            if _own_help(sandbox, f"{name.rpartition(' ')[0]} {alias}"):
                facts.add(f"alias {alias}")

        for option in {rest.split()[0] for rest in after("option ", wanted - facts)}:
            if not after(f"option {option} ", facts):
                facts = _with_hidden_option(sandbox, name, option, facts, wanted)

        facts |= {fact for fact in wanted - facts if _is_accepted(sandbox, name, fact)}
        commands[name] = facts
    return commands


def _own_help(sandbox: Sandbox, name: str) -> str | None:
    """The help of a command, unless its parent took the last word for an argument."""
    own, parent = _ask(sandbox, name), _ask(sandbox, name.rpartition(" ")[0])
    return own.stdout if own.exit_code == 0 and own.stdout != parent.stdout else None


def _with_hidden_option(
    sandbox: Sandbox, name: str, option: str, facts: Facts, wanted: Facts
) -> Facts:
    if not _knows(sandbox, name, option):
        return facts

    # The error about a missing or an unexpected value has the current name of the option.
    bare, valued = _ask(sandbox, name, option), _ask(sandbox, name, f"{option}=1")
    named = re.search(r"for '(--[\w-]+)", bare.stderr + valued.stderr)
    if named and (described := after(f"option {named[1]} ", facts)):
        required = {it for it in after("requires ", facts) if named[1] in it.split()}
        facts = facts - {f"requires {it}" for it in required}
        facts |= {f"requires {it} or {option}" for it in required}
        return facts | {f"option {option} {it}" for it in described}

    # The parser does not reveal the variable of a hidden option, or the number of its values.
    found = {it for it in after(f"option {option} ", wanted) if it.startswith("reads ")}
    if bare.exit_code == 0:
        found.add("takes no value")
    if "unexpected value" not in valued.stderr:
        found |= {it for it in after(f"option {option} ", wanted) if re.match(r"takes (a|\d)", it)}
    return facts | {f"option {option} {it}" for it in found}


def _is_accepted(sandbox: Sandbox, name: str, fact: str) -> bool:
    """Whether the program accepts a short form or a value that its help does not show."""
    match fact.split():
        case ["option", _, "has", "the", "short", "form", short]:
            shown = help_text.facts(_ask(sandbox, name).stdout)
            is_reused = any(it.endswith(f"short form {short}") for it in shown)
            return not is_reused and _knows(sandbox, name, short)
        case ["option", option, "accepts", value]:
            return _ask(sandbox, name, f"{option}={value}").exit_code == 0
        case ["argument", position, "accepts", value]:
            return _ask(sandbox, name, *["a/b"] * (int(position) - 1), value).exit_code == 0
    return False


def _knows(sandbox: Sandbox, name: str, option: str) -> bool:
    # An argument that may begin with a hyphen accepts every word, which proves nothing.
    def is_rejected(word: str) -> bool:
        return "unexpected argument" in _ask(sandbox, name, word).stderr

    return not is_rejected(option) and is_rejected("--no-such-option")


def _ask(sandbox: Sandbox, name: str, *words: str) -> Outcome:
    # An option may take `--help` for its value, and none has more than two values.
    # `--all` adds the common options. Earlier releases always show them, and ignore it.
    return sandbox.run([*name.split()[1:], *words, *["--help"] * (3 if words else 1), "--all"])
