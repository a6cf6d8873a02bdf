"""Semantic versions as members read them: ``v1.2`` is ``1.2.0``, and ``1.2-rc1`` is no version."""

import functools
import re

Precedence = tuple[int, int, int, bool, tuple[tuple[int, str], ...]]

_NUMBER = r"(0|[1-9][0-9]{0,19})"
_NAME = r"(?:0|[1-9][0-9]*|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
_VERSION = re.compile(
    rf"[vV]?{_NUMBER}(?:\.{_NUMBER}(?:\.{_NUMBER}"
    rf"(?:-({_NAME}(?:\.{_NAME})*))?(?:\+[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?)?)?"
)
_REMEMBERED_CHARACTERS_MAX = 64
# As the length of a name, it sorts after all numbers.
_NO_NUMBER = 1 << 62


def precedence(text: str) -> Precedence | None:
    """A value that compares like the version; None if the text is none."""
    return _remembered(text) if len(text) <= _REMEMBERED_CHARACTERS_MAX else _parse(text)


def _parse(text: str) -> Precedence | None:
    if (found := _VERSION.fullmatch(text)) is None:
        return None
    major, minor, patch, prerelease = int(found[1]), int(found[2] or 0), int(found[3] or 0), found[4]
    if (major | minor | patch) >> 64:
        return None
    if prerelease is None:
        return major, minor, patch, True, ()
    names = tuple((len(name) if name.isdigit() else _NO_NUMBER, name) for name in prerelease.split("."))
    return major, minor, patch, False, names


_remembered = functools.lru_cache(512)(_parse)
